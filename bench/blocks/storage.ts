import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, memoryStore, openCa, postgresStore, type Store, sqliteStore } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import pg from 'pg'
import { startServers } from '../postgres/servers.ts'
import type { Area, Row } from '../row.ts'
import { largeFleet } from './large-fleet.ts'
import { inBatches, stallOf } from './stalls.ts'

const [JOINS, LARGE, JOBS] = [1000, 10_000, 100_000]
const unlockKey = generateUnlockKey()
const idOf = (at: number): string => String(at).padStart(25, 'n')

const row = (job: string, versus: string, value: number, unit: string, atMost?: number): Row => ({
  ...{ job, versus, value, unit, median: value, spread: 0 },
  ...(atMost === undefined ? {} : { atMost }),
})

/** All joins start in one turn of the event loop, which is the worst case. */
async function joinAtOnce(inner: Store): Promise<{ readonly calls: number; readonly stallMs: number }> {
  let calls = 0
  const store: Store = {
    read: async (...given) => await inner.read(...given).finally(() => (calls += 1)),
    append: async (...given) => await inner.append(...given).finally(() => (calls += 1)),
    trim: async (...given) => await inner.trim?.(...given).finally(() => (calls += 1)),
  }
  await using ca = await openCa({ store, unlockKey })
  await using tokens = await openJoinTokens({ store, unlockKey, trustBundle: ca.trustBundle })
  const { token } = await tokens.create({ role: 'worker', uses: JOINS })
  const csrs = await Promise.all(Array.from({ length: JOINS }, async () => (await createCsr(createNodeKey())).pem))
  await nextTurn()
  calls = 0
  const { longest } = await stallOf(
    async () => await Promise.all(csrs.map(async (csr) => await ca.sign(csr, await tokens.redeem(token, { csr })))),
  )
  return { calls, stallMs: longest }
}

async function* joins(directory: string): AsyncGenerator<Row, void, void> {
  const job = `${JOINS} joins at once`
  await using servers = await startServers(directory)
  if (servers === null) yield { job, versus: 'PostgreSQL', absent: 'install postgresql and etcd' }
  else {
    const pool = new pg.Pool({ connectionString: servers.connectionString })
    while ((await pool.query('SELECT 1').catch(() => null)) === null) await pause(100)
    const { calls } = await joinAtOnce(postgresStore(pool)).finally(async () => await pool.end())
    yield row(job, 'PostgreSQL', calls, 'calls', 200)
  }
  yield row(
    `${job}: longest stall`,
    'SQLite',
    (await joinAtOnce(sqliteStore(join(directory, 'db')))).stallMs,
    'ms',
    200,
  )
}

async function* largeStates(place: { readonly directory: string } | { readonly store: Store }) {
  const [options, versus] = [{ ...place, unlockKey }, 'store' in place ? 'a store' : 'a directory']
  {
    await using ca = await openCa(options)
    await using secrets = await openSecrets({ ...options, ca })
    const csr = await createCsr(createNodeKey())
    await inBatches(LARGE, async (at) => await ca.sign(csr, { nodeId: idOf(at), role: 'worker' }))
    const snapshot = await stallOf(async () => await ca.lock({ unlockKey }))
    yield row(`snapshot of ${LARGE} nodes: longest stall`, versus, snapshot.longest, 'ms', 100)
    await inBatches(LARGE, async (at) => await secrets.put(`s${at}`, 'v'.repeat(100)))
    const grant = (at: number) => ({ taskId: `t${at}`, nodeId: idOf(at), files: { key: `s${at + 100}` } })
    await inBatches(LARGE - 100, async (at) => await secrets.grant(grant(at)))
    const removal = await stallOf(async () => await secrets.remove('s99'))
    yield row(`remove among ${LARGE} secrets and grants: longest stall`, versus, removal.longest, 'ms', 100)
    yield row('the same: CPU time', versus, removal.all, 'ms')
    const fifty = await stallOf(async () => await inBatches(50, async (at) => await secrets.remove(`s${at}`)))
    yield row('50 removals at once: CPU time', versus, fifty.all, 'ms')
  }
  const opening = await stallOf(async () => await (await openCa(options)).close())
  yield row(`opening a CA with ${LARGE} nodes: CPU time`, versus, opening.all, 'ms')
}

async function* largeJournal(directory: string): AsyncGenerator<Row, void, void> {
  const evolve = (jobs: Map<number, object>, job: { readonly id: number }) => jobs.set(job.id, job)
  const options = { directory, unlockKey, initial: new Map<number, object>(), evolve }
  {
    await using journal = await openJournal(options)
    const job = (id: number) => ({ id, state: 'running', note: 'v'.repeat(100) })
    await inBatches(JOBS, async (id) => await journal.append(job(id)))
    const { longest } = await stallOf(async () => await journal.lock({ unlockKey }))
    yield row(`snapshot of a journal with ${JOBS} jobs: longest stall`, 'a directory', longest, 'ms')
  }
  const { longest } = await stallOf(async () => await (await openJournal(options)).close())
  yield row('opening that journal: longest stall', 'a directory', longest, 'ms')
}

/** What the storage of the blocks costs when many calls wait, and when the state or the fleet is large. */
export const storage: Area = async function* () {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  try {
    yield* joins(directory)
    yield* largeStates({ directory: join(directory, 'blocks') })
    yield* largeStates({ store: memoryStore() })
    yield* largeJournal(join(directory, 'journal'))
    yield* largeFleet()
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
