// Decides whether a flush blocks the event loop or runs in the thread pool. That affects only speed: in both cases, the
// data is durable when the promise resolves.

import { fdatasyncSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { syncDescriptor } from '@leastwise/base/node/platform.ts'

/** Flushes may run synchronously, and block the event loop, only while they take at most this long. */
const MAX_BLOCK_MS = 1
// After a slow flush, this many flushes in a row must be fast before a flush is synchronous again.
const MIN_FAST_FLUSHES = 8
// At least one of this many flushes runs in the thread pool, to measure how busy the event loop is.
const FLUSHES_PER_MEASUREMENT = 16
// The event loop counts as idle if it was busy for at most this fraction of an asynchronous flush.
const MAX_BUSY_SHARE = 0.2

/** The time sources of {@link flusher}, which tests replace. */
export interface FlushParts {
  /** A monotonic clock in milliseconds. */
  readonly now?: () => number
  /** Returns the total time that the event loop has been idle, in milliseconds. */
  readonly idleMs?: () => number
}

/**
 * Returns a function that flushes a file's data to stable storage, either in the thread pool or synchronously.
 *
 * The thread pool adds 50 to 200 µs, which can double the time of a flush on a fast disk. A synchronous flush avoids
 * this cost, but blocks the event loop. So a flush is synchronous only if both conditions hold:
 *
 * - Each of the last eight flushes took at most a millisecond.
 * - The event loop was mostly idle during the last asynchronous flush.
 *
 * At least every sixteenth flush is asynchronous, to measure the second condition again.
 */
export function flusher({
  now = () => performance.now(),
  idleMs = () => performance.nodeTiming.idleTime,
}: FlushParts = {}): (fd: number) => Promise<void> {
  let fastFlushesInARow = 0
  let syncFlushesLeft = 0
  return async (fd) => {
    const beganAt = now()
    const isDiskFast = fastFlushesInARow >= MIN_FAST_FLUSHES
    if (isDiskFast && syncFlushesLeft > 0) {
      syncFlushesLeft -= 1
      fdatasyncSync(fd)
    } else {
      const idleBefore = idleMs()
      await syncDescriptor(fd, 'data')
      const tookMs = now() - beganAt
      const busyMs = tookMs - (idleMs() - idleBefore)
      const wasIdle = busyMs <= MAX_BUSY_SHARE * tookMs
      syncFlushesLeft = wasIdle ? FLUSHES_PER_MEASUREMENT - 1 : 0
    }
    const wasFast = now() - beganAt <= MAX_BLOCK_MS
    fastFlushesInARow = wasFast ? fastFlushesInARow + 1 : 0
  }
}
