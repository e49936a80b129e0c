// What idle machines cost one replica of `examples/fleet` and its PostgreSQL. There is no nginx in between.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { callEach } from '../blocks/compare.ts'
import { QUICK } from '../harness.ts'
import { runDirectory, whenReady } from '../mtls/side.ts'
import { startPostgres } from '../postgres/servers.ts'
import { cpuMs, memoryKb } from '../process-use.ts'
import { type Area, type Row, valueRow } from '../row.ts'
import { installExample, type Replica, startReplica, tarballPath } from './example.ts'
import type { Plan, Traffic } from './light-agents.ts'

const MACHINES = Number(process.env['BENCH_NODES'] ?? 1000)
const HEARTBEAT_MS = 10_000
/** An idle agent repeats its poll for secrets once in this time. */
const WHOLE_CYCLE_MS = 120_000
const PAGE_LOADS = 10
const COUNT_QUERIES = ['-c', 'shared_preload_libraries=pg_stat_statements']

interface Pool {
  readonly query: (sql: string) => Promise<{ readonly rows: readonly { readonly count: string }[] }>
  readonly end: () => Promise<void>
}

/** Asks PostgreSQL how many statements it has run, with the example's copy of `pg`. */
async function openQueryCounter(folder: string, connectionString: string) {
  const pg = createRequire(join(folder, 'package.json'))('pg') as { readonly Pool: new (options: object) => Pool }
  const pool = new pg.Pool({ connectionString })
  await whenReady(async () => await pool.query('CREATE EXTENSION pg_stat_statements'))
  const sql = "SELECT sum(calls) AS count FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'"
  return {
    count: async () => Number((await pool.query(sql)).rows[0]?.count),
    [Symbol.asyncDispose]: async () => await pool.end(),
  }
}

/** Adds the machines on the page, and returns when all their agents have joined. */
async function startAgents(folder: string, replica: Replica) {
  const tokens: string[] = []
  await callEach(0, MACHINES, 8, async (number) => tokens.push(await replica.addMachine(`machine-${number}`)))

  const child = fork(join(import.meta.dirname, 'light-agents.js'), { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
  let lastOutput = ''
  child.stderr!.on('data', (chunk: Buffer) => (lastOutput = (lastOutput + chunk.toString()).slice(-2000)))
  const exited = once(child, 'exit')
  async function ask(message: Plan | 'traffic'): Promise<unknown> {
    child.send(message)
    const [answer] = (await Promise.race([once(child, 'message'), exited])) as [unknown]
    if (!child.connected) throw new Error(`the agents have ended: ${lastOutput}`)
    return answer
  }

  await ask({ folder, origin: replica.origin, tokens })
  return {
    traffic: async () => (await ask('traffic')) as Traffic,
    [Symbol.asyncDispose]: async () => {
      if (child.connected) child.disconnect()
      await exited
    },
  }
}

async function checkAllAreServed(replica: Replica): Promise<void> {
  const [online, current] = await replica.readTotals()
  if (online !== MACHINES || current !== MACHINES)
    throw new Error(`of ${MACHINES} machines, ${online} are online, and ${current} have the secret`)
}

/** What the replica and its database have done. */
interface Work {
  readonly replicaMs: number
  readonly databaseMs: number
  readonly queries: number
}

/** Returns the work during `action`, divided by `units`. */
async function workDuring(readWork: () => Promise<Work>, units: number, action: () => Promise<void>): Promise<Work> {
  const before = await readWork()
  await action()
  const after = await readWork()
  const share = (name: keyof Work): number => (after[name] - before[name]) / units
  return { replicaMs: share('replicaMs'), databaseMs: share('databaseMs'), queries: share('queries') }
}

function* workRows(job: string, { replicaMs, databaseMs, queries }: Work): Generator<Row, void, void> {
  yield valueRow(job, 'the replica', replicaMs, 'CPU ms')
  yield valueRow(job, 'PostgreSQL', databaseMs, 'CPU ms')
  yield valueRow(job, 'PostgreSQL', queries, 'queries')
}

export const replica: Area = async function* (effort) {
  const job = `a second with ${MACHINES} idle machines`
  const tarball = tarballPath()
  using run = runDirectory()
  await using postgres = await startPostgres(run.path, COUNT_QUERIES)
  if (postgres === null || !existsSync(tarball)) {
    yield { job, versus: 'the replica', absent: "this needs Debian's postgresql, and the tarball of npm run package" }
    return
  }
  const folder = installExample(run.path, tarball)
  await using queries = await openQueryCounter(folder, postgres.connectionString)
  await using server = await startReplica(folder, postgres.connectionString)
  const readWork = async (): Promise<Work> => ({
    queries: await queries.count(),
    replicaMs: cpuMs(server.pid)!,
    databaseMs: postgres.cpu(),
  })
  const idleWork = async (ms: number): Promise<Work> =>
    await workDuring(readWork, ms / 1000, async () => await sleep(ms))

  yield* workRows('a second without machines', await idleWork(HEARTBEAT_MS))
  yield valueRow('memory without machines', 'the replica', memoryKb(server.pid) / 1024, 'MiB')

  await using agents = await startAgents(folder, server)
  await whenReady(async () => await checkAllAreServed(server))
  // The connections of the joins close in this time.
  await sleep(HEARTBEAT_MS)

  const idleMs = effort === QUICK ? 3 * HEARTBEAT_MS : WHOLE_CYCLE_MS
  const before = await agents.traffic()
  const work = await idleWork(idleMs)
  const after = await agents.traffic()
  const memoryMiB = memoryKb(server.pid) / 1024
  await checkAllAreServed(server)
  const heartbeats = (MACHINES * idleMs) / HEARTBEAT_MS
  const perHeartbeat = (name: keyof Traffic): number => (after[name] - before[name]) / heartbeats
  yield* workRows(job, work)
  yield valueRow(`memory with ${MACHINES} machines`, 'the replica', memoryMiB, 'MiB')
  yield valueRow('ten seconds of an idle machine', 'new connections', perHeartbeat('connections'), 'connections', 0.01)
  yield valueRow('ten seconds of an idle machine', 'traffic', perHeartbeat('bytes'), 'B')
  yield valueRow(`the whole time with ${MACHINES} machines`, 'failures', after.failures - before.failures, 'requests')

  const loadPages = async (): Promise<void> => await callEach(0, PAGE_LOADS, 1, server.readTotals)
  yield* workRows('the main page, with the heartbeats meanwhile', await workDuring(readWork, PAGE_LOADS, loadPages))
}
