import {
  createManualClock,
  memoryStore,
  openCa,
  openIdentity,
  postgresStore,
  type Store,
} from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { closedAtEnd, listen, testMachine } from '../../blocks/machine/support.ts'
import { ANONYMOUS, send, V1, watchWarnings } from '../../blocks/protocol/support.ts'
import { until } from '../../support/until.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'

function connect(connectionString: string): pg.Pool {
  const pool = new pg.Pool({ connectionString }).on('error', () => undefined)
  onTestFinished(async () => await pool.end())
  return pool
}

describePeer('with a PostgreSQL standby whose replication has stopped', needs('initdb', 'pgbouncer'), () => {
  it('a server refuses all peers after a day, and a server on the quiet primary never does', async () => {
    const [postgres, warnings] = [closedAtEnd(await startPostgres()), watchWarnings()]
    const [database, clock, unlockKey] = [await postgres.createDatabase(), createManualClock(), generateUnlockKey()]
    const openServer = async (store: Store) => {
      const ca = closedAtEnd(await openCa({ store, clock, unlockKey }))
      const me = closedAtEnd(await openIdentity({ store: memoryStore(), clock, ca }))
      return { ca, url: await listen(me.serveHttps({}, (_request, response) => response.end())) }
    }
    const primary = postgresStore(connect(database.url))
    let reached = primary
    const good = await openServer(primary)
    const stale = await openServer({
      read: async (...given) => await reached.read(...given),
      append: async (...given) => await reached.append(...given),
    })
    const [member, evicted] = [await testMachine(good.ca), await testMachine(good.ca)]
    /** Returns whether the server is ready, serves the member, and serves the evicted node. */
    const look = async ({ url }: typeof good): Promise<boolean[]> => {
      const health = await send(`${url}${V1}health`, ANONYMOUS)
      const calls = [member, evicted].map(async (node) => await send(url, node.clientOptions()).catch(() => []))
      return [health, ...(await Promise.all(calls))].map(([status]) => status === 200)
    }

    const standby = `127.0.0.1:${await postgres.startStandby()}/${database.name}`
    const admin = connect(`postgres://postgres@${standby}`)
    await admin.query('SELECT pg_wal_replay_pause()')
    const isPaused = "SELECT WHERE pg_get_wal_replay_pause_state() = 'paused'"
    await until('the pause', async () => (await admin.query(isPaused)).rowCount === 1)
    reached = postgresStore(connect(`postgres://app@${standby}`))
    // A poll of the primary may still run.
    await stale.ca.nodes()
    await good.ca.evict(evicted.nodeId)

    // The day begins with the first refused write, after an hour.
    for (let hour = 1; hour <= 72; hour += 1) {
      await clock.advance(3_600_000)
      expect(await look(stale), `hour ${hour}`).toEqual([false, hour <= 25, hour <= 25])
      expect(await look(good), `hour ${hour}`).toEqual([true, true, false])
    }
    expect(warnings().join()).toContain('read-only')

    await admin.query('SELECT pg_wal_replay_resume()')
    await until('the recovery', async () => (await look(stale)).join() === 'true,true,false')
  })
})
