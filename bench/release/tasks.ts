import { join } from 'node:path'
import { type Effort, race } from '../harness.ts'
import { type Row, ratioRow } from '../row.ts'
import { openTaskCluster } from '../tasks/cluster.ts'
import { contestantOf } from '../tasks/tasks.ts'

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
}
