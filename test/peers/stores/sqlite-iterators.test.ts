import { sqliteStore } from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { describePeer } from '../support/needs.ts'

interface Statement extends Readonly<Record<'all' | 'run', (...values: readonly unknown[]) => unknown>> {
  readonly iterate: () => Iterable<{ readonly id: number }>
}
interface Database {
  readonly exec: (sql: string) => void
  readonly prepare: (sql: string) => Statement
  readonly close: () => void
}

const RECORD = Uint8Array.of(1)

function connect(path: string): Database {
  const db = new (
    process.getBuiltinModule('node:sqlite') as { DatabaseSync: new (path: string) => Database }
  ).DatabaseSync(path)
  onTestFinished(() => db.close())
  return db
}

/** Opens a database with one record of the store, and with the host's jobs 1 and 2. */
async function setUp(pragmas: string, sql: string) {
  const path = `${tempDir()}/app.db`
  const db = connect(path)
  db.exec(`${pragmas}; CREATE TABLE jobs (id, taken); INSERT INTO jobs VALUES (1, 0), (2, 0)`)
  const store = sqliteStore(db)
  await store.append('ca', 0, RECORD)
  return { db, path, store, jobs: db.prepare(sql) }
}

describePeer('sqliteStore inside an iterate() of its host', null, () => {
  const WAL = 'PRAGMA journal_mode = WAL'

  it('reads what another connection has written since the loop began', async () => {
    const { path, store, jobs } = await setUp(WAL, 'SELECT id FROM jobs')
    const [other, counts] = [sqliteStore(connect(path)), [] as number[]]
    for (const { id } of jobs.iterate()) {
      await other.append('ca', id, RECORD)
      counts.push((await store.read('ca', 0)).length)
    }
    expect(counts).toEqual([2, 3])
  })

  it.each(['fleet.', ''])('works in an attached database, with the prefix "%s"', async (prefix) => {
    const [{ path, store: other }, { db, jobs }] = [
      await setUp(WAL, 'SELECT 1'),
      await setUp(WAL, 'SELECT id FROM jobs'),
    ]
    db.exec(`DROP TABLE block_records; ATTACH '${path}' AS fleet`)
    const [store, counts] = [sqliteStore(db, { prefix }), [] as number[]]
    for (const { id } of jobs.iterate()) {
      await (prefix === '' ? store : other).append('ca', id, RECORD)
      counts.push((await store.read('ca', 0)).length)
    }
    expect(counts).toEqual([2, 3])
  })

  it.each([
    [WAL, 'SELECT id FROM jobs', 0],
    ['PRAGMA journal_mode = DELETE', 'SELECT id FROM jobs', 0],
    [`PRAGMA locking_mode = EXCLUSIVE; ${WAL}`, 'SELECT id FROM jobs', 0],
    [WAL, 'UPDATE jobs SET taken = 1 RETURNING id', 1],
  ])('reads its own writes with "%s" and "%s", and gives %i warnings', async (pragmas, sql, count) => {
    const [{ store, jobs }, warnings] = [await setUp(pragmas, sql), collectWarnings('LEASTWISE_STORE_NOT_DURABLE')]
    const counts: number[] = []
    for (const { id } of jobs.iterate()) {
      await store.append('ca', id, RECORD)
      counts.push((await store.read('ca', 0)).length)
    }
    expect([counts, warnings().length]).toEqual([[2, 3], count])
  })
})
