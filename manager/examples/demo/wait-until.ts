import { setTimeout as pause } from 'node:timers/promises'

const STEP_MS = 20

/** The limit of each wait. It only ends a demo that hangs, so it is far above what a slow machine needs. */
export const PATIENCE_MS = 180_000

async function poll<T>(ask: () => T | null | Promise<T | null>): Promise<T | null> {
  const end = performance.now() + PATIENCE_MS
  for (;;) {
    const answer = await ask()
    if (answer !== null || performance.now() > end) return answer
    await pause(STEP_MS)
  }
}

/** Whether the condition comes true within {@link PATIENCE_MS}. */
export async function comesTrue(holds: () => boolean | Promise<boolean>): Promise<boolean> {
  return (await poll(async () => (await holds()) || null)) !== null
}

/** Asks again until the answer is not null. */
export async function waitUntil<T>(what: string, ask: () => T | null | Promise<T | null>): Promise<T> {
  const answer = await poll(ask)
  if (answer === null) throw new Error(`${what} did not happen within ${PATIENCE_MS} ms`)
  return answer
}
