import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { checkStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import {
  etcdStore,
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
import { generateUnlockKey } from 'leastwise/tokens/node'
import { createPool, type PoolOptions } from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { closedAtEnd, newCsr, newGrant } from '../../blocks/machine/support.ts'
import { storeContract } from '../../ports/store.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { type EtcdCluster, LACK_FOR_ETCD, startEtcd } from '../support/etcd-cluster.ts'
import { startMariadb, type TestMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestPostgres } from '../support/postgres.ts'
import { useProject } from '../support/store-project.ts'
import { startServer, type TestServer } from '../support/store-servers.ts'

const SAMPLE = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../vectors/stores/ready-stores.json'), 'utf8'),
) as {
  readonly etcd: Readonly<Record<string, string>>
  readonly mongo: readonly { readonly record: string }[]
  readonly redis: { readonly key: string; readonly members: readonly string[] }
}

/** Two servers start together, write at once, and trim. Another prefix has none of their records. */
async function expectServesServers(open: (options?: SqlStoreOptions) => ReadyStore): Promise<void> {
  const unlockKey = generateUnlockKey()
  async function openServer() {
    const ca = closedAtEnd(await openCa({ store: open(), unlockKey }))
    return { ca, secrets: closedAtEnd(await openSecrets({ store: open(), unlockKey, ca })) }
  }
  const both = await Promise.all([openServer(), openServer()])
  await Promise.all([0, 1, 2, 3].map(async (at) => await both[at % 2]!.secrets.put(`s${at}`, 'a')))
  await both[0].secrets.remove('s1')
  const again = await openServer()
  expect(both.map(({ ca }) => ca.clusterId)).toEqual([again.ca.clusterId, again.ca.clusterId])
  expect((await again.secrets.list()).map(({ name }) => name).toSorted()).toEqual(['s0', 's2', 's3'])
  expect(await open().read('ca', 0)).not.toEqual([])
  expect(await open({ prefix: 'other_' }).read('ca', 0)).toEqual([])
}

/** The store has the records `one` and `two` under the name `kept`, and a trimmed one before them. */
async function expectContinues(store: ReadyStore): Promise<void> {
  const appended: boolean[] = []
  for (const index of [0, 1, 2, 4, 3]) appended.push(await store.append('kept', index, Buffer.from('new')))
  expect(appended).toEqual([false, false, false, false, true])
  const records = await store.read('kept', 0)
  expect(records.map(({ index, record }) => `${index} ${Buffer.from(record).toString()}`)).toEqual([
    '1 one',
    '2 two',
    '3 new',
  ])
}

describePeer('postgresStore', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => await postgres.close())
  function connect(connectionString: string, options?: SqlStoreOptions): ReadyStore {
    const pool = new pg.Pool({ connectionString }).on('error', () => undefined)
    onTestFinished(async () => await pool.end())
    return postgresStore(pool, options)
  }

  for (const way of ['url', 'pooledUrl'] as const)
    storeContract(way === 'url' ? 'PostgreSQL' : 'PostgreSQL through PgBouncer', async () => {
      const database = await postgres.createDatabase()
      return () => connect(database[way])
    })

  it('serves two servers, also if each transaction is SERIALIZABLE', async () => {
    const { url, name, admin } = await postgres.createDatabase()
    await admin(`ALTER DATABASE ${name} SET default_transaction_isolation = serializable`)
    await checkStore(() => connect(url))
    await expectServesServers((options) => connect(url, options))
  })

  it("passes checkStore with the host's own type parsers", async () => {
    const { url } = await postgres.createDatabase()
    const pool = new pg.Pool({ connectionString: url, types: { getTypeParser: () => String } })
    pool.on('error', () => undefined)
    onTestFinished(async () => await pool.end())
    await expect(checkStore(postgresStore(pool))).resolves.toBeUndefined()
  })

  it('continues the tables that the manual of 0.6.0 has created', async () => {
    const { url, query } = await postgres.createDatabase()
    await query(`CREATE TABLE block_names (name text PRIMARY KEY, next bigint NOT NULL);
      CREATE TABLE block_records (name text, index bigint, record bytea NOT NULL, PRIMARY KEY (name, index));
      INSERT INTO block_names VALUES ('kept', 3); INSERT INTO block_records VALUES ('kept', 1, 'one'), ('kept', 2, 'two')`)
    await expectContinues(connect(url))
  })

  it('uses the tables of a migration in a schema, with a role that may not create tables', async () => {
    const [{ url, admin }, prefix] = [await postgres.createDatabase(), 'shop.']
    await admin(`CREATE SCHEMA shop; ${storeTables('postgres', { prefix }).join('; ')};
      GRANT USAGE ON SCHEMA shop TO app; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA shop TO app`)
    await checkStore(connect(url, { prefix }))
    await expect(connect(url, { prefix: 'shop.other_' }).read('a', 0)).rejects.toThrow('permission denied for schema')
  })

  it('gives an index to one append, also if a slow append overlaps a trim', async () => {
    const { url, query } = await postgres.createDatabase()
    const store = connect(url)
    await store.read('a', 0)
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
    await store.trim('a', 2)
    expect([await slow, fast].filter(Boolean)).toHaveLength(1)
  })

  it('fails while the database is down, and notices a restore until the CA is opened again', async () => {
    const { url, query, dump, restore } = await postgres.createDatabase()
    const store = connect(url)
    const options = { store, unlockKey: generateUnlockKey() }
    const ca = closedAtEnd(await openCa(options))
    const grant = newGrant()
    await ca.sign(await newCsr(), grant)
    const backup = await dump('--clean')
    await query('ALTER TABLE block_records RENAME TO away')
    await expect(ca.evictions()).rejects.toThrowCode('STORE_FAILED')
    await query('ALTER TABLE away RENAME TO block_records')
    await ca.evict(grant.nodeId)

    await restore(backup)
    await expect(ca.evictions()).rejects.toThrowCode('STORE_ROLLED_BACK')
    expect(await closedAtEnd(await openCa(options)).evict(grant.nodeId)).toEqual({ revoked: 1 })
    await expect(ca.evictions()).rejects.toThrowCode('STORE_ROLLED_BACK')
  })
})

