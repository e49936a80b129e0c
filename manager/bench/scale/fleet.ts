import { QUICK } from '@leastwise/bench/harness'
import { cpuMs, memoryKb } from '@leastwise/bench/process-use'
import type { Area, ValueRow } from '@leastwise/bench/row'
import { callManager, listFromManager } from 'leastwise/operator'
import { type OurManager, startOurs } from './managers.ts'
import { type Nodes, startNodes } from './nodes.ts'

const NODES = Number(process.env['BENCH_NODES'] ?? 10_000)
const QUICK_NODES = 200
const NODES_OF_PROCESS = 2500
const PATIENCE_MS = 900_000
/** All nodes have one address here. They get the limit that nodes with their own addresses have together. */
const HANDSHAKES = 2048

const row = (job: string, value: number, unit: string, atMost?: number): ValueRow => ({
  ...{ job, versus: '', value, unit, median: value, spread: 0 },
  ...(atMost === undefined ? {} : { atMost }),
})

const listWorkers = async ({ data }: OurManager) =>
  await listFromManager<{ readonly serial: string; readonly state: string }>(data, {
    list: 'node/ls',
    filters: ['role=worker'],
  })

async function* measure(manager: OurManager, job: string, work: () => Promise<void>): AsyncGenerator<ValueRow> {
  const [pid, began] = [manager.pid(), performance.now()]
  const before = cpuMs(pid) ?? Number.NaN
  await work()
  const usedMs = (cpuMs(manager.pid()) ?? Number.NaN) - (manager.pid() === pid ? before : 0)
  yield row(`${job}: time`, (performance.now() - began) / 1000, 's')
  yield row(`${job}: the manager's processor time`, usedMs / 1000, 's')
  yield row(`${job}: the manager's memory`, memoryKb(manager.pid()) / 1024, 'MB')
}

/** A manager is at its limit of connections. All its nodes renew, and come back after it was killed. */
export const fleet: Area = async function* (effort) {
  const count = effort === QUICK ? QUICK_NODES : NODES
  const manager = await startOurs(['--max-connections', `${count}`, '--max-connections-per-address', `${HANDSHAKES}`])
  const groups = Array.from({ length: Math.ceil(count / NODES_OF_PROCESS) }, (_, at) => ({
    nodes: startNodes(),
    size: Math.min(NODES_OF_PROCESS, count - at * NODES_OF_PROCESS),
  }))
  const each = async (act: (nodes: Nodes, size: number) => Promise<void>): Promise<void> => {
    await Promise.all(groups.map(async ({ nodes, size }) => await act(nodes, size)))
  }
  const connected = async (): Promise<void> =>
    await each(async (nodes, size) => await nodes.connected(size, PATIENCE_MS))
  try {
    await each(async (nodes, size) => await nodes.prepare(size))
    yield* measure(manager, `${count} nodes join`, async () => await each(async (nodes) => await nodes.join(manager)))
    yield* measure(manager, 'they connect', async () => {
      await each(async (nodes) => await nodes.connect({ backsOff: true }))
      await connected()
    })
    const former = new Set((await listWorkers(manager)).map(({ serial }) => serial))
    yield* measure(manager, 'they renew', async () => {
      await each(async (nodes) => await nodes.renew())
      await connected()
    })
    const status = JSON.stringify(await callManager(manager.data, { path: 'cluster/overview' }))
    if (!status.includes('connections-high')) throw new Error('the full manager does not warn')
    yield* measure(manager, 'they come back after a restart', async () => {
      await manager.restart()
      await connected()
    })
    const renewed = (await listWorkers(manager)).filter(({ serial, state }) => state === 'ready' && !former.has(serial))
    yield row('nodes that are not ready with a new certificate', count - renewed.length, 'nodes', 0)
  } finally {
    for (const { nodes } of groups) nodes.stop()
    await manager.stop()
  }
}
