// A machine with `url` asks its server for the list of evictions about once a minute. It sends the mark of its last list,
// and gets only what is new. When its list has become stale (it is past its `validUntil`), it turns to another server.
//
// A mark is the server's name for one version of the list, and travels in the field `held`. An eviction is lost if an
// earlier list had it and a later one lacks it, as after a restore of the CA. The machine reports such ids in the field
// `lost`, so that the server can warn its operator.

import { asError, type Clock, createBackoff, errorCodeOf, readMonotonic } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { sleepOrWake } from '@leastwise/membership/renewal/sleep-or-wake.ts'
import { createRequestDeadline } from '@leastwise/protocol/credentials.ts'
import type { Message } from '@leastwise/protocol/messages.ts'
import type { IdentityEvictions } from '../identity/evictions/identity-evictions.ts'
import type { Identity } from '../identity/identity-types.ts'
import { isOutage } from './server-list.ts'

/** Each pause is between half of this and all of it. */
const LIST_PAUSE_MS = 60_000
/** A longer mark is dropped. A huge mark from one server would make each request too large for all other servers. */
const MAX_MARK_LENGTH = 256
/**
 * These failures cause no warning here, because they pass by themselves or are reported elsewhere. For example,
 * `EVICTION_LIST_ROLLED_BACK` means that a manager lags behind another one, and has sent an older list.
 */
const QUIET_CODES = /^(?:EVICTION_LIST_ROLLED_BACK|IDENTITY_EXPIRED|NODE_EVICTED|NODE_UNKNOWN)$/

interface FollowParts {
  readonly identity: Pick<Identity, 'isEvicted' | 'renewNow' | 'updateEvictions'>
  readonly evictions: Pick<IdentityEvictions, 'held' | 'listedAt' | 'lost' | 'namedLosses'>
  readonly clock: Clock
  /** Calls the route `evictions`. */
  readonly ask: (message: Message, signal: AbortSignal) => Promise<Message>
  /** Leaves the server that `ask` has called last. */
  readonly moveOn: () => void
  /** Is called after each attempt, also after a failed one. */
  readonly onAttempt: () => void
}

/** Fetches the lists of the CA and reports lost evictions, until the node is evicted or the signal aborts. */
export async function followEvictions(parts: FollowParts, signal: AbortSignal): Promise<void> {
  const { identity, clock } = parts
  const { listedAt, lost } = parts.evictions
  const backoff = createBackoff({ firstMs: 1000, maxMs: LIST_PAUSE_MS })
  // The empty mark names no list, so the server sends the whole one.
  let heldMark: unknown = ''
  let reportedIds = ''
  let lastWarning = ''

  const fetchList = async (): Promise<void> => {
    using deadline = createRequestDeadline(signal, clock)
    const lostIds = lost.ids()
    const { evictions, held: newMark } = await parts.ask({ held: heldMark, lost: lostIds }, deadline.signal)
    reportedIds = lostIds.join()
    // The mark is cleared first. If `updateEvictions` refuses the list, the next request then asks for the whole one.
    heldMark = ''
    // The response has no list if this machine has the current one already.
    if (typeof evictions === 'string') await identity.updateEvictions(evictions)
    if (String(newMark).length <= MAX_MARK_LENGTH) heldMark = newMark
  }
  const handleFailure = (error: unknown): void => {
    const code = errorCodeOf(error) ?? ''
    const { message } = asError(error)
    // A renewal makes a node known to a restored CA.
    if (code === 'NODE_UNKNOWN') void identity.renewNow()
    if (isOutage(error) || QUIET_CODES.test(code) || message === lastWarning) return
    lastWarning = message
    emitWarning(`the evictions were not fetched, and will be tried again: ${message}`, {
      code: 'LEASTWISE_EVICTIONS_NOT_FETCHED',
    })
  }

  while (identity.isEvicted !== true) {
    const startedAt = readMonotonic(clock)
    let pauseMs = LIST_PAUSE_MS
    try {
      // The responses of `receiveSecrets` bring lists too. If one has come recently, this request is not needed.
      const isListDue = Math.abs(clock.now() - listedAt()) >= LIST_PAUSE_MS / 2
      const hasUnreportedLoss = lost.ids().join() !== reportedIds
      // Only a server's response ends such a refusal, and the secrets may come over the application's own transport.
      const refusesNamedNodes = parts.evictions.namedLosses?.isEmpty() === false
      if (isListDue || hasUnreportedLoss || refusesNamedNodes) await fetchList()
      backoff.reset()
    } catch (error) {
      signal.throwIfAborted()
      handleFailure(error)
      // A slow failure may mean that the server is overloaded. So the pause grows with the time of the attempt.
      const attemptMs = readMonotonic(clock) - startedAt
      pauseMs = Math.min(Math.max(backoff.next(), 4 * attemptMs), LIST_PAUSE_MS)
    } finally {
      parts.onAttempt()
    }
    // An evicted server could otherwise keep this node for ever, by withholding the lists that name it.
    if (clock.now() > parts.evictions.held.view.validUntil) parts.moveOn()
    // A newly found loss ends the pause early, so that it is reported at once.
    await sleepOrWake(pauseMs * (0.5 + Math.random() / 2), { clock, signal, wake: lost.wake })
  }
}
