import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { bytesIn, diskDirectory } from '@leastwise/bench/disk-directory'
import { QUICK, summarize } from '@leastwise/bench/harness'
import { retainedBytes } from '@leastwise/bench/process-use'
import type { Area } from '@leastwise/bench/row'
import { openTaskCluster, runJobs, type TaskCluster } from './cluster.ts'

const TASKS = 200_000
const QUICK_TASKS = 8_000
const TASKS_PER_UPDATE = 20
const CALLERS = 32
/** Memory and disk are measured after each step. A quarter of the run has a whole number of steps. */
const STEPS = 80
/** The last quarter may exceed the third quarter by this factor. Files grow and shrink in cycles. */
const LEVEL = 1.1
const MB = 1024 * 1024

async function measureUse({ worker }: TaskCluster, directory: string): Promise<Record<string, number>> {
  worker.child.send('measure')
  const [ofWorker] = (await once(worker.child, 'message')) as [number]
  return {
    'manager: memory': retainedBytes(),
    'manager: disk': bytesIn(join(directory, 'manager')),
    'worker: memory': ofWorker,
    'worker: disk': bytesIn(join(directory, 'worker')),
  }
}

/** Runs the tasks, and updates their secret meanwhile. One more task lasts for the whole run and follows the secret. */
async function runSteps(directory: string, count: number): Promise<readonly Record<string, number>[]> {
  await using cluster = await openTaskCluster(directory)
  const { manager, runTask } = cluster
  await manager.tasks.create({ handler: 'follow', secrets: { key: 'key' } })
  let updates = 0
  const job = async (number: number): Promise<string> => {
    if (number % TASKS_PER_UPDATE === 0) await manager.secrets.update('key', String((updates += 1)).padStart(5, '0'))
    return await runTask(number)
  }
  const uses: Record<string, number>[] = []
  for (let step = 0; step < STEPS; step += 1) {
    await runJobs(job, count / STEPS, CALLERS)
    uses.push(await measureUse(cluster, directory))
  }
  return uses
}

/** Whether memory and disk stop growing. Memory is the heap and the buffers that remain after a garbage collection. */
export const endurance: Area = async function* (effort) {
  const count = effort === QUICK ? QUICK_TASKS : TASKS
  const directory = diskDirectory()
  const uses = await runSteps(directory, count).finally(() => {
    rmSync(directory, { recursive: true, force: true })
  })
  for (const name of Object.keys(uses[0]!)) {
    // The highest value shows the cycle of a file. For memory it would only show whether a snapshot was under way.
    const pick = (all: number[]): number => (name.endsWith('disk') ? Math.max(...all) : summarize(all).median)
    const quarters = [0, 1, 2, 3].map((quarter) =>
      pick(uses.slice((quarter * STEPS) / 4, ((quarter + 1) * STEPS) / 4).map((use) => use[name]! / MB)),
    )
    const job = `${name} in each quarter of ${count} tasks: ${quarters.map((mb) => mb.toFixed(1)).join(', ')} MB`
    const value = quarters[3]! / quarters[2]!
    yield { job, versus: 'the third quarter', value, median: value, spread: 0, unit: 'of it', atMost: LEVEL }
  }
}
