import { optional, readOptions, readPureOptions } from '@leastwise/base'
import { ANY_NUMBER, SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import { describeNumber } from '@leastwise/identity/describe-number.ts'
import { createInstantHeap } from './instant-heap.ts'
import { createTrigger } from './trigger.ts'

/**
 * The maximum number of ids in a {@link Schedule}. Ids must be below this number. Each possible id up to the highest
 * used one takes 4 bytes, which is at most 64 MiB.
 */
export const MAX_SCHEDULED: number = 2 ** 24

/**
 * A priority queue of the renewal times of many identities. It has no clock: the caller passes the time. So a suspended
 * machine or a changed clock cannot lose an entry or return one twice.
 *
 * The application identifies each identity by an integer from 0 upwards. Each entry takes 16 bytes, or up to twice that
 * while the arrays grow.
 */
export interface Schedule {
  /** Returns the number of scheduled ids. */
  readonly size: () => number
  /**
   * Schedules `id`, or reschedules it if it is already scheduled.
   *
   * @param at - The due time in epoch milliseconds, such as now plus {@link renewalDelay}. It may be in the past.
   * @throws RangeError unless `id` is a whole number under 16,777,216 and `at` is finite.
   */
  readonly add: (id: number, at: number) => void
  /** Removes `id`. Returns false if it was not scheduled. */
  readonly cancel: (id: number) => boolean
  /** Returns the time at which `id` is due, or `null` if it is not scheduled. */
  readonly instantOf: (id: number) => number | null
  /** Removes and returns up to `max` ids that are due at `now`, the earliest first. */
  readonly take: (now: number, max: number) => readonly number[]
  /** Returns the earliest due time, or `null` if the schedule is empty. */
  readonly nextAt: () => number | null
  /**
   * Resolves when `add` has scheduled an id before the previously earliest time. Code that sleeps until `nextAt` uses
   * it to wake up.
   */
  readonly earlier: (options: { readonly signal: AbortSignal }) => Promise<void>
}

/** Options of {@link createSchedule}. */
export interface ScheduleOptions {
  /**
   * The number of entries for which memory is allocated at the start, so that nothing is copied while the schedule
   * fills.
   */
  readonly capacity?: number
}

/**
 * Creates an empty {@link Schedule}.
 *
 * @throws RangeError unless `capacity` is a whole number up to 16,777,216.
 */
export function createSchedule(options: ScheduleOptions = {}): Schedule {
  const { capacity = 0 } = readPureOptions('createSchedule', options, { capacity: optional(ANY_NUMBER) })
  if (!Number.isSafeInteger(capacity) || capacity < 0 || capacity > MAX_SCHEDULED)
    throw new RangeError(`capacity must be a whole number up to ${MAX_SCHEDULED}, got ${describeNumber(capacity)}`)
  const heap = createInstantHeap(capacity)
  const earlier = createTrigger()
  return {
    size: heap.size,
    add: (id, at) => {
      if (!Number.isInteger(id) || id < 0 || id >= MAX_SCHEDULED)
        throw new RangeError(`id must be a whole number from 0 to ${MAX_SCHEDULED - 1}, got ${describeNumber(id)}`)
      if (!Number.isFinite(at))
        throw new RangeError(`a timestamp must be a finite number of milliseconds, got ${describeNumber(at)}`)
      const before = heap.firstAt()
      heap.set(id, at)
      if (at < before) earlier.request()
    },
    cancel: heap.remove,
    instantOf: heap.at,
    take: (now, max) => {
      const taken: number[] = []
      while (taken.length < max && heap.firstAt() <= now) {
        const id = heap.first()
        heap.remove(id)
        taken.push(id)
      }
      return taken
    },
    nextAt: () => (heap.size() === 0 ? null : heap.firstAt()),
    earlier: async (waitOptions) =>
      await earlier.wake(readOptions('schedule.earlier', waitOptions, { signal: SIGNAL })),
  }
}
