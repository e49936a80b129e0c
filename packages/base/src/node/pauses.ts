// Pauses that also end under the fake timers of an application's tests.
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { MessageChannel } from 'node:worker_threads'

/** Lets the event loop run, as `setImmediate` does. */
export async function nextTurn(): Promise<void> {
  const { port1, port2 } = new MessageChannel()
  await new Promise((resolve) => {
    port1.once('message', resolve)
    port2.postMessage(null)
  })
  port1.close()
}

/**
 * Waits for `ms`, with two timers. The first one keeps the process alive. The timer of `AbortSignal.timeout` does not,
 * but it also ends the pause if a test has faked the first one.
 */
export async function pause(ms: number): Promise<void> {
  await Promise.race([setTimeout(ms), once(AbortSignal.timeout(Math.ceil(ms)), 'abort')])
}
