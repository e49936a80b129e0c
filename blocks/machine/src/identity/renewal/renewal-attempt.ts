// One attempt to renew a machine's certificate. `identity-renewal.ts` decides when it runs, and `renewal-request.ts`
// has the request that it sends.

import { asError, saysEvicted } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { atTime } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Eviction } from '@leastwise/identity/eviction/eviction.ts'
import { evictionHitting } from '@leastwise/membership/eviction/eviction-set.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import { isOtherWriterError, ONE_PROCESS } from '../stored/identity-file.ts'
import { type ChooseKey, createKeyChoice } from './renewal-key.ts'
import { type RequestParts, requestAndStore } from './renewal-request.ts'
import type { RequestTurns } from './request-turns.ts'

/** The parts of an open identity that its renewal uses. */
export interface RenewalParts extends RequestParts {
  /** Aborts when the identity closes. */
  readonly closed: AbortSignal
  readonly turns: RequestTurns
  readonly onRenewed: () => void
  /** Gets the error of each failed attempt, before the renewer does. */
  readonly onFailed: (error: unknown) => void
  /** Gets the errors of background work that has no caller. */
  readonly report: (error: unknown) => void
}

export interface Attempts {
  /** Makes one attempt, and tells the application of its outcome. */
  readonly run: (signal: AbortSignal) => Promise<Credentials>
  readonly isRunning: () => boolean
  /** Whether a list or the last refusal of a renewal says that this node is evicted. */
  readonly isEvicted: () => boolean
  /** Adds a listener that is called at the end of each successful attempt. */
  readonly onSuccess: (listener: () => void) => void
}

export function createAttempts(parts: RenewalParts): Attempts {
  const { credentials, clock } = parts
  const chooseKey = createKeyChoice(parts)
  const successListeners: (() => void)[] = []
  let isRunning = false
  let isRefusedAsEvicted = false

  const run: Attempts['run'] = async (signal) => {
    isRunning = true
    try {
      await parts.turns.renew(async () => await renewOrTakeOver(parts, chooseKey, signal))
      isRefusedAsEvicted = false
      parts.onRenewed()
      for (const listener of successListeners) listener()
      return credentials.current()
    } catch (cause) {
      isRefusedAsEvicted ||= saysEvicted(cause)
      const isExpired = clock.now() > credentials.current().notAfter
      const error = isExpired && !signal.aborted ? expiryError(credentials.current(), cause) : cause
      parts.onFailed(error)
      throw error
    } finally {
      isRunning = false
    }
  }
  return {
    run,
    isRunning: () => isRunning,
    isEvicted: () => isRefusedAsEvicted || ownEviction(parts) === 'node',
    onSuccess: (listener) => void successListeners.push(listener),
  }
}

/** An attempt sends at most this many requests while another process keeps writing to the same store. */
const MAX_REQUESTS = 3

/**
 * Renews, unless another process on the same store has just done so. It takes over that process's certificate first,
 * because the CA would take a request with the replaced one for that of a copied machine.
 */
async function renewOrTakeOver(parts: RenewalParts, chooseKey: ChooseKey, signal: AbortSignal): Promise<void> {
  const { credentials, file, clock } = parts
  for (let requestNumber = 1; ; requestNumber += 1) {
    if (await credentials.takeOver()) {
      emitWarning(`another process has renewed the identity in this store, and this one follows it; ${ONE_PROCESS}`, {
        code: 'LEASTWISE_SECOND_WRITER',
      })
      const isGoodEnough = !mustRenewAtOnce(parts) && clock.now() <= credentials.current().notAfter
      if (isGoodEnough) return
    }
    try {
      await requestAndStore(parts, chooseKey, signal)
      return
    } catch (error) {
      // If the other process has written during the request, the next round begins with its certificate. Only an
      // identity in a store has `takeOver`.
      const isOvertaken = file.takeOver !== undefined && isOtherWriterError(error)
      if (!isOvertaken || requestNumber === MAX_REQUESTS) throw error
    }
  }
}

const expiryError = ({ notAfter }: Credentials, cause: unknown): IdentityError =>
  new IdentityError(
    'IDENTITY_EXPIRED',
    `the certificate expired at ${atTime(notAfter)}, and renew has failed (${asError(cause).message}); ${remedyAfter(cause)}`,
    { cause },
  )

const remedyAfter = (cause: unknown): string =>
  saysEvicted(cause)
    ? 'the node is evicted, so open the identity with a new join token'
    : 'an expired worker renews by itself if your server answers with ca.renew; if this error lasts, check the clock, or open the identity with a new join token'

/** Whether the certificate must be replaced before its planned renewal. */
export function mustRenewAtOnce(parts: RenewalParts): boolean {
  const { credentials, clock } = parts
  const isNotValidYet = clock.now() < credentials.current().notBefore
  // A change of role evicts the certificates of a node, and not the node.
  return isNotValidYet || !credentials.hasNewestRoot() || ownEviction(parts) === 'certificate'
}

/** Says whether the known list evicts this node, only its certificate, or neither. */
function ownEviction({ credentials, evictions, clock }: RenewalParts): Eviction['kind'] | null {
  try {
    return evictionHitting(evictions.held.view.set, credentials.current(), clock.now())
  } catch {
    // The CA of this process is closed.
    return null
  }
}
