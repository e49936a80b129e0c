import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { cpuMs, memoryKb } from '../process-use.ts'
import { type Area, valueRow } from '../row.ts'
import { createKeys } from './client.ts'
import { fillFleet, runFleets } from './live-fleet.ts'
import { startOurSide } from './our-side.ts'
import { type FleetSide, runDirectory, VALUE } from './side.ts'

const { BENCH_NODES = 10_000, BENCH_CORES = 0.5 } = process.env
const [WORKERS, CORES] = [Number(BENCH_NODES), Number(BENCH_CORES)]
const SAMPLE_MS = 30_000
/** The return has stalled if two samples in turn bring back less than this share of the fleet. */
const LEAST_PROGRESS = 0.01

function limitCpu({ pid }: FleetSide): AsyncDisposable {
  const thread = new Worker(new URL('quota.js', import.meta.url), { workerData: { pid: pid(), cores: CORES } })
  return {
    [Symbol.asyncDispose]: async () => {
      await thread.terminate()
    },
  }
}

async function* measureReturn(side: FleetSide) {
  await fillFleet(side, WORKERS)
  await side[Symbol.asyncDispose]()
  await side.start()
  const [before, began] = [side.cpu(), performance.now()]
  await using _quota = limitCpu(side)
  using fleet = runFleets([side], 5000)
  const countBack = (): number => side.workers.filter(({ value }) => value === VALUE).length
  for (const samples = [0]; countBack() < WORKERS;) {
    await sleep(500)
    if (performance.now() - began < samples.length * SAMPLE_MS) continue
    samples.push(countBack())
    console.error(`bench: ${countBack()} workers are back`)
    if (countBack() - (samples.at(-3) ?? -Infinity) < LEAST_PROGRESS * WORKERS) break
  }
  const job = `${WORKERS} workers return to ${CORES} cores`
  yield valueRow(job, 'missing', WORKERS - countBack(), 'workers', 0)
  yield valueRow(job, 'elapsed time', (performance.now() - began) / 1000, 's')
  yield valueRow(job, 'CPU time', (side.cpu() - before) / 1000, 's')
  yield valueRow(job, 'retries', fleet.retries(), 'requests')
  yield valueRow(job, 'resident memory', memoryKb(side.pid()) / 1000, 'MB')
}

/** A fleet returns to a restarted server with too little CPU time. */
export const starved: Area = async function* () {
  if (cpuMs(process.pid) === null) {
    yield { job: 'a return to a starved server', versus: '', absent: 'it needs Linux' }
    return
  }
  using run = runDirectory()
  const keys = await createKeys(WORKERS)
  await using side = await startOurSide('a directory', run.path, keys)
  yield* measureReturn(side)
}