interface SqliteDatabase {
  readonly exec: (sql: string) => void
  readonly prepare: (sql: string) => { readonly get: () => object }
}

describePeer('sqliteStore', null, () => {
  const openDatabase = (path: string, options: object = {}): SqliteDatabase =>
    new (
      process.getBuiltinModule('node:sqlite') as { DatabaseSync: new (path: string, options: object) => SqliteDatabase }
    ).DatabaseSync(path, options)

  storeContract('SQLite', async () => {
    const path = join(tempDir(), 'blocks.db')
    return await Promise.resolve(() => sqliteStore(path))
  })

  it('serves two servers from a file that only its owner can read', async () => {
    const path = join(tempDir(), 'state.db')
    await expectServesServers((options) => sqliteStore(path, options))
    expect(statSync(path).mode & 0o777).toBe(0o600)
  })

  it("passes checkStore with the host's own form of rows", async () => {
    const db = openDatabase(':memory:', { returnArrays: true, readBigInts: true })
    await expect(checkStore(sqliteStore(db))).resolves.toBeUndefined()
  })

  it('names a missing directory', async () => {
    await expect(sqliteStore(join(tempDir(), 'data/state.db')).read('a', 0)).rejects.toThrow('directory of the SQLite')
  })

  it('continues the table that the manual of 0.6.0 has created', async () => {
    const db = openDatabase(':memory:')
    db.exec(`CREATE TABLE block_records (name TEXT, at INTEGER, record BLOB NOT NULL, PRIMARY KEY (name, at));
      INSERT INTO block_records VALUES ('kept', 1, X'6f6e65'), ('kept', 2, X'74776f')`)
    await expectContinues(sqliteStore(db))
  })

  it("waits for a lock without blocking, overwrites trimmed records, and restores the host's settings", async () => {
    const path = join(tempDir(), 'shop.db')
    const [db, other] = [openDatabase(path), openDatabase(path)]
    db.exec('PRAGMA busy_timeout = 600000; PRAGMA synchronous = OFF; PRAGMA secure_delete = FAST')
    const store = sqliteStore(db)
    await store.append('a', 0, Buffer.from('heron'.repeat(5000)))
    other.exec('BEGIN EXCLUSIVE')
    setTimeout(() => other.exec('ROLLBACK'), 100)
    expect(await store.append('a', 1, Buffer.from('egret'))).toBe(true)
    await store.trim('a', 1)
    expect(readFileSync(path).includes('heron')).toBe(false)
    const settings = ['busy_timeout', 'synchronous', 'secure_delete'].map((name) => db.prepare(`PRAGMA ${name}`).get())
    expect(settings.flatMap((row): unknown[] => Object.values(row))).toEqual([600_000, 0, 2])
  })

  it("fails with the cause if the host waits for the store inside the host's transaction", async () => {
    const db = openDatabase(':memory:')
    db.exec('BEGIN')
    await expect(sqliteStore(db).read('a', 0)).rejects.toThrow('locked by a transaction on the same connection')
  })
})

