// Measures the processor time of each test file, with its imports and its finished child processes.
// `tools/test/file-times.mjs` reports it. Vitest runs this file anew before each test file.
import { existsSync, readFileSync } from 'node:fs'
import { afterAll } from 'vitest'

declare module 'vitest' {
  interface TaskMeta {
    processorSeconds?: number
  }
}

/** The unit of `/proc/PID/stat` on Linux. */
const TICKS_PER_SECOND = 100

function processorSeconds(): number {
  const { user, system } = process.cpuUsage()
  // After the name of the program, the 14th and 15th fields are the times of the children.
  const fields = existsSync('/proc/self/stat')
    ? readFileSync('/proc/self/stat', 'latin1').split(') ').at(-1)?.split(' ')
    : []
  return (user + system) / 1e6 + (Number(fields?.[13] ?? 0) + Number(fields?.[14] ?? 0)) / TICKS_PER_SECOND
}

// The first file of a process also pays for the start of that process.
const shared = globalThis as { countedSeconds?: number }

// Vitest reads the names of fixtures from the first parameter, so that must be a pattern.
afterAll(({}, file) => {
  const now = processorSeconds()
  file.meta.processorSeconds = now - (shared.countedSeconds ?? 0)
  shared.countedSeconds = now
})
