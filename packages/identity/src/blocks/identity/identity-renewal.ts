import { createDeadline, saysEvicted } from '@leastwise/base'
import type { Block } from '@leastwise/base/node'
import { isWithin } from '../../certificate/validity.ts'
import { atTime } from '../../duration.ts'
import { IdentityError } from '../../errors.ts'
import type { Eviction } from '../../eviction/eviction.ts'
import { evictionHitting } from '../../eviction/eviction-set.ts'
import { createRenewer, type NextKey, type Renewer } from '../../node/keys/renewer.ts'
import { type Credentials, REQUEST_TIMEOUT_MS, requestCredentials } from '../credentials.ts'
import type { IdentityEvictions } from './identity-evictions.ts'
import type { IdentityFile } from './identity-file.ts'
import type { IdentityTls } from './identity-tls.ts'
import type { LiveCredentials } from './live-credentials.ts'
import type { withClients } from './request-clients.ts'

/** The parts of an open identity that its renewal uses. */
export interface RenewalParts {
  readonly credentials: LiveCredentials
  readonly file: IdentityFile
  readonly evictions: IdentityEvictions
  readonly tls: IdentityTls
  readonly clock: Block['clock']
  readonly send: ReturnType<typeof withClients>
  /** Aborts when the identity closes. */
  readonly closed: AbortSignal
  readonly onRenewed: () => void
  /** Gets the error of each failed attempt, before the renewer does. */
  readonly onFailed: (error: unknown) => void
  /** Gets the errors of background work that has no caller. */
  readonly report: (error: unknown) => void
}

export interface IdentityRenewal {
  readonly renewer: Renewer<Credentials>
  /** Renews at once if the CA's state asks for it. The renewer repeats a failed attempt, so each reason asks once. */
  readonly follow: () => Promise<void>
  /** Whether a list or the last refusal of a renewal says that this node is evicted. */
  readonly isEvicted: () => boolean
}

const expired = ({ notAfter }: Credentials, cause: unknown): IdentityError =>
  new IdentityError(
    'IDENTITY_EXPIRED',
    `the certificate ended at ${atTime(notAfter)}, and renew has failed; check the clock, or open the identity with a new join token`,
    { cause },
  )

/** Decides when an identity needs a new certificate, and requests it. */
export function createIdentityRenewal(parts: RenewalParts): IdentityRenewal {
  const { credentials, file, evictions, tls, clock, send } = parts
  const { current, followRoots } = credentials
  const { nodeId, clusterId } = current()
  let isRenewing = false
  let isRefusedAsEvicted = false

  const request = async (nextKey: NextKey, stopped: AbortSignal): Promise<void> => {
    await followRoots()
    // No server accepts a certificate from a time at which the clocks were ahead. The previous one may still be valid.
    const previous = clock.now() < current().notBefore ? file.record().previous : null
    if (previous !== null && isWithin(previous, clock.now())) credentials.fallBackTo(previous)
    const key = await nextKey.take()
    stopped.throwIfAborted()
    using deadline = createDeadline(stopped, REQUEST_TIMEOUT_MS, clock)
    const terms = {
      name: 'renew',
      send,
      trustBundle: current().trustBundle,
      now: () => clock.now(),
    } as const
    const issued = await requestCredentials(key, { ...terms, ...tls.clientOptions(), signal: deadline.signal })
    if (issued.nodeId !== nodeId || issued.clusterId !== clusterId)
      throw new IdentityError(
        'ISSUED_SUBJECT_MISMATCH',
        'renew returned a certificate of another node; grant the same id',
      )
    await credentials.replace(issued)
  }
  const ownEviction = (): Eviction['kind'] | null => {
    try {
      return evictionHitting(evictions.held.view.set, current(), clock.now())
    } catch {
      // The CA of this process is closed.
      return null
    }
  }
  const isEvicted = (): boolean => isRefusedAsEvicted || ownEviction() === 'node'
  // A change of role withdraws the certificates of a node, and not the node.
  const isNeeded = (): boolean =>
    clock.now() < current().notBefore || !credentials.hasNewestRoot() || ownEviction() === 'certificate'
  const renewer = createRenewer<Credentials>({
    current,
    savedKey: file.record().pendingKey,
    saveKey: async (pendingKey) => await file.update(() => ({ pendingKey })),
    clock,
    jitter: Math.random,
    isNeeded,
    renew: async (nextKey, signal) => {
      isRenewing = true
      try {
        await request(nextKey, signal)
        isRefusedAsEvicted = false
        parts.onRenewed()
        // A list may have arrived during the request.
        setImmediate(() => void (parts.closed.aborted || follow().catch(parts.report)))
        return current()
      } catch (cause) {
        isRefusedAsEvicted ||= saysEvicted(cause)
        const error = clock.now() > current().notAfter && !signal.aborted ? expired(current(), cause) : cause
        parts.onFailed(error)
        throw error
      } finally {
        isRenewing = false
      }
    },
  })
  let askedFor = ''
  const follow = async (): Promise<void> => {
    await followRoots()
    const reason = `${evictions.held.view.sequence} ${credentials.nextRoot()}`
    if (isRenewing || reason === askedFor || !isNeeded()) return
    askedFor = reason
    void renewer.renewNow()
  }

  return { renewer, follow, isEvicted }
}
