import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Effort, QUICK, summarize } from '@leastwise/bench/harness'
import type { Area, ValueRow } from '@leastwise/bench/row'
import { type Manager, openManager } from 'leastwise'
import { type ConsoleManager, createConsole } from 'leastwise/console'
import { connectManager } from 'leastwise/operator'
import { type Nodes, startNodes } from '../scale/nodes.ts'

const NODES = Number(process.env['BENCH_NODES'] ?? 10_000)
const QUICK_NODES = 200
/** The nodes of each zone run in one process. */
const ZONES = ['a', 'b', 'c', 'd']
const SECRETS = 100
const NODES_PER_TASK = 10
const WARM_UP_ROUNDS = 5
/** The goal for the slowest page, by the way in which the console reaches the manager. */
const GOALS_MS = { openManager: 175, connectManager: 420 }

/** Lets the nodes join, and gives every tenth node a task with a secret. */
async function fill(manager: Manager, groups: readonly Nodes[], count: number): Promise<void> {
  const size = Math.ceil(count / groups.length)
  for (const [at, nodes] of groups.entries()) {
    const labels = { region: 'eu-west', rack: `r${at}` }
    const { token } = await manager.tokens.create({ role: 'worker', uses: Infinity, zone: ZONES[at]!, labels })
    await nodes.prepare(size)
    await nodes.join({ address: manager.address, token })
  }
  for (let at = 0; at < SECRETS; at += 1) await manager.secrets.create({ name: `secret-${at}`, value: 'correct horse' })
  await manager.secrets.grant('secret-0', { zone: 'a' })
  const workers = manager.nodes.list({ role: 'worker' }).filter((_, at) => at % NODES_PER_TASK === 0)
  for (const { id } of workers) await manager.tasks.create({ nodeId: id, spec: {}, secrets: { key: 'secret-0' } })
  // Only one zone connects, because the processes of all nodes would keep a processor of this machine busy.
  await groups[0]!.connect()
  await groups[0]!.connected(size)
}

/**
 * Requests each page over HTTP, and yields the median processor time of this process until the last byte. The manager,
 * the console and the HTTP client all run in this process, and a page waits for nothing else.
 */
async function* measurePages(
  manager: ConsoleManager,
  routes: Readonly<Record<string, string>>,
  way: keyof typeof GOALS_MS,
  { rounds }: Effort,
): AsyncGenerator<ValueRow, void, void> {
  const server = createServer(createConsole({ manager, authorize: () => true })).listen(0, '127.0.0.1')
  try {
    await once(server, 'listening')
    for (const [job, route] of Object.entries(routes)) {
      const times: number[] = []
      for (let round = -WARM_UP_ROUNDS; round < rounds; round += 1) {
        const before = process.cpuUsage()
        const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${route}`)
        await response.text()
        if (!response.ok) throw new Error(`${route} has the status ${response.status}`)
        const { user, system } = process.cpuUsage(before)
        if (round >= 0) times.push((user + system) / 1000)
      }
      const { median, spread } = summarize(times)
      yield { job, versus: `with ${way}`, value: median, median, spread, unit: 'ms', atMost: GOALS_MS[way] }
    }
  } finally {
    server.close().closeAllConnections()
  }
}

/** The time for each page of the console. */
export const pages: Area = async function* (effort) {
  const count = effort === QUICK ? QUICK_NODES : NODES
  const root = mkdtempSync(join(tmpdir(), 'leastwise-console-'))
  const groups = ZONES.map(() => startNodes())
  try {
    const directory = join(root, 'manager')
    const limits = { maxConnections: 2 * count, maxConnectionsPerAddress: 2 * count }
    await using manager = await openManager({ directory, listen: '127.0.0.1:0', ...limits })
    await fill(manager, groups, count)
    const routes = {
      [`the overview of ${count} nodes`]: '/',
      'the list of nodes': '/nodes?sort=expiry&page=3',
      'a search among the nodes': '/nodes?q=rack=r0+ready',
      'one node': `/nodes/${manager.tasks.list()[0]!.nodeId}`,
      'the list of secrets': '/secrets',
      'one secret': '/secrets/secret-0',
      'the list of tasks': '/tasks',
    }
    yield* measurePages(manager, routes, 'openManager', effort)
    await using client = await connectManager({ directory })
    yield* measurePages(client, routes, 'connectManager', effort)
  } finally {
    for (const nodes of groups) nodes.stop()
    rmSync(root, { recursive: true, force: true })
  }
}
