import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { freePort } from '@leastwise/bench/free-port'
import { summarize } from '@leastwise/bench/harness'
import type { Area, Row } from '@leastwise/bench/row'
import { createUnlockKey, openManager, type Store } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { memoryStore } from 'leastwise/identity/node'
import { startNodes } from '../scale/nodes.ts'

const ROUNDS = 5
/** The snapshots and the trims of the joins are over after this time. */
const SETTLE_MS = 30_000
const IDLE_MS = 60_000
/** The time after a join or a reconnection in which its calls are counted. It includes the polls of that time. */
const WINDOW_MS = 3000
const QUIET_POLL_MS = 5000
const UNITS = { calls: 'calls', written: 'KB written', read: 'KB read' } as const

type Traffic = Record<keyof typeof UNITS, number>
type Figures = Record<'a join' | 'a reconnection' | 'an idle minute', readonly Traffic[]>

/** A store in memory, and a function that returns the traffic of all its processes during some work. */
function meteredStore() {
  const table = memoryStore()
  let sum: Traffic = { calls: 0, written: 0, read: 0 }
  const store: Store = {
    read: async (name, from) => {
      const records = await table.read(name, from)
      sum.calls += 1
      for (const { record } of records) sum.read += record.length / 1000
      return records
    },
    append: async (name, index, record) => {
      sum.calls += 1
      sum.written += record.length / 1000
      return await table.append(name, index, record)
    },
    trim: async (name, before) => {
      sum.calls += 1
      await table.trim?.(name, before)
    },
  }
  const during = async (work: () => Promise<unknown>): Promise<Traffic> => {
    sum = { calls: 0, written: 0, read: 0 }
    await work()
    return { ...sum }
  }
  return { store, during }
}

/** Forwards connections to an address. `cut` breaks them, and resolves when the next one arrives. */
async function openRelay(target: string) {
  const sockets = new Set<Socket>()
  const server = createServer((near) => {
    const { hostname, port } = new URL(`tcp://${target}`)
    const far = connect(Number(port), hostname)
    for (const socket of [near, far]) sockets.add(socket.on('error', () => undefined))
    near.pipe(far).pipe(near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const drop = (): void => {
    for (const socket of sockets) socket.destroy()
    sockets.clear()
  }
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    cut: async () => {
      drop()
      await once(server, 'connection', { signal: AbortSignal.timeout(IDLE_MS) })
    },
    [Symbol.dispose]: () => {
      server.close()
      drop()
    },
  }
}

/** Two replicas with half of the agents each. The agents that join and reconnect are real, and the others are light. */
async function measure(count: number, pace: Pick<Store, 'pollMs'> = {}): Promise<Figures> {
  const { store, during } = meteredStore()
  const options = { store: { ...store, ...pace }, unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }
  const [directory, nodes] = [diskDirectory(), startNodes()]
  const agents: AsyncDisposable[] = []
  const direct = `127.0.0.1:${await freePort()}`
  using relay = await openRelay(direct)
  await using first = await openManager({ ...options, listen: direct, advertise: relay.address })
  await using second = await openManager(options)
  try {
    const { token } = await first.tokens.create({ role: 'worker', uses: 2 * count })
    await nodes.prepare(count)
    await nodes.join({ address: `${direct},${second.address}`, token })
    await second.sync()
    await nodes.connect()
    await nodes.connected(count)
    await pause(SETTLE_MS)
    const idle = await during(async () => await pause(IDLE_MS))
    const [joins, reconnections]: [Traffic[], Traffic[]] = [[], []]
    const counted = async (work: () => Promise<unknown>): Promise<Traffic> =>
      await during(async () => await work().then(async () => await pause(WINDOW_MS)))
    for (let round = 0; round < ROUNDS; round += 1) {
      const joining = { directory: join(directory, String(round)), managers: [relay.address], token }
      joins.push(await counted(async () => agents.push(await openAgent(joining))))
      // The relay has only the first agent yet.
      while (reconnections.length < ROUNDS) reconnections.push(await counted(relay.cut))
    }
    return { 'an idle minute': [idle], 'a join': joins, 'a reconnection': reconnections }
  } finally {
    nodes.stop()
    for (const agent of agents) await agent[Symbol.asyncDispose]()
    rmSync(directory, { recursive: true, force: true })
  }
}

function* rowsOf(figures: Figures, versus: string): Generator<Row> {
  for (const [job, rounds] of Object.entries(figures))
    for (const kind of ['calls', 'written', 'read'] as const) {
      const summary = summarize(rounds.map((traffic) => traffic[kind]))
      yield { job, versus, unit: UNITS[kind], value: summary.median, ...summary }
    }
}

/** The calls and bytes that two replicas cost their host. */
export const traffic: Area = async function* () {
  for (const count of process.env['BENCH_NODES'] === undefined ? [100, 1000] : [Number(process.env['BENCH_NODES'])]) {
    yield* rowsOf(await measure(count), `${count} agents`)
    if (count === 100)
      yield* rowsOf(await measure(count, { pollMs: QUIET_POLL_MS }), `100 agents, pollMs ${QUIET_POLL_MS}`)
  }
}
