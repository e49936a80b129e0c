import { join } from 'node:path'
import { type Effort, race, rotated, summarize } from '../harness.ts'
import { cpuMs } from '../process-use.ts'
import { type Row, ratioRow } from '../row.ts'
import { openTaskCluster, runJobs, type TaskCluster } from '../tasks/cluster.ts'
import { contestantOf } from '../tasks/tasks.ts'

const TASKS_IN_A_TURN = 100

/** Returns the processor time of the manager and the worker for a task, one at a time. */
async function processorMsOf({ worker, runTask }: TaskCluster): Promise<number> {
  const used = (): number => (cpuMs(process.pid) ?? Number.NaN) + (cpuMs(worker.child.pid ?? 0) ?? Number.NaN)
  const before = used()
  await runJobs(runTask, TASKS_IN_A_TURN, 1)
  return (used() - before) / TASKS_IN_A_TURN
}

async function compareProcessorTime(ours: TaskCluster, former: TaskCluster, rounds: number): Promise<Row> {
  const times = new Map([ours, former].map((cluster) => [cluster, [] as number[]]))
  for (let round = 0; round < rounds; round += 1)
    for (const [cluster, own] of rotated([...times], round)) own.push(await processorMsOf(cluster))
  const [now = [], before = []] = times.values()
  const { median: ratio, spread } = summarize(now.map((ms, round) => before[round]! / ms))
  const job = 'processor time for a task with a secret'
  return { job, versus: 'the release', ratio, median: summarize(now).median, unit: 'ms', spread, atLeast: 0.91 }
}

/** @param released - The URL of the release's main module. */
export async function* compareTasks(released: string, directory: string, effort: Effort): AsyncGenerator<Row> {
  await using ours = await openTaskCluster(join(directory, 'a'))
  await using former = await openTaskCluster(join(directory, 'b'), released)
  for (const callers of [32, 1]) {
    const [now, before] = await race(
      [contestantOf('this checkout', ours.runTask, callers), contestantOf('the release', former.runTask, callers)],
      { rounds: 5 * effort.rounds, sliceMs: 2 * effort.sliceMs, warmUpMs: 20 * effort.warmUpMs },
    )
    yield ratioRow({ job: `a task with a secret, ${callers} at a time`, unit: 'tasks/s', atLeast: 0.91 }, now!, before!)
  }
  yield await compareProcessorTime(ours, former, 2 * effort.rounds)
}
