import { raceJobs, whenAborted } from '@leastwise/base'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import type { HeldEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import { createTrigger } from '@leastwise/membership/renewal/trigger.ts'
import { nextSessionBackoff, randomFraction } from '../../../client/backoff.ts'
import { SwarmError } from '../../../errors.ts'
import { isUnimplementedError } from '../../../wire/call-errors.ts'
import { errorCodeForEvent } from '../../../wire/status.ts'
import { CALL_TIMEOUT_MS, runStreamingCall } from '../manager-link.ts'
import type { AgentSessionOptions } from './session-options.ts'

/** Options of {@link followEvictions}. */
export interface FollowEvictionsOptions
  extends Pick<
    AgentSessionOptions,
    'address' | 'calls' | 'clock' | 'emit' | 'evictionOffers' | 'random' | 'signal' | 'trustBundle'
  > {
  readonly evictions: HeldEvictions
}

/** Resolves if the stream has to be opened again, to offer lists to a restored manager. */
async function readEvictionStream({
  evictions,
  evictionOffers: offers,
  calls,
  trustBundle,
  clock,
  emit,
  signal,
}: FollowEvictionsOptions): Promise<void> {
  const lists = (await offers?.owed()) ?? []
  const known = BigInt(evictions.view.sequence)
  const request = lists.length === 0 ? { known } : { known, kept: { lists } }
  const messages = runStreamingCall(signal, (options) => calls().evictions.follow(request, options))
  const intake = evictions.intake()
  let isInParts = false
  for await (const { list } of messages) {
    if (lists.length > 0) await offers?.delivered()
    const { roots } = parseTrustBundle(trustBundle())
    const [before, now] = [evictions.view, clock.now()]
    // A list that could not be saved applies all the same.
    const taking = intake.take(list, { roots, now })
    const view = await taking.catch(() => evictions.view)
    const single = isInParts ? null : list
    isInParts = view === null
    if (view === null) continue
    const isOwed = view !== before && (await offers?.took(single, before, view, now)) === true
    await taking
    const { sequence, validUntil, set } = view
    emit({ type: 'evictions', sequence, evictions: set.size, validUntil })
    if (isOwed) return
  }
  throw new SwarmError('MANAGER_UNREACHABLE', 'manager ended the stream of evictions, ask again')
}

/**
 * Receives the eviction lists that a manager pushes, until the session ends.
 *
 * An invalid list is reported, and requested again after a pause. An invalid list does not end the session, because the
 * node's tasks do not depend on the list. A Docker manager does not have this service. The missing service is reported
 * once.
 *
 * A lost stream is reported only if it stays lost. It usually ends a moment before its session, which has its own event.
 */
export async function followEvictions(options: FollowEvictionsOptions): Promise<void> {
  const { address, clock, random, emit, signal } = options
  for (let backoffMs = 0, workedAt = clock.now(); ;) {
    const startedAt = clock.now()
    try {
      await readEvictionStream(options)
    } catch (error) {
      signal.throwIfAborted()
      if (isUnimplementedError(error)) {
        emit({ type: 'evictions-unavailable', address })
        await whenAborted(signal)
        signal.throwIfAborted()
      }
      const code = errorCodeForEvent(error)
      if (code === 'NODE_EVICTED') throw error
      backoffMs = nextSessionBackoff(clock.now() - startedAt >= MIN_STREAM_MS_FOR_BACKOFF_RESET ? 0 : backoffMs)
      const retryInMs = backoffMs * randomFraction(random)
      if (clock.now() - startedAt >= CALL_TIMEOUT_MS) workedAt = clock.now()
      const mayEndWithSession = code === 'MANAGER_UNREACHABLE' && clock.now() - workedAt < CALL_TIMEOUT_MS
      if (!mayEndWithSession) emit({ type: 'evictions-refused', code, retryInMs })
      await clock.sleep(retryInMs, { signal })
    }
  }
}

/** If an eviction stream has lasted at least this many milliseconds, the retry backoff is reset. */
const MIN_STREAM_MS_FOR_BACKOFF_RESET = 60_000

/**
 * The longest pause between two checks of the eviction list's expiry, in milliseconds. The limit lets the node notice
 * an expiry after the machine was suspended or the clock was corrected.
 */
const LONGEST_SLEEP_MS = 60_000

/**
 * Emits `evictions-stale` when the node's eviction list expires before a newer list has arrived. All peers are then
 * checked again. This function works with or without a session.
 */
export async function watchEvictionListExpiry({
  evictions,
  clock,
  emit,
  signal,
}: Pick<FollowEvictionsOptions, 'clock' | 'emit' | 'evictions' | 'signal'>): Promise<void> {
  const listChanged = createTrigger()
  const leave = evictions.follow({ recheck: listChanged.request })
  // The initial value equals `validUntil` of a node that has no list yet. So no expiry is reported before the first
  // list arrives.
  let reportedExpiry = 0
  try {
    for (;;) {
      const { validUntil } = evictions.view
      const left = validUntil - clock.now()
      if (left < 0 && validUntil !== reportedExpiry) {
        reportedExpiry = validUntil
        emit({ type: 'evictions-stale', since: validUntil })
        evictions.recheck()
      }
      await raceJobs(signal, [
        async (waiting) => {
          await clock.sleep(left < 0 ? LONGEST_SLEEP_MS : Math.min(left + 1, LONGEST_SLEEP_MS), { signal: waiting })
        },
        async (waiting) => {
          await listChanged.wake({ signal: waiting })
        },
      ])
      signal.throwIfAborted()
    }
  } finally {
    leave()
  }
}
