import type { Clock } from '@leastwise/base'

/** The time between SIGTERM and SIGKILL, unless the task sets its own grace period. */
export const DEFAULT_STOP_GRACE_MS = 10_000

/**
 * The longest grace period. Workers also enforce this limit, so that a manager cannot prevent a worker from stopping.
 */
// Limit: grace period of a task that is stopped. Allowed: 10 seconds, or `task run --stop-grace` up to 1 hour.
// Beyond it: `TASK_INVALID`.
export const MAX_STOP_GRACE_MS = 3_600_000

/** A program or a function that can be stopped. */
export interface StoppableTask {
  readonly signal: (name: 'SIGKILL' | 'SIGTERM') => void
  readonly exited: Promise<unknown>
}

/**
 * Sends SIGTERM. Then sends SIGKILL, unless the program or function ends within the grace period. With a grace period
 * of 0, only SIGKILL is sent.
 */
export function stopGracefully({ signal, exited }: StoppableTask, graceMs: number, clock: Pick<Clock, 'sleep'>): void {
  const kill = (): void => {
    signal('SIGKILL')
  }
  if (graceMs <= 0) {
    kill()
    return
  }
  const over = new AbortController()
  const cancel = (): void => {
    over.abort()
  }
  exited.then(cancel, cancel)
  clock.sleep(Math.min(graceMs, MAX_STOP_GRACE_MS), { signal: over.signal }).then(kill, () => undefined)
  signal('SIGTERM')
}
