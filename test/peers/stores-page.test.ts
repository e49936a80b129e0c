import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { openCa, type Store } from '@leastwise/identity/node'
import { createPool } from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { closedAtEnd, newCsr, newGrant } from '../identity/blocks/support.ts'
import { storeContract } from '../ports/store.ts'
import { tempDir } from '../support/temp-dir.ts'
import { until } from '../support/until.ts'
import { EXAMPLE_FILES } from '../support/whole-orchestrator.ts'
import { startMariadb, type TestMariadb } from './support/mariadb.ts'
import { describePeer, needs } from './support/needs.ts'
import { blockOf, load } from './support/page-stores.ts'
import { startPostgres, type TestPostgres } from './support/postgres.ts'

describePeer('the PostgreSQL store of docs/blocks/stores.md', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  let postgresStore: (pool: pg.Pool) => Promise<Store>
  beforeAll(async () => {
    postgres = await startPostgres()
    postgresStore = await load('postgresStore')
  })
  afterAll(async () => await postgres.close())
  async function connect(connectionString: string): Promise<Store> {
    const pool = new pg.Pool({ connectionString }).on('error', () => undefined)
    onTestFinished(async () => await pool.end())
    return await postgresStore(pool)
  }

  for (const way of ['url', 'pooledUrl'] as const)
    storeContract(way === 'url' ? 'PostgreSQL' : 'PostgreSQL through PgBouncer', async () => {
      const database = await postgres.createDatabase()
      return async () => await connect(database[way])
    })

  it('is the store of examples/whole-orchestrator', () => {
    expect(EXAMPLE_FILES.get('postgres-store.ts')).toBe(`${blockOf('postgresStore').text}\n`)
  })

  it('gives an index to one append, also if a slow append overlaps a trim', async () => {
    const { url, query } = await postgres.createDatabase()
    const store = await connect(url)
    await query(`CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NEW; END';
      CREATE TRIGGER delay BEFORE INSERT ON block_records FOR EACH ROW WHEN (length(NEW.record) = 2)
      EXECUTE FUNCTION delay()`)
    await store.append('a', 0, new Uint8Array(1))
    const slow = store.append('a', 1, new Uint8Array(2))
    const sleeping = "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    await until(
      'the slow append',
      async () => await Promise.race([slow, query(sleeping).then((rows) => rows.length > 0)]),
    )
    const fast = await store.append('a', 1, new Uint8Array(1))
    await store.append('a', 2, new Uint8Array(1))
    await store.trim?.('a', 2)
    expect([await slow, fast].filter(Boolean)).toHaveLength(1)
  })

  it('fails while the database is down, and notices a restore until the CA is opened again', async () => {
    const { url, query, dump, restore } = await postgres.createDatabase()
    const store = await connect(url)
    const ca = closedAtEnd(await openCa({ store }))
    const grant = newGrant()
    await ca.sign(await newCsr(), grant)
    const backup = await dump('--clean')
    await query('ALTER TABLE block_records RENAME TO away')
    await expect(ca.evictions()).rejects.toThrowCode('STORE_FAILED')
    await query('ALTER TABLE away RENAME TO block_records')
    await ca.evict(grant.nodeId)

    await restore(backup)
    await expect(ca.evictions()).rejects.toThrowCode('STORE_ROLLED_BACK')
    expect(await closedAtEnd(await openCa({ store })).evict(grant.nodeId)).toEqual({ revoked: 1 })
    await expect(ca.evictions()).rejects.toThrowCode('STORE_ROLLED_BACK')
  })
})

describePeer('the SQLite store of docs/blocks/stores.md', isBuiltin('node:sqlite') ? null : 'no node:sqlite', () => {
  storeContract('SQLite', async () => {
    const [sqliteStore, directory] = [await load<(path: string) => Store>('sqliteStore'), tempDir()]
    return () => sqliteStore(join(directory, 'blocks.db'))
  })
})

describePeer('the MariaDB store of docs/blocks/stores.md', needs('mariadbd'), () => {
  let mariadb: TestMariadb
  beforeAll(async () => {
    mariadb = await startMariadb()
  })
  afterAll(async () => await mariadb.close())

  storeContract('MariaDB', async () => {
    const [mariadbStore, url] = [
      await load<(pool: unknown) => Promise<Store>>('mariadbStore'),
      await mariadb.createDatabase(),
    ]
    return async () => {
      const pool = createPool(url)
      onTestFinished(async () => await pool.end())
      return await mariadbStore(pool)
    }
  })
})