describePeer('mysqlStore', needs('mariadbd'), () => {
  let mariadb: TestMariadb
  beforeAll(async () => {
    mariadb = await startMariadb()
  })
  afterAll(async () => await mariadb.close())
  function connect(uri: string, options: PoolOptions = {}) {
    const pool = createPool({ uri, ...options })
    onTestFinished(async () => await pool.end())
    return pool
  }

  storeContract('MariaDB', async () => {
    const url = await mariadb.createDatabase()
    return () => mysqlStore(connect(url))
  })

  it("passes checkStore with the host's own typeCast", async () => {
    const url = await mariadb.createDatabase()
    for (const typeCast of [false, () => 'changed'])
      await expect(checkStore(mysqlStore(connect(url, { typeCast })))).resolves.toBeUndefined()
  })

  it('refuses each call while autocommit is off', async () => {
    const pool = connect(await mariadb.createDatabase(), { connectionLimit: 1 })
    const store = mysqlStore(pool)
    await pool.query('SET autocommit = 0')
    await expect(store.append('a', 0, Buffer.from('lost'))).rejects.toThrow('autocommit is off')
    await expect(store.read('a', 0)).rejects.toThrow('autocommit is off')
    await pool.query('SET autocommit = 1')
    expect(await store.append('a', 0, Buffer.from('kept'))).toBe(true)
  })

  it('serves two servers, and continues the table that the manual of 0.6.0 has created', async () => {
    const pool = connect(await mariadb.createDatabase())
    await pool.query(`CREATE TABLE block_records (
      name VARBINARY(100), at BIGINT, record LONGBLOB NOT NULL, PRIMARY KEY (name, at)) ENGINE = InnoDB`)
    await pool.query("INSERT INTO block_records VALUES ('kept', -1, ''), ('kept', 1, 'one'), ('kept', 2, 'two')")
    await expectContinues(mysqlStore(pool))
    await expectServesServers((options) => mysqlStore(pool, options))
  })
})

type Call = (...given: readonly unknown[]) => Promise<unknown>
interface MongoDb {
  readonly collection: (name: string) => Record<'countDocuments' | 'insertMany' | 'replaceOne', Call>
}
interface MongoClient {
  readonly db: (name: string, options?: object) => MongoDb & MongoHandle
  readonly close: () => Promise<void>
}

describePeer('mongoStore', needs('mongod'), () => {
  const { load } = useProject(['mongodb@8.0.0'])
  let server: TestServer
  let client: MongoClient
  let count = 0
  beforeAll(async () => {
    server = await startServer('mongod')
    client = new (load('mongodb') as { MongoClient: new (url: string) => MongoClient }).MongoClient(server.url)
  })
  afterAll(async () => {
    await client.close()
    await server.close()
  })
  const createDatabase = (options?: object) => client.db(`test${(count += 1)}`, options)

  storeContract('MongoDB', async () => {
    const db = createDatabase()
    return await Promise.resolve(() => mongoStore(db))
  })

  it('serves two servers, also with the option promoteBuffers', async () => {
    const db = createDatabase({ promoteBuffers: true })
    await expectServesServers((options) => mongoStore(db, options))
  })

  it.each([{ promoteValues: false }, { raw: true }])(
    "passes checkStore with the host's own option %j",
    async (form) => {
      await expect(checkStore(mongoStore(createDatabase(form)))).resolves.toBeUndefined()
    },
  )

  it('continues the stored sample, also if a dump has added a copy that is newer than the head', async () => {
    const db = createDatabase()
    const documents = [...SAMPLE.mongo, { _id: 'kept/0000000000000002', index: 2, record: 'bG9zdA==' }]
    await db
      .collection('block_records')
      .insertMany(documents.map((each) => ({ ...each, record: Buffer.from(each.record, 'base64') })))
    await expectContinues(mongoStore(db))
  })

  it('refuses a slow append whose index was written and trimmed meanwhile, and keeps no trimmed record', async () => {
    const db = createDatabase()
    const [store, documents] = [mongoStore(db), db.collection('block_records')]
    const replaceOne = documents.replaceOne.bind(documents)
    documents.replaceOne = async (...given) => {
      for (const index of [1, 2]) await store.append('a', index, Buffer.from('fast'))
      await store.trim('a', 2)
      return await replaceOne(...given)
    }
    await store.append('a', 0, Buffer.from('first'))
    expect(await mongoStore({ collection: () => documents }).append('a', 1, Buffer.from('slow'))).toBe(false)
    expect([(await store.read('a', 0)).map(({ index }) => index), await documents.countDocuments()]).toEqual([[2], 1])
  })
})

