import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { callEach } from '../blocks/compare.ts'
import type { FleetSide, ReadingSide, Worker } from './side.ts'

/** Enrols the missing workers, and gives each worker one service with the shared secret. */
export async function fillFleet(side: FleetSide, size: number): Promise<void> {
  await callEach(side.workers.length, size, 64, side.enrol)
  if (side.assign !== undefined) await callEach(0, size, 64, side.assign)
}

/** Lets all workers poll, and retry with the pauses of a real worker. Their starts are spread over `spreadMs`. */
export function runFleets(
  sides: readonly ReadingSide[],
  spreadMs = 0,
): Disposable & { readonly retries: () => number } {
  const stop = new AbortController()
  let retries = 0
  let turn = Promise.resolve()
  const live = async (side: ReadingSide, at: number): Promise<void> => {
    let [pauseMs, failures] = [(at * spreadMs) / side.workers.length, 0]
    for (;;) {
      if (pauseMs > 0) await sleep(pauseMs, null, { ref: false })
      // Thousands of new connections in one turn would keep this process from the handshakes that it has begun.
      if (pauseMs > 0)
        await (turn = turn.then(async () => {
          await nextTurn()
        }))
      if (stop.signal.aborted) return
      try {
        await side.watch(at)
        ;[pauseMs, failures] = [side.pauseMs, 0]
      } catch {
        pauseMs = Math.min(200 * 2 ** failures, 5000) * (0.5 + Math.random() / 2)
        failures += 1
        retries += 1
      }
    }
  }
  for (const side of sides) for (const at of side.workers.keys()) void live(side, at)
  return {
    retries: () => retries,
    [Symbol.dispose]: () => {
      stop.abort()
      for (const { client } of sides.flatMap(({ workers }) => workers)) client.close()
    },
  }
}

export async function untilAll({ name, workers }: ReadingSide, isDone: (worker: Worker) => boolean): Promise<void> {
  for (const end = performance.now() + 300_000; !workers.every(isDone);) {
    if (performance.now() > end) throw new Error(`some workers of ${name} are still missing after five minutes`)
    await sleep(20)
  }
}
