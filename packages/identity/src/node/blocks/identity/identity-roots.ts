// The part of a machine in a root rotation. It learns of the new root from a signed eviction list, trusts it, and
// confirms it after its renewal. The CA waits for that confirmation before it drops the old root.

import { emitWarning, systemClock } from '@leastwise/base/node'
import { parseCertificate } from '../../../certificate/certificate.ts'
import { verifyCrossSigned } from '../../../external/verify-cross-signed.ts'
import type { Clock } from '../../../ports.ts'
import { sleepOrWake } from '../../../renewal/sleep-or-wake.ts'
import type { Trigger } from '../../../renewal/trigger.ts'
import { rootIdOf } from '../../../rotation/root-id.ts'
import { parseCertificateChain } from '../../../verifying/chain.ts'
import { parseTrustBundle } from '../../../verifying/trust-bundle.ts'
import { verifyPeerSync } from '../../../verifying/verify.ts'
import { openSigner, systemVerifier } from '../../keys/signer.ts'
import type { Credentials } from '../credentials.ts'
import { createConfirmation } from '../root-confirmation.ts'

/** The roots that a machine trusts, in PEM. During a rotation, `trustBundle` includes `nextRoot`. */
export interface Roots {
  readonly trustBundle: string
  readonly nextRoot: string | null
}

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

/**
 * Warns if a machine has joined with a trust bundle that has more roots after the CA's own. The machine may trust those
 * later roots for ever.
 *
 * The order in a bundle matters. A root after the CA's own may be the new root of a rotation, so `rootsInList` keeps
 * it. But it may also be an old root that was put last by mistake. The machine cannot tell the two cases apart, because
 * a list names no former roots, and a new root is backdated.
 */
export function warnOfLaterRoots(joined: Credentials): void {
  const laterRoots = rootsOf(joined.trustBundle).slice(1).join('')
  // If the certificate leads to a later root, the CA already signs with that root, and no warning is needed.
  if (laterRoots !== '' && !leadsTo(joined, laterRoots))
    emitWarning(
      "trustBundle has another root after the CA's own, and this machine keeps trusting it as the next root; if it is an old root, put it first or leave it out, and let the machine join again",
    )
}

/**
 * Returns the roots to trust after a verified list. A new root counts only if a trusted root has cross-signed it. The
 * root of the machine's own certificate is never dropped.
 *
 * @param listedPem - The roots in the list: the current one, and in a rotation the new one and its cross-signed copy.
 */
export async function rootsInList(listedPem: string, credentials: Credentials, now: number): Promise<Roots> {
  const unchangedRoots = { trustBundle: credentials.trustBundle, nextRoot: null }
  // The list has no roots, or only those with which the bundle begins. A list from before a rotation looks like that.
  // It must not take the new root away, because the machine may have confirmed that root.
  if (credentials.trustBundle.startsWith(listedPem)) return unchangedRoots
  const [root, newRoot, crossSigned] = parseCertificateChain(listedPem)
  const trustBundle = (root?.pem ?? '') + (newRoot?.pem ?? '')
  const listedRoots = { trustBundle, nextRoot: newRoot?.pem ?? null }
  // The machine already trusts exactly these roots, so they need no check. The list only says which one is the next.
  if (trustBundle === credentials.trustBundle) return listedRoots
  // The listed current root must already be trusted, and the machine's certificate must stay valid.
  if (root === undefined || !rootsOf(credentials.trustBundle).includes(root.pem) || !leadsTo(credentials, trustBundle))
    return unchangedRoots
  // Without a cross-signed copy, the new root itself is checked. It passes only if the current root has signed it.
  if (newRoot !== undefined)
    await verifyCrossSigned(crossSigned ?? newRoot, { root: newRoot, roots: [root], now, verifier: systemVerifier })
  return listedRoots
}

/** What {@link confirmNewRoots} needs of an identity. */
export interface ConfirmingIdentity extends Pick<Trigger, 'wake'> {
  readonly clock: Clock
  /** Returns the new root in PEM if the current certificate is from it, and otherwise null. */
  readonly adoptedRoot: () => string | null
  readonly current: () => Credentials
  /** Whether a connection with an earlier certificate or earlier roots is still open. */
  readonly hasFormerConnections: () => boolean
  /** Stores the trust bundle, and sends a request through the application's `renew`. */
  readonly send: (csr: string, signal: AbortSignal) => Promise<void>
  readonly onFailed: (error: unknown) => void
}

// Limit: time for the open requests of `openIdentity` in a root rotation.
const DRAIN_MS = 30_000
const DRAIN_POLL_MS = 25
/** A confirmation is repeated while the rotation lasts, because a restored CA may have lost it. */
const REPEAT_MS = 3_600_000
const LONGEST_RETRY_MS = 60_000

/** Tells the CA when the machine uses a new root, until the signal aborts. `wake` resolves when that may be so. */
export async function confirmNewRoots(identity: ConfirmingIdentity, signal: AbortSignal): Promise<void> {
  const { clock, wake } = identity
  for (let failures = 0; ; ) {
    const root = identity.adoptedRoot()
    if (root === null) {
      await wake({ signal })
      continue
    }
    // The confirmation may end the rotation, and that cuts each connection with a certificate of the old root.
    for (let waitedMs = 0; waitedMs < DRAIN_MS && identity.hasFormerConnections(); waitedMs += DRAIN_POLL_MS)
      await systemClock.sleep(DRAIN_POLL_MS, { signal })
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
    const pauseMs = failures === 0 ? REPEAT_MS : Math.min(500 * 2 ** failures, LONGEST_RETRY_MS)
    await sleepOrWake(pauseMs, { clock, signal, wake })
  }
}
