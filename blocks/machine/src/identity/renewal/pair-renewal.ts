// Keeps a pair current, which is a chain with its own key: the host certificate of an identity, or the certificate of
// a service. A host certificate is a TLS server certificate for the machine's DNS names, whose key a web server holds.
//
// The identity also has its own certificate as a node. "Renewing the node" means a renewal of that one.

import {
  awaitUnlessAborted,
  checkArgument,
  createDeadline,
  equalBytes,
  errorCodeOf,
  FUNCTION,
  type SerialQueue,
} from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { isWithin, type Validity } from '@leastwise/identity/certificate/validity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { openPrivateKey } from '@leastwise/identity/node/signer.ts'
import type { Clock } from '@leastwise/identity/ports.ts'
import { renewals } from '@leastwise/membership/renewal/renewal.ts'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { CLOCK_CHECK_MS } from '@leastwise/mtls/key-file/renewer.ts'
import { unreachable } from '@leastwise/mtls/streams/stream-tunnel.ts'
import { leafOf, REQUEST_TIMEOUT_MS } from '@leastwise/protocol/credentials.ts'
import type { HostPair, IdentityFile } from '../stored/identity-file.ts'
import { spacingClockOf } from './renewal-pauses.ts'

/** Sends a certificate request to the CA, and returns the chain in PEM. */
export type AskHost = (csr: string, signal: AbortSignal) => Promise<string>

type Listener = (pair: HostPair) => unknown

interface PairParts {
  /** What the errors call the certificate. */
  readonly subject: 'host certificate' | 'service certificate'
  /** What the errors call the listener. */
  readonly listenerName: string
  /** Stores the pair for a start during an outage. It is null for a service, whose key must not reach a disk. */
  readonly file: IdentityFile | null
  readonly clock: Clock
  /** Aborts when the identity closes. */
  readonly closed: AbortSignal
  readonly renewNode: () => Promise<void>
  /** A queue that the requests wait in. The time limit of a request begins when it leaves the queue. */
  readonly inTurn: SerialQueue | null
  /** Gets the errors that have no caller. */
  readonly report: (error: unknown) => void
}

export interface PairRenewal {
  /** Resolves after the first call of the listener, and goes on until the identity closes. */
  readonly watch: (ask: AskHost, listener: Listener) => Promise<void>
  /** Does nothing without a listener. */
  readonly renewSoon: () => void
  /**
   * Takes how many of the servers that this machine has called are evicted. If that number has risen, it renews the
   * pair, which may be from one of them.
   */
  readonly followEvictedServers: (count: number) => void
}

// Limit: wait of `watchHostCertificate` for the CA at a start. Beyond it: it uses the stored certificate.
const START_TIMEOUT_MS = 5000

/**
 * A small jitter puts the renewal just after half of the lifetime. So a certificate of a week outlasts an outage of
 * three days.
 */
const jitter = (): number => Math.random() / 5
const leafIn = (chain: string): Certificate => leafOf(parseCertificateChain(chain))
/** Whether the CA has withdrawn the node's host names, or its service. Any other failure may pass. */
const isDenied = (error: unknown): boolean =>
  ['NODE_EVICTED', 'NODE_HAS_NO_HOSTS', 'NODE_HAS_NO_SERVICE'].includes(errorCodeOf(error) ?? '')

/** A wrong answer must not replace a certificate that works. */
function checkIssued({ subject, clock }: PairParts, leaf: Certificate, publicKey: Uint8Array): void {
  if (!equalBytes(leaf.publicKey, publicKey))
    throw new IdentityError('ISSUED_KEY_MISMATCH', `the new ${subject} is for another key; check the server`)
  if (!isWithin(leaf, clock.now()))
    throw new IdentityError(
      'ISSUED_LIFETIME_MISMATCH',
      `the new ${subject} is not valid now; compare the clocks of this machine and the CA`,
    )
}

/**
 * Wraps `ask`. The CA refuses a node's certificate after a change of its role, or if a restore has lost it. The wrapper
 * then renews the node, and asks once more.
 */
const renewingFirst =
  (ask: AskHost, { renewNode }: PairParts): AskHost =>
  async (csr, signal) =>
    await ask(csr, signal).catch(async (error: unknown) => {
      if (!['NODE_UNKNOWN', 'PEER_WRONG_ROLE'].includes(errorCodeOf(error) ?? '')) throw error
      await awaitUnlessAborted(renewNode(), signal)
      return await ask(csr, signal)
    })

