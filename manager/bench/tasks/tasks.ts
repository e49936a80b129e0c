import { rmSync } from 'node:fs'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { type Contestant, type Effort, race, ratio, summarize } from '@leastwise/bench/harness'
import { type Area, type Row, ratioRow } from '@leastwise/bench/row'
import { bullMqLack, openBullMq } from './bullmq.ts'
import { openTaskCluster, runJobs, type TaskCluster } from './cluster.ts'

const CALLERS = 32
const JOBS_PER_CALLER = 10
/** A round is this many times as long as in other areas, because one job takes milliseconds. */
const LONGER_ROUNDS = 6
const JOB = 'a task with a secret, from its creation to its result'

const contestantOf = (name: string, job: TaskCluster['runTask'], callers: number): Contestant => ({
  name,
  units: callers * JOBS_PER_CALLER,
  run: async () => {
    await runJobs(job, callers * JOBS_PER_CALLER, callers)
  },
})

async function* compare(directory: string, effort: Effort): AsyncGenerator<Row, void, void> {
  await using cluster = await openTaskCluster(directory)
  await using bullMq = await openBullMq(directory)
  const [oursMany, theirsMany, oursOne, theirsOne] = await race(
    [CALLERS, 1].flatMap((callers) => [
      contestantOf('leastwise', cluster.runTask, callers),
      contestantOf('BullMQ', bullMq.runJob, callers),
    ]),
    { ...effort, sliceMs: LONGER_ROUNDS * effort.sliceMs, warmUpMs: LONGER_ROUNDS * effort.warmUpMs },
  )
  const [ms, otherMs] = [oursOne!, theirsOne!].map(({ rates }) => 1000 / summarize(rates).median)
  const { median: value, spread } = ratio(theirsOne!, oursOne!)
  const [job, versus] = [`${JOB}, ${ms!.toFixed(1)} ms`, `BullMQ, ${otherMs!.toFixed(1)} ms`]
  yield { job, versus, value, spread, median: ms!, unit: 'of it', atMost: 4.5 }
  yield ratioRow({ job: `the same from ${CALLERS} callers`, unit: 'tasks/s', atLeast: 0.55 }, oursMany!, theirsMany!)
}

/** Tasks beside the jobs of a queue. Each side has its worker in another process, and flushes each write. */
export const tasks: Area = async function* (effort) {
  const lack = bullMqLack()
  if (lack !== null) {
    yield { job: JOB, versus: 'BullMQ', absent: lack }
    return
  }
  const directory = diskDirectory()
  try {
    yield* compare(directory, effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
