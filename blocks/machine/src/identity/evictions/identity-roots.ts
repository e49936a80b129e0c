// The part of a machine in a root rotation. It learns of the new root from a signed eviction list, trusts it, and
// confirms it after its renewal. The CA waits for that confirmation before it drops the old root.

import { equalBytes } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { verifyCrossSigned } from '@leastwise/external/ca/verify-cross-signed.ts'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { rootIdOf } from '@leastwise/identity/certificate/root-id.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { type Roots, rootsAfterList } from '@leastwise/identity/eviction/lists/roots-in-list.ts'
import { openSigner, systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { Clock } from '@leastwise/identity/ports.ts'
import { findPaths, firstSignedSync } from '@leastwise/identity/verifying/path.ts'
import { verifyPeerSync } from '@leastwise/identity/verifying/verify-peer.ts'
import { sleepOrWake } from '@leastwise/membership/renewal/sleep-or-wake.ts'
import type { Trigger } from '@leastwise/membership/renewal/trigger.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import { createConfirmation } from '@leastwise/protocol/root-confirmation.ts'

export type { Roots }

export const rootsOf = (trustBundle: string): readonly string[] =>
  parseTrustBundle(trustBundle).roots.map(({ pem }) => pem)

/**
 * Whether the certificate leads to one of these roots. An expiry must not change the answer. So the check does not use
 * the clock, but the last moment before the certificate or one of the roots expires.
 */
export function leadsTo({ certificateChain, clusterId, notAfter }: Credentials, trustBundle: string): boolean {
  const { roots } = parseTrustBundle(trustBundle)
  const now = Math.min(notAfter, ...roots.map((root) => root.notAfter))
  try {
    verifyPeerSync(parseCertificateChain(certificateChain), { roots, clusterId, now, verifier: systemVerifier })
    return true
  } catch {
    return false
  }
}

/** Returns the verified issuers from the certificate to this root, or none. The time is chosen as for `leadsTo`. */
function issuersUpTo({ certificateChain, notAfter }: Credentials, root: Certificate): readonly Certificate[] {
  const now = Math.min(notAfter, root.notAfter)
  try {
    const paths = findPaths(parseCertificateChain(certificateChain), [root], now)
    return firstSignedSync(paths, systemVerifier)?.map(({ issuer }) => issuer) ?? []
  } catch {
    return []
  }
}

/** Returns those of the roots that are nearest to the certificate. An older root is reached only by cross-signing. */
function ownRootsAmong(roots: readonly Certificate[], credentials: Credentials): readonly Certificate[] {
  const distances = roots.map((root) => issuersUpTo(credentials, root).length)
  const shortestDistance = Math.min(...distances.filter((distance) => distance > 0))
  return roots.filter((_root, index) => distances[index] === shortestDistance)
}

/**
 * Whether the machine's own chain leads to a trusted root through a cross-signed copy of this root. That is how a
 * worker that has missed a whole rotation learns of the new root.
 */
export function isVouchedByOwnChain(root: Certificate, credentials: Credentials): boolean {
  const { roots } = parseTrustBundle(credentials.trustBundle)
  const intermediates = roots.flatMap((trustedRoot) => issuersUpTo(credentials, trustedRoot).slice(0, -1))
  // An intermediate with name constraints would shed them as a root.
  return intermediates.some(
    ({ publicKey, subject, nameConstraints }) =>
      equalBytes(publicKey, root.publicKey) && equalBytes(subject.der, root.subject.der) && nameConstraints === null,
  )
}

/** Returns the roots to trust after a verified list. */
export const rootsInList = (listedPem: string, credentials: Credentials, now: number): Promise<Roots> =>
  rootsAfterList(listedPem, {
    trustBundle: credentials.trustBundle,
    // An external CA may have signed the copy, so each of its fields is checked.
    checkCopy: (root, newRoot, copy) =>
      verifyCrossSigned(copy, { root: newRoot, roots: [root], now, verifier: systemVerifier }),
    ownChain: {
      vouchesFor: (root) => isVouchedByOwnChain(root, credentials),
      nearestAmong: (roots) => ownRootsAmong(roots, credentials),
    },
  })

/**
 * Returns the roots of a stored bundle that a rotation has replaced. A dropped root behind a kept one is not among
 * them, because the application may have given the next root early.
 */
export function replacedRoots(storedBundle: string, trustBundle: string): readonly string[] {
  const storedRoots = rootsOf(storedBundle)
  const firstKeptIndex = storedRoots.findIndex((pem) => trustBundle.includes(pem))
  return firstKeptIndex === -1 ? storedRoots : storedRoots.slice(0, firstKeptIndex)
}

/** What {@link confirmNewRoots} needs of an identity. */
export interface ConfirmingIdentity extends Pick<Trigger, 'wake'> {
  readonly clock: Clock
  /** Returns the new root in PEM if the current certificate is from it, and otherwise null. */
  readonly adoptedRoot: () => string | null
  readonly current: () => Credentials
  /** Whether a connection with an earlier certificate or earlier roots is still open. */
  readonly hasFormerConnections: () => boolean
  /** Rises whenever one more service has got the present roots. */
  readonly countUpdatedServices: () => number
  /** Stores the trust bundle, and sends a request through the application's `renew`. */
  readonly send: (csr: string, signal: AbortSignal) => Promise<void>
  /** Gets the root after each attempt to confirm it, also after a failed one. */
  readonly onAttempt?: (root: string) => void
  readonly onFailed: (error: unknown) => void
}

// Limit: time for the open requests of `openIdentity` in a root rotation.
// Allowed: `DRAIN_MS`, from the last renewal of a service if the worker has any.
const DRAIN_MS = 30_000
const DRAIN_POLL_MS = 25
/** A confirmation is repeated while the rotation lasts, because a restored CA may have lost it. */
const REPEAT_MS = 3_600_000
const LONGEST_RETRY_MS = 60_000

/**
 * A confirmation may end the rotation, and that cuts each connection with a certificate of the old root. A worker renews
 * one service at a time, so its time limit begins again with each one.
 */
async function waitForDrain(identity: ConfirmingIdentity, signal: AbortSignal): Promise<void> {
  let waitedMs = 0
  while (waitedMs < DRAIN_MS && identity.hasFormerConnections()) {
    const countBefore = identity.countUpdatedServices()
    await systemClock.sleep(DRAIN_POLL_MS, { signal })
    const hasProgressed = identity.countUpdatedServices() > countBefore
    waitedMs = hasProgressed ? 0 : waitedMs + DRAIN_POLL_MS
  }
}

/** Tells the CA when the machine uses a new root, until the signal aborts. `wake` resolves when that may be so. */
export async function confirmNewRoots(identity: ConfirmingIdentity, signal: AbortSignal): Promise<void> {
  const { clock, wake } = identity
  for (let failures = 0; ;) {
    const root = identity.adoptedRoot()
    if (root === null) {
      await wake({ signal })
      continue
    }
    await waitForDrain(identity, signal)
    try {
      const { pem } = await createConfirmation(
        openSigner(identity.current().privateKey),
        rootIdOf(parseCertificate(root)),
      )
      await identity.send(pem, signal)
      failures = 0
    } catch (error) {
      signal.throwIfAborted()
      failures += 1
      identity.onFailed(error)
    }
    identity.onAttempt?.(root)
    const pauseMs = failures === 0 ? REPEAT_MS : Math.min(500 * 2 ** failures, LONGEST_RETRY_MS)
    await sleepOrWake(pauseMs, { clock, signal, wake })
  }
}