async function requestPairNow(parts: PairParts, ask: AskHost, timeoutMs: number): Promise<HostPair> {
  const { subject, file, clock, closed, report } = parts
  // Only a start during an outage needs the stored copy, so a full disk must not let the certificate expire.
  const store = async (host: HostPair | null): Promise<void> => await file?.update(() => ({ host })).catch(report)
  using deadline = createDeadline(closed, timeoutMs, clock)
  const { privateKey, publicKey, csr } = await createPendingKey()
  try {
    const cert = await awaitUnlessAborted(ask(Buffer.from(csr).toString(), deadline.signal), deadline.signal)
    checkIssued(parts, leafIn(cert), publicKey)
    const pair = { cert, key: openPrivateKey(privateKey).export({ format: 'pem', type: 'pkcs8' }) }
    await store(pair)
    return pair
  } catch (error) {
    // Otherwise a later start during an outage would bring the withdrawn names back.
    if (isDenied(error) && file?.record().host) await store(null)
    if (!deadline.signal.aborted || closed.aborted || isDenied(error)) throw error
    throw unreachable(`the CA has sent no ${subject} in ${timeoutMs / 1000} seconds; check its server`, error)
  }
}

async function requestPair(parts: PairParts, ask: AskHost, timeoutMs: number): Promise<HostPair> {
  const request = async (): Promise<HostPair> => await requestPairNow(parts, ask, timeoutMs)
  return await (parts.inTurn?.(request) ?? request())
}

/** Asks for a new pair. With a valid stored one, it waits only briefly, and then uses that and renews later. */
async function firstPair(parts: PairParts, ask: AskHost, requestRenewal: () => void): Promise<HostPair> {
  const { file, clock, report } = parts
  const host = file?.record().host
  if (!host || !isWithin(leafIn(host.cert), clock.now())) return await requestPair(parts, ask, REQUEST_TIMEOUT_MS)
  return await requestPair(parts, ask, START_TIMEOUT_MS).catch((error: unknown) => {
    if (isDenied(error)) throw error
    report(error)
    requestRenewal()
    return host
  })
}

/** Gives the pair to the application's listener, and returns its validity, by which the next renewal is planned. */
async function deliver(
  { clock, closed, listenerName }: PairParts,
  listener: Listener,
  pair: HostPair,
): Promise<Validity> {
  closed.throwIfAborted()
  using deadline = createDeadline(closed, REQUEST_TIMEOUT_MS, clock)
  await awaitUnlessAborted(Promise.resolve(listener({ ...pair })), deadline.signal).catch((cause: unknown) => {
    if (!deadline.signal.aborted || closed.aborted) throw cause
    throw new TypeError(`${listenerName} has not ended in a minute; let it return sooner`)
  })
  return leafIn(pair.cert)
}

/** One call of `watchHostCertificate`. `wake` resolves when an early renewal is requested. */
interface Watch extends Pick<Trigger, 'wake'> {
  readonly ask: AskHost
  readonly listener: Listener
}

/** Renews the pair until the identity closes, and gives each new one to the listener. */
async function keepRenewing(parts: PairParts, { ask, listener, wake }: Watch, first: Validity): Promise<void> {
  const { clock, closed, report } = parts
  let currentCertificate = first
  let wasDenied = false
  const renew = async (): Promise<Validity> => {
    wasDenied = false
    try {
      const pair = await requestPair(parts, ask, REQUEST_TIMEOUT_MS)
      return await deliver(parts, listener, pair)
    } catch (error) {
      wasDenied = isDenied(error)
      report(error)
      throw error
    }
  }
  // A server without a valid certificate is down, so it does not wait for the end of a long backoff.
  const isNeeded = (): boolean => !wasDenied && !isWithin(currentCertificate, clock.now())
  // `spacingClock` times the least pause between two requested renewals.
  const timing = { clock, jitter, maxSleepMs: CLOCK_CHECK_MS, spacingClock: spacingClockOf(clock) }
  for await (const renewed of renewals(first, { ...timing, signal: closed, wake, isNeeded, renew }))
    currentCertificate = renewed
}

/** Renews the host certificate of an identity: in time, at each start, and after each renewal of the node. */
export function createPairRenewal(parts: PairParts): PairRenewal {
  const { closed, report } = parts
  const { request: requestRenewal, wake } = createTrigger()
  let isWatched = false
  let evictedServers = 0

  return {
    renewSoon: () => {
      if (isWatched) requestRenewal()
    },
    followEvictedServers: (count) => {
      if (isWatched && count > evictedServers) requestRenewal()
      evictedServers = count
    },
    watch: async (ask, listener) => {
      closed.throwIfAborted()
      checkArgument('identity.watchHostCertificate', 'listener', listener, FUNCTION)
      if (isWatched)
        throw new TypeError('identity.watchHostCertificate has a listener already; update each server there')
      isWatched = true
      try {
        // Only this first request may renew the node. Each renewal of the node causes another request for a pair, so
        // `renewingFirst` in the later requests could form a loop.
        const pair = await firstPair(parts, renewingFirst(ask, parts), requestRenewal)
        const validity = await deliver(parts, listener, pair)
        keepRenewing(parts, { ask, listener, wake }, validity).catch(report)
      } catch (error) {
        isWatched = false
        throw error
      }
    },
  }
}
