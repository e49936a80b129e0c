// Measures how long some work blocks the event loop.

import { setTimeout as pause } from 'node:timers/promises'

export async function inBatches(count: number, call: (at: number) => Promise<unknown>, size = 500): Promise<void> {
  for (let from = 0; from < count; from += size)
    await Promise.all(Array.from({ length: Math.min(size, count - from) }, async (_, at) => await call(from + at)))
}

/** Older versions of Node also count the threads of the garbage collector and of the cryptography. */
function cpuMs(): number {
  const { user, system } =
    (process as { threadCpuUsage?: () => NodeJS.CpuUsage }).threadCpuUsage?.() ?? process.cpuUsage()
  return (user + system) / 1000
}

/** Returns the CPU time of the work, and the longest CPU time between two turns of the event loop. */
export async function stallOf(
  work: () => Promise<unknown>,
): Promise<{ readonly longest: number; readonly all: number }> {
  const [began, watch] = [cpuMs(), { longest: 0, isDone: false }]
  const watching = (async () => {
    for (let last = began; !watch.isDone; last = cpuMs()) {
      await pause(1)
      watch.longest = Math.max(watch.longest, cpuMs() - last)
    }
  })()
  await work().finally(() => (watch.isDone = true))
  await watching
  return { longest: watch.longest, all: cpuMs() - began }
}
