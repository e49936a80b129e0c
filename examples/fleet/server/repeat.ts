import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from 'pino'

interface Schedule {
  readonly name: string
  readonly pauseMs: number
  readonly signal: AbortSignal
  readonly log: Logger
}

/** Runs a job again and again until the signal aborts. A failure is logged, and does not end the loop. */
export async function repeat({ name, pauseMs, signal, log }: Schedule, job: () => Promise<void>): Promise<void> {
  while (!signal.aborted) {
    await job().catch((error: unknown) => log.warn({ err: error }, `${name} has failed`))
    await sleep(pauseMs, undefined, { signal }).catch(() => undefined)
  }
}
