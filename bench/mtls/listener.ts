import { callEach, costsInTurns, shareRow } from '../blocks/compare.ts'
import { cpuMs } from '../process-use.ts'
import type { Area } from '../row.ts'
import { createKeys } from './client.ts'
import { startOurSide } from './our-side.ts'
import { CALLERS, runDirectory } from './side.ts'

/** With so many workers, none reaches the limit on equal events. */
const WORKERS = 320
const TASKS_IN_ROUND = 32

/** What `onEvent` adds to the server's CPU time for a task. Many short rounds show a small difference. */
export const listener: Area = async function* ({ rounds }) {
  const job = 'a task with a listener that makes JSON'
  if (cpuMs(process.pid) === null) {
    yield { job, versus: 'no listener', absent: 'it needs Linux' }
    return
  }
  using run = runDirectory()
  const keys = await createKeys(WORKERS)
  await using logged = await startOurSide('a listener', run.path, keys, { hasListener: true })
  await using plain = await startOurSide('no listener', run.path, keys)
  for (const side of [logged, plain]) await callEach(0, WORKERS, CALLERS, side.enrol)
  const [ours, other] = await costsInTurns([logged, plain], 15 * rounds, async (side, round) => {
    const first = (round * TASKS_IN_ROUND) % WORKERS
    await callEach(first, first + TASKS_IN_ROUND, CALLERS, side.connect)
    const before = side.cpu()
    await callEach(first, first + TASKS_IN_ROUND, CALLERS, side.task)
    return (side.cpu() - before) / TASKS_IN_ROUND
  })
  yield shareRow(job, ours!, other!, 1.05)
}
