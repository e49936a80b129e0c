import { fork } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { summarize } from '../harness.ts'
import { startServer } from '../mtls/our-side.ts'
import { runDirectory, VALUE } from '../mtls/side.ts'
import { cpuMs } from '../process-use.ts'
import { type Area, valueRow } from '../row.ts'
import { callEach, costsInTurns, shareRow } from './compare.ts'

const TASKS = 1000
const WARM_UP_JOBS = 30
/** A job is over when its report and its release have passed, and the network is silent for this long. */
const SILENCE_MS = 25

/** Forwards connections to a port, and counts the bytes of both directions. */
async function startRelay(port: number) {
  let bytes = 0
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect({ port, host: '127.0.0.1', noDelay: true })
    for (const socket of [client, server]) socket.on('data', ({ length }) => (bytes += length))
    pipeline(client, server, client, () => undefined)
  })
  await once(relay.listen(0, '127.0.0.1').unref(), 'listening')
  return { url: `https://127.0.0.1:${(relay.address() as AddressInfo).port}`, bytes: () => bytes }
}

/** Starts a server with `onEvent`, and a worker. Both sides warm up with the same tasks, but only services keep running. */
async function startSide(name: string, parent: string, kind: 'finished' | 'service') {
  const server = await startServer(join(parent, kind), { hasListener: true })
  const relay = await startRelay(server.port)
  const { token } = await server.call('invite')
  const worker = fork(join(import.meta.dirname, 'increments-worker.js'), [relay.url, token])
  const [nodeId] = (await once(worker, 'message')) as [string]
  const starts = new EventEmitter().setMaxListeners(0)
  worker.on('message', (taskId: string) => starts.emit(taskId))
  const startTask = async (taskId: string, secret: string): Promise<unknown> =>
    await Promise.all([once(starts, taskId), server.call('grant', taskId, nodeId, secret)])
  await callEach(0, TASKS, 50, async (at) => {
    await server.call('put', `secret-${at}`, VALUE)
    await startTask(`${kind}-${at}`, `secret-${at}`)
  })

  const bytesOfJobs: number[] = []
  const usedCpuMs = (): number => cpuMs(server.pid())! + cpuMs(worker.pid!)!
  /** Returns the CPU time of the server and the worker together. */
  const runJob = async (): Promise<number> => {
    const before = { cpuMs: usedCpuMs(), bytes: relay.bytes() }
    await startTask(`job-${bytesOfJobs.length}`, 'db')
    let seenBytes: number
    do {
      seenBytes = relay.bytes()
      await pause(SILENCE_MS)
    } while (relay.bytes() > seenBytes)
    bytesOfJobs.push(seenBytes - before.bytes)
    return usedCpuMs() - before.cpuMs
  }
  await callEach(0, WARM_UP_JOBS, 1, runJob)
  const close = async (): Promise<void> => {
    worker.disconnect()
    await once(worker, 'exit')
    await server[Symbol.asyncDispose]()
  }
  return { name, runJob, medianBytes: () => summarize(bytesOfJobs).median, [Symbol.asyncDispose]: close }
}

/** A short job on a worker with 1,000 running tasks that each have their own secret, beside a job on an idle worker. */
export const increments: Area = async function* (effort) {
  using run = runDirectory()
  await using busy = await startSide(`a job beside ${TASKS} tasks`, run.path, 'service')
  await using lone = await startSide('a lone job', run.path, 'finished')
  const [busyCost, loneCost] = await costsInTurns([busy, lone], effort.sliceMs, async ({ runJob }) => await runJob())
  yield shareRow(busy.name, busyCost!, loneCost!, 2)
  const describe = ({ name, medianBytes }: typeof busy): string => `${name}, ${medianBytes()} bytes`
  yield valueRow(describe(busy), describe(lone), busy.medianBytes() / lone.medianBytes(), 'of it', 1.2)
}
