import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { QUICK, summarize } from '@leastwise/bench/harness'
import { WITHOUT_COMPILERS } from '@leastwise/bench/process-use'
import { type Area, valueRow } from '@leastwise/bench/row'
import { boundOfSets } from './eviction-sets.ts'
import type { SoakResult } from './host.ts'

/** A quarter of the run has a whole number of cycles. */
const CYCLES = Number(process.env['BENCH_CYCLES'] ?? 32)
const QUICK_CYCLES = 16

const median = (all: readonly number[]): number => summarize(all).median
/** A file grows and shrinks in cycles, and its highest size shows them. */
const highest = (all: readonly number[]): number => Math.max(...all)
/** A node has further connections for some seconds after a renewal, and a store is trimmed a moment later. */
const lowest = (all: readonly number[]): number => Math.min(...all)

/** `growth` is how much the last quarter may exceed the third one, in the unit of the figure. */
const FIGURES = [
  { key: 'sets', name: "the agents' evictions", unit: 'MB', divisor: 1e6, pick: median, growth: 1.5 },
  { key: 'heap', name: 'other heap', unit: 'MB', divisor: 1e6, pick: median, growth: 1.5 },
  { key: 'descriptors', name: 'descriptors', unit: 'open', divisor: 1, pick: lowest, growth: 4 },
  { key: 'manager', name: "the manager's storage", unit: 'KB', divisor: 1e3, pick: lowest, growth: 100 },
  { key: 'agents', name: "the agents' storage", unit: 'KB', divisor: 1e3, pick: highest, growth: 50 },
] as const

async function runHost(engine: string, cycles: number): Promise<SoakResult> {
  const directory = diskDirectory()
  const host = fork(join(import.meta.dirname, 'host.js'), [directory, engine, String(cycles)], {
    execArgv: [...WITHOUT_COMPILERS],
  })
  const exited = once(host, 'exit')
  try {
    const [result] = (await Promise.race([once(host, 'message'), exited])) as [SoakResult | number | null]
    if (typeof result !== 'object' || result === null) throw new Error(`the soak on a ${engine} has failed`)
    return result
  } finally {
    host.kill()
    await exited
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Whether heap, descriptors and storage stop growing in a process with a manager and its agents. */
export const soak: Area = async function* (effort) {
  const cycles = effort === QUICK ? QUICK_CYCLES : CYCLES
  yield* boundOfSets()
  for (const engine of ['directory', 'store']) {
    const { uses, troubles } = await runHost(engine, cycles)
    for (const { key, name, unit, divisor, pick, growth } of FIGURES) {
      const quarters = [0, 1, 2, 3].map((quarter) =>
        pick(uses.slice((quarter * cycles) / 4, ((quarter + 1) * cycles) / 4).map((use) => use[key] / divisor)),
      )
      const job = `${engine}: ${name} in each quarter: ${quarters.map((each) => Number(each.toFixed(1))).join(', ')}`
      yield valueRow(job, 'the third quarter', quarters[3]! - quarters[2]!, `${unit} more`, growth)
    }
    const total = Object.values(troubles).reduce((sum, count) => sum + count, 0)
    yield valueRow(`${engine}: warnings and failures ${JSON.stringify(troubles)}`, '', total, 'events', 0)
  }
}
