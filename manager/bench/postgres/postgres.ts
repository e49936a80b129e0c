import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { type Contestant, type Effort, race } from '@leastwise/bench/harness'
import { type Servers, startServers } from '@leastwise/bench/postgres/servers'
import { type Area, type Row, ratioRow } from '@leastwise/bench/row'
import { createUnlockKey, type Manager, type ManagerOptions, openManager } from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { postgresLog } from 'leastwise/postgres'
import { allowClearText } from 'leastwise/raftlog-etcd/node'

const counter = {
  initial: 0,
  decide: (_: number, add: number) => [add],
  evolve: (sum: number, add: number) => sum + add,
}
type States = Readonly<Record<'counter', typeof counter>>

const CALLERS = 32
const ETCD = 'three managers on etcd'
/** One caller measures latency. The goal is at most 0.75 of etcd's, and at least its throughput. */
const GOALS = [
  [1, 1 / 0.75],
  [CALLERS, 1],
] as const

const CALLS: Readonly<Record<string, (manager: Manager<States>, caller: number) => Promise<unknown>>> = {
  'secrets.update': async ({ secrets }, caller) => await secrets.update(`s${caller}`, String(performance.now())),
  commit: async ({ commit }) => await commit('counter', 1),
}

/** Tries again while the server starts. */
async function open(options: ManagerOptions<States>): Promise<Manager<States>> {
  for (let tries = 1; ; tries += 1)
    try {
      return await openManager({ listen: '127.0.0.1:0', state: { counter }, ...options })
    } catch (error) {
      if (tries === 50) throw error
      await pause(200)
    }
}

async function* compare(
  { connectionString, endpoint }: Servers,
  directory: string,
  effort: Effort,
): AsyncGenerator<Row> {
  const replica = { log: postgresLog({ connectionString }), unlockKey: createUnlockKey() }
  await using ours = await open(replica)
  await using _second = await open(replica)
  await using _third = await open(replica)
  const log = etcdLog({ endpoints: [endpoint], [allowClearText]: true })
  await using theirs = await open({ log, directory: join(directory, '1') })
  const { token } = await theirs.tokens.create({ role: 'manager', uses: 2 })
  await using _fourth = await open({ log, token, managers: [theirs.address], directory: join(directory, '2') })
  await using _fifth = await open({ log, token, managers: [theirs.address], directory: join(directory, '3') })
  for (const { secrets } of [ours, theirs])
    for (let caller = 0; caller < CALLERS; caller += 1) await secrets.create({ name: `s${caller}`, value: 'first' })
  for (const [name, call] of Object.entries(CALLS))
    for (const [callers, atLeast] of GOALS) {
      const contestant = (side: string, manager: Manager<States>): Contestant => ({
        name: side,
        units: callers,
        run: async () => {
          await Promise.all(Array.from({ length: callers }, async (_, caller) => await call(manager, caller)))
        },
      })
      const [inPostgres, inEtcd] = await race([contestant('PostgreSQL', ours), contestant(ETCD, theirs)], effort)
      const job = `${name}, ${callers} at a time, three replicas on PostgreSQL`
      yield ratioRow({ job, unit: 'calls/s', atLeast }, inPostgres!, inEtcd!)
    }
}

/** Writes through one of three replicas on PostgreSQL, in turns with one of three managers on etcd. */
export const postgres: Area = async function* (effort) {
  const directory = diskDirectory()
  try {
    await using servers = await startServers(directory)
    const absent = 'install the Debian packages postgresql and etcd-server'
    if (servers === null) yield { job: 'three replicas on PostgreSQL', versus: ETCD, absent }
    else yield* compare(servers, directory, effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
