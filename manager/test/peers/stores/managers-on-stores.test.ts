import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { POSTGRES_SCHEMA, postgresLog } from 'leastwise/postgres'
import {
  type MongoHandle,
  mongoStore,
  mysqlStore,
  postgresStore,
  type ReadyStore,
  type RedisHandle,
  redisStore,
  type SqlStoreOptions,
  sqliteStore,
  storeTables,
} from 'leastwise/stores'
import { createPool } from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { startMariadb } from '../../../../test/peers/support/mariadb.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { useProject } from '../../../../test/peers/support/store-project.ts'
import { startServer } from '../../../../test/peers/support/store-servers.ts'
import { expectWarning } from '../../../../test/peers/support/store-warnings.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { collectWarnings } from '../../../../test/support/warnings.ts'

/** Two managers start together, write at once, and trim. Another prefix has none of their records. */
async function expectServesManagers(open: (options?: SqlStoreOptions) => ReadyStore): Promise<void> {
  const options = { unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }
  const both = await Promise.all([0, 1].map(async () => await openManager({ ...options, store: open() })))
  await Promise.all([0, 1, 2, 3].map(async (at) => await both[at % 2]!.secrets.create({ name: `s${at}`, value: 'a' })))
  await both[0]!.secrets.remove('s1')
  await Promise.all(both.map(async (manager) => await manager.close()))
  await using again = await openManager({ ...options, store: open(), clusterId: both[1]!.clusterId })
  expect(
    again.secrets
      .list()
      .map(({ name }) => name)
      .toSorted(),
  ).toEqual(['s0', 's2', 's3'])
  expect(await open({ prefix: 'other_' }).read('manager', 0)).toEqual([])
}

describePeer('postgresStore', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => await postgres.close())
  function connect(connectionString: string): pg.Pool {
    const pool = new pg.Pool({ connectionString }).on('error', () => undefined)
    onTestFinished(async () => await pool.end())
    return pool
  }

  it('serves two managers, also if each transaction is SERIALIZABLE', async () => {
    const { url, name, admin } = await postgres.createDatabase()
    await admin(`ALTER DATABASE ${name} SET default_transaction_isolation = serializable`)
    await expectServesManagers((options) => postgresStore(connect(url), options))
  })

  it('warns of fsync and of an unlogged table, as postgresLog does', async () => {
    const { url, query } = await postgres.createDatabase()
    const [pool, options] = [connect(url), { unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }]
    await expectWarning(postgresStore(pool), /^postgresStore: .*set fsync to on$/m)
    await (await openManager({ ...options, log: postgresLog({ pool }) })).close()
    await query('ALTER TABLE block_records SET UNLOGGED; ALTER TABLE leastwise_keys SET UNLOGGED')
    closedAtEnd(await openManager({ ...options, log: postgresLog({ pool }) }))
    await expectWarning(postgresStore(pool), /postgresLog: .*fsync.*UNLOGGED[^]*postgresStore: .*UNLOGGED/)
  })

  it('creates no cluster in an unlogged table', async () => {
    const { url, query } = await postgres.createDatabase()
    const [pool, options] = [connect(url), { unlockKey: createUnlockKey(), listen: '127.0.0.1:0' }]
    collectWarnings()
    await query([POSTGRES_SCHEMA, ...storeTables('postgres')].join(';'))
    await query('ALTER TABLE block_records SET UNLOGGED; ALTER TABLE leastwise_keys SET UNLOGGED')
    await expect(openManager({ ...options, log: postgresLog({ pool }) })).rejects.toThrow('SET LOGGED')
    await expect(openManager({ ...options, store: postgresStore(pool) })).rejects.toThrow('SET LOGGED')
    expect(await query('SELECT FROM block_records UNION ALL SELECT FROM leastwise_keys')).toEqual([])
  })
})

describePeer('sqliteStore', null, () => {
  it('serves two managers', async () => {
    const path = join(tempDir(), 'state.db')
    await expectServesManagers((options) => sqliteStore(path, options))
  })
})

describePeer('mysqlStore', needs('mariadbd'), () => {
  it('serves two managers', async () => {
    const mariadb = await startMariadb()
    onTestFinished(mariadb.close)
    const pool = createPool(await mariadb.createDatabase())
    onTestFinished(async () => await pool.end())
    await expectServesManagers((options) => mysqlStore(pool, options))
  })
})

interface MongoClient {
  readonly db: (name: string, options: object) => MongoHandle
  readonly close: () => Promise<void>
}

describePeer('mongoStore', needs('mongod'), () => {
  const { load } = useProject(['mongodb@8.0.0'])

  it('serves two managers, also with the option promoteBuffers', async () => {
    const server = await startServer('mongod')
    onTestFinished(server.close)
    const client = new (load('mongodb') as { MongoClient: new (url: string) => MongoClient }).MongoClient(server.url)
    onTestFinished(async () => await client.close())
    const db = client.db('test', { promoteBuffers: true })
    await expectServesManagers((options) => mongoStore(db, options))
  })
})

type Ioredis = RedisHandle & { readonly keys: (pattern: string) => Promise<string[]>; readonly disconnect: () => void }

describePeer('redisStore', needs('redis-server'), () => {
  const { load } = useProject(['ioredis@6.2.0'])

  it('serves two managers through ioredis, below its keyPrefix', async () => {
    const server = await startServer('redis-server')
    onTestFinished(server.close)
    const client = new (load('ioredis') as new (url: string, options: object) => Ioredis)(server.url, {
      keyPrefix: 'shop:',
    })
    onTestFinished(() => client.disconnect())
    await expectServesManagers((options) => redisStore(client, options))
    expect(await client.keys('*manager')).toEqual(['shop:block_records:manager'])
  })
})