type Ioredis = RedisHandle & { readonly call: Call; readonly disconnect: () => void }
type NodeRedis = RedisHandle & { readonly connect: Call; readonly destroy: () => void }

describePeer('redisStore', needs('redis-server'), () => {
  const { load } = useProject(['redis@6.4.0', 'ioredis@6.2.0'])
  let server: TestServer
  let count = 0
  beforeAll(async () => {
    server = await startServer('redis-server')
  })
  afterAll(async () => await server.close())
  const createDatabase = (): string => `${server.url}/${(count += 1)}`
  function openIoredis(url: string, options: object = {}): Ioredis {
    const client = new (load('ioredis') as new (url: string, options: object) => Ioredis)(url, options)
    onTestFinished(() => client.disconnect())
    return client
  }
  async function openRedis(url: string, options: object = {}): Promise<NodeRedis> {
    const client = (load('redis') as { createClient: (options: object) => NodeRedis }).createClient({ url, ...options })
    await client.connect()
    onTestFinished(() => client.destroy())
    return client
  }

  storeContract('Redis', async () => {
    const client = await openRedis(createDatabase())
    return () => redisStore(client)
  })

  it('serves two servers through ioredis, below its keyPrefix', async () => {
    const url = createDatabase()
    const client = openIoredis(url, { keyPrefix: 'shop:' })
    await checkStore(redisStore(client))
    await expectServesServers((options) => redisStore(client, options))
    expect(await openIoredis(url).call('keys', '*:ca')).toEqual(['shop:block_records:ca'])
  })

  it("keeps its keys below the host's own keyPrefix of redis", async () => {
    const url = createDatabase()
    const [shop, blog] = [await openRedis(url, { keyPrefix: 'shop:' }), await openRedis(url, { keyPrefix: 'blog:' })]
    await redisStore(shop).append('a', 0, Buffer.from('one'))
    expect(await redisStore(blog).read('a', 0)).toEqual([])
    expect(await openIoredis(url).call('keys', '*')).toEqual(['shop:block_records:a'])
  })

  it('continues the stored sample, also if each command arrives twice', async () => {
    const client = openIoredis(createDatabase())
    for (const member of SAMPLE.redis.members) await client.call('zadd', SAMPLE.redis.key, member.split(' ')[0], member)
    const sendCommand = async (words: readonly string[]) =>
      await client.call(...words).then(async () => await client.call(...words))
    await expectContinues(redisStore({ sendCommand }))
  })

  it.each([
    ['appendonly', 'no', 'yes'],
    ['maxmemory-policy', 'allkeys-lru', 'noeviction'],
  ])('warns once if the server has %s %s', async (setting, unsafe, safe) => {
    const client = await openRedis(createDatabase())
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const countWarnings = async (value: string): Promise<number> => {
      await client.sendCommand(['config', 'set', setting, value] as never)
      const store = redisStore(client)
      // The store asks for the settings after its first read, and Redis responds in order.
      for (const name of ['a', 'b', 'c']) await store.read(name, 0)
      return warn.mock.calls.length
    }
    expect([await countWarnings(unsafe), await countWarnings(safe)]).toEqual([1, 1])
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('appendonly'), { code: 'LEASTWISE_STORE_NOT_DURABLE' })
  })
})

describePeer('etcdStore', LACK_FOR_ETCD, () => {
  let etcd: EtcdCluster
  beforeAll(async () => {
    etcd = await startEtcd()
  })
  afterAll(async () => await etcd[Symbol.asyncDispose]())

  let prefixes = 0
  const setUp = async () => {
    const prefix = `/${(prefixes += 1)}/`
    return () => etcdStore(etcd.connect(), { prefix })
  }
  storeContract('etcdStore', setUp, 2 ** 20)

  it('serves several servers', async () => await expectServesServers((options) => etcdStore(etcd.connect(), options)))

  it('continues the stored sample', async () => {
    for (const [key, value] of Object.entries(SAMPLE.etcd)) etcd.etcdctl('put', key, value)
    await expectContinues(etcdStore(etcd.connect()))
  })
})
