// The housekeeping of a block in a store: it polls for the changes of other processes, repeats a failed trim, and
// pauses a busy writer so that the others get a turn.

import { AsyncResource } from 'node:async_hooks'
import { runAll } from '@leastwise/base'
import { onAbort } from '@leastwise/base/async/signals.ts'
import { pause } from '@leastwise/base/node/pauses.ts'
import { warnOfError } from '@leastwise/base/node/warning.ts'
import type { Block } from '../../block/open-block.ts'
import type { Store } from '../../stores/store.ts'
import type { BlockStore } from '../store-calls/call-store.ts'
import { ReadBackError } from '../store-calls/verified-trim.ts'

interface PolledState {
  readonly read: () => Promise<unknown>
  readonly isFailing: () => boolean
  readonly isOver: () => boolean
}

/** For each store, the functions that end the pauses of its blocks. */
const pausesByStore = new WeakMap<Store, Set<() => void>>()

/**
 * Reads the changes of other processes until the block closes. Only the first failure of a series gives a warning.
 *
 * The first pause that ends also ends those of the other blocks in that store. So the process wakes once for all of
 * them, and the store can join their reads.
 */
export function poll(block: Block, store: Store, pauseMs: number, polled: PolledState): void {
  const pauses = pausesByStore.getOrInsertComputed(store, () => new Set())
  let timer: NodeJS.Timeout | undefined
  // Another block's timer may call this, and the read must still run in this block's async context.
  const endPause = AsyncResource.bind((): void => {
    cancelPause()
    void read()
  })
  const cancelPause = (): void => {
    clearTimeout(timer)
    pauses.delete(endPause)
  }
  const readLater = (): void => {
    if (!block.isOpen() || polled.isOver()) return
    pauses.add(endPause)
    timer = setTimeout(() => runAll([...pauses]), pauseMs).unref()
  }
  const read = async (): Promise<void> => {
    const wasFailing = polled.isFailing()
    await polled.read().catch((error: unknown) => {
      if (!wasFailing && block.isOpen()) warnOfError(error, 'STORE_FAILED')
    })
    readLater()
  }
  onAbort(block.closing, cancelPause)
  readLater()
}

export interface Trim {
  /** Deletes the records before an index. A failure only gives a warning. */
  readonly trim: (before: number) => Promise<void>
  readonly repeatTrim: () => Promise<void>
  /** Returns the error of the last `trim`, if the store has not returned the snapshot unchanged. */
  readonly snapshotDamage: () => ReadBackError | null
}

const TRIM_PAUSE_MS = 60_000

/**
 * A trim deletes the records that a snapshot has replaced. They may hold a removed secret, or have a former unlock key.
 * So a failed `trim` warns, and `repeatTrim` tries it again, at most once a minute.
 */
export function createTrim(store: BlockStore, clock: Block['clock']): Trim {
  /** It is set before each attempt, and cleared by a success. */
  let failedTrim: { readonly before: number; readonly at: number } | null = null
  let trimmedBefore = 0
  let damage: ReadBackError | null = null
  const attemptTrim = async (before: number): Promise<void> => {
    if (before <= trimmedBefore) return
    failedTrim = { before, at: clock.now() }
    await store.trim(before)
    failedTrim = null
    trimmedBefore = before
  }
  return {
    snapshotDamage: () => damage,
    trim: async (before) => {
      damage = null
      try {
        await attemptTrim(before)
      } catch (error) {
        const { cause } = error as Error
        if (cause instanceof ReadBackError) damage = cause
        warnOfError(error, 'STORE_FAILED')
      }
    },
    repeatTrim: async (): Promise<void> => {
      if (failedTrim !== null && Math.abs(clock.now() - failedTrim.at) >= TRIM_PAUSE_MS)
        await attemptTrim(failedTrim.before).catch(() => undefined)
    },
  }
}

const MAX_STREAK_MS = 1000
const WRITES_PER_REST = 8
const MAX_REST_MS = 250

export interface Pacer {
  /** Notes a write that began at this value of `performance.now()`, and has just ended. */
  readonly wrote: (beganAt: number) => void
  readonly restIfDue: () => Promise<void>
}

/**
 * After a second of writes without a gap, a process rests for the time of a few writes. Otherwise the winner of a race
 * would win each further one, and an eviction of another process would never be stored.
 */
export function createPacer(): Pacer {
  let streakBeganAt = 0
  /** When the last write has ended. `-Infinity` makes the next write begin a new streak of writes without a gap. */
  let endedAt = -Infinity
  let restMs = 0
  return {
    wrote: (beganAt) => {
      if (beganAt - endedAt >= restMs) streakBeganAt = beganAt
      endedAt = performance.now()
      restMs = Math.min(WRITES_PER_REST * (endedAt - beganAt), MAX_REST_MS)
    },
    restIfDue: async () => {
      const isLongStreak = endedAt - streakBeganAt > MAX_STREAK_MS
      if (!isLongStreak) return
      const leftMs = endedAt + restMs - performance.now()
      if (leftMs <= 0) return
      endedAt = -Infinity
      await pause(leftMs)
    },
  }
}
