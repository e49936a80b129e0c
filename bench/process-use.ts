import { readdirSync, readFileSync } from 'node:fs'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * How long all threads of a process have been on a core, in milliseconds; null where the system does not say. What others do with the machine does
 * not count into it, unlike into the time that passes.
 */
export function cpuMs(pid: number): number | null {
  try {
    let nanoseconds = 0
    for (const task of readdirSync(`/proc/${pid}/task`))
      nanoseconds += Number(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8').split(' ')[0])
    return nanoseconds / 1e6
  } catch {
    return null
  }
}

/** What a process holds in memory, in kilobytes. */
export const memoryKb = (pid: number): number =>
  Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])

/** The same, with its share of what it has in common with other processes. */
export const sharedMemoryKb = (pid: number): number =>
  Number(/^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1])

/** Flags for a process whose heap is watched. V8's compiled code grows for a long time, and looks like a leak. */
export const WITHOUT_COMPILERS: readonly string[] = ['--no-opt', '--no-maglev', '--no-sparkplug', '--no-flush-bytecode']

/** The heap and the buffers of this process that remain after a garbage collection, in bytes. */
export function retainedBytes(): number {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  // The first collection only schedules the release of buffers.
  collect()
  collect()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}
