// The ready-made stores on servers that crash, and whose hosts have chosen other settings.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { generateUnlockKey, openCa } from 'leastwise/identity/node'
import {
  type MongoHandle,
  mongoStore,
  mysqlStore,
  postgresStore,
  type ReadyStore,
  type RedisHandle,
  redisStore,
  sqliteStore,
  storeTables,
} from 'leastwise/stores'
import { createConnection, createPool } from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { closedAtEnd, newCsr, newGrant } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { freePort } from '../support/free-port.ts'
import { startMariadb, type TestMariadb } from '../support/mariadb.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestPostgres } from '../support/postgres.ts'
import { useProject } from '../support/store-project.ts'
import { startServer, type TestServer } from '../support/store-servers.ts'
import { expectWarning } from '../support/store-warnings.ts'

const RECORD = Buffer.from('heron')
const KEEPS_EVICTION = 'keeps an eviction if the server is killed right after it'

type Open = () => ReadyStore | Promise<ReadyStore>

const unlockKey = generateUnlockKey()

async function expectEvictionSurvives(open: Open, crash: () => Promise<void>): Promise<void> {
  const [csr, grant, ca] = [await newCsr(), newGrant(), await openCa({ store: await open(), unlockKey })]
  await ca.sign(csr, grant)
  await ca.evict(grant.nodeId)
  await Promise.all([crash(), ca.close()])
  await using again = await openCa({ store: await open(), unlockKey, clusterId: ca.clusterId })
  await expect(again.sign(csr, grant)).rejects.toThrowCode('NODE_EVICTED')
}

/** Expects that a new store has the one record, and writes a further one without a warning. */
async function expectCured(store: ReadyStore): Promise<void> {
  const warnings = collectWarnings()
  vi.mocked(process.emitWarning).mockClear()
  expect(await store.read('a', 0)).toHaveLength(1)
  expect([await store.append('a', 1, RECORD), warnings()]).toEqual([true, []])
}

/**
 * The first append waits for the host's lock. After its caller has given up, a further append takes no connection. It
 * fails after 40 seconds, or succeeds when the lock ends. Either of the two may then come first, so they have
 * different names. The store must have one record of `a` and one of `b`.
 */
async function expectNoPileUp(store: ReadyStore, countWaiting: () => Promise<number>, unlock: () => Promise<unknown>) {
  const waiting = store.append('a', 1, RECORD)
  await until('the wait for the lock', async () => (await countWaiting()) === 1)
  let now = performance.now()
  const later = vi.spyOn(performance, 'now').mockImplementation(() => (now += 10_000))
  onTestFinished(() => later.mockRestore())
  await expect(store.append('a', 1, RECORD)).rejects.toThrow('holds a lock')
  later.mockReturnValue(now)
  const patient = store.append('b', 1, RECORD)
  expect(await Promise.race([patient, new Promise((resolve) => setTimeout(resolve, 2500, 'waits'))])).toBe('waits')
  expect(await countWaiting()).toBe(1)
  await unlock()
  expect([await waiting, await patient]).toEqual([true, true])
}

describePeer('postgresStore with synchronous_commit off', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres('-c', 'synchronous_commit=off', '-c', 'wal_writer_delay=10s')
  })
  afterAll(async () => await postgres.close())
  function connect(connectionString: string, options: pg.PoolConfig = {}): pg.Pool {
    const pool = new pg.Pool({ connectionString, ...options }).on('error', () => undefined)
    onTestFinished(async () => await pool.end())
    return pool
  }

  it("leaves the host's settings as they are, also behind PgBouncer", async () => {
    const { url, pooledUrl } = await postgres.createDatabase()
    for (const [index, pool] of [connect(url, { max: 1 }), connect(pooledUrl, { max: 1 })].entries()) {
      expect(await postgresStore(pool).append('a', index, RECORD)).toBe(true)
      await postgresStore(pool).trim('a', index)
      const { rows } = await pool.query(
        "SELECT current_setting('synchronous_commit') a, current_setting('lock_timeout') b",
      )
      expect(rows).toEqual([{ a: 'off', b: '0' }])
    }
  })

  it(KEEPS_EVICTION, async () => {
    const { url } = await postgres.createDatabase()
    await expectEvictionSurvives(() => postgresStore(connect(url)), postgres.crash)
  })

  it('keeps a trim if the server is killed right after it', async () => {
    const { url } = await postgres.createDatabase()
    const store = postgresStore(connect(url))
    for (const index of [0, 1]) await store.append('a', index, RECORD)
    await store.trim('a', 1)
    await postgres.crash()
    expect(await postgresStore(connect(url)).read('a', 0)).toHaveLength(1)
  })

  it.each([
    ['passes errors on', async (error: Error) => await Promise.reject(error)],
    ['replaces errors', async () => await Promise.reject(new Error('query failed'))],
    ['swallows errors', () => []],
  ])('writes with a warning if the role may not call set_config, and the host %s', async (_how, onError) => {
    const [{ url, admin, query }, warnings] = [await postgres.createDatabase(), collectWarnings()]
    await admin('REVOKE EXECUTE ON FUNCTION set_config FROM PUBLIC')
    await query(storeTables('postgres').join(';'))
    const pool = connect(url)
    const store = postgresStore({ query: async (sql, values) => await pool.query(sql, values).catch(onError) })
    for (const index of [0, 1]) expect(await store.append('a', index, RECORD)).toBe(true)
    expect(warnings().filter((text) => text.includes('synchronous_commit'))).toHaveLength(1)
  })

  it.each(['off', 'local'])('warns, and waits for no standby, with synchronous_commit %s', async (value) => {
    const { url } = await postgres.createDatabase()
    await postgres.configure({ 'postgresql.auto.conf': "synchronous_standby_names = 'down'" })
    onTestFinished(async () => await postgres.configure({ 'postgresql.auto.conf': '' }))
    const store = postgresStore(connect(url, { options: `-c synchronous_commit=${value}` }))
    await expectWarning(store, 'synchronous standby')
    expect(await store.append('a', 0, RECORD)).toBe(true)
  })

  it('takes each reserved word as its schema, and pg_temp', async () => {
    const { url, query } = await postgres.createDatabase()
    const pool = connect(url, { max: 1 })
    collectWarnings()
    const words = await query("SELECT word, catcode IN ('R', 'T') AS reserved FROM pg_get_keywords()")
    for (const { word, reserved } of [...words, { word: 'pg_temp', reserved: false }]) {
      const prefix = `${String(word)}.`
      expect(storeTables('postgres', { prefix })[0]?.includes('"'), prefix).toBe(reserved)
      if (reserved === true || word === 'pg_temp')
        expect(await postgresStore(pool, { prefix }).append('a', 0, RECORD), prefix).toBe(true)
    }
  })

  it('warns of the prefix pg_temp, whose records another connection lacks', async () => {
    const { url } = await postgres.createDatabase()
    const warnings = collectWarnings()
    const open = () => postgresStore(connect(url, { max: 1 }), { prefix: 'pg_temp.' })
    expect(await open().append('a', 0, RECORD)).toBe(true)
    expect(warnings().join()).toContain('"pg_temp." names temporary tables')
    expect(await open().read('a', 0)).toEqual([])
  })

  it('advises values of fsync and synchronous_commit that end the warning, and keep the records', async () => {
    const server = await startPostgres('-c', 'synchronous_standby_names=*', '-c', 'synchronous_commit=local')
    onTestFinished(server.close)
    const { url } = await server.createDatabase()
    const standby = url.replace(`:${server.port}/`, `:${await server.startStandby()}/`)
    const store = postgresStore(connect(url))
    const advice = await expectWarning(store, /fsync.*synchronous_commit/)
    await store.append('a', 0, RECORD)
    const settings = [...advice.matchAll(/(fsync|synchronous_commit) (?:to )?(\w+)/g)]
    server.addFlags(settings.map(([, name, value]) => `--${name}=${value}`))
    await server.crash()
    await expectCured(postgresStore(connect(url, { max: 1 })))
    const copy = connect(standby)
    await until('both records on the standby', async () => (await copy.query('TABLE block_records')).rowCount === 2)
  })

  it('warns of fsync and of an unlogged table, and begins no state in that table', async () => {
    const { url, query } = await postgres.createDatabase()
    const pool = connect(url)
    await expectWarning(postgresStore(pool), /^postgresStore: .*set fsync to on$/m)
    await postgresStore(pool).append('a', 0, RECORD)
    await query('ALTER TABLE block_records SET UNLOGGED')
    await expectWarning(postgresStore(pool), /postgresStore: .*UNLOGGED/)
    await expect(postgresStore(pool).append('b', 0, RECORD)).rejects.toThrow('SET LOGGED')
    await query('ALTER TABLE block_records SET LOGGED; ALTER TABLE block_names SET LOGGED')
    expect(await query("SELECT FROM pg_class WHERE relname LIKE 'block%' AND relpersistence = 'u'")).toEqual([])
    expect(await postgresStore(pool).read('a', 0)).toHaveLength(1)
  })

  it('names the schema of the first cluster if it begins empty in another one', async () => {
    const [{ url, query }, warnings] = [await postgres.createDatabase(), collectWarnings('SECOND_CLUSTER')]
    await postgresStore(connect(url)).append('a', 0, RECORD)
    await query('CREATE SCHEMA shop')
    const withPath = (path: string) => postgresStore(connect(url, { options: `-c search_path=${path}` }))
    expect([(await withPath('shop,public').read('a', 0)).length, warnings()]).toEqual([1, []])
    await withPath('shop').read('a', 0)
    await withPath('shop,public').append('a', 0, RECORD)
    await postgresStore(connect(url), { prefix: 'fleet.' }).read('a', 0)
    await until('the warnings', () => warnings().length === 3)
    expect(warnings().filter((text) => text.includes('the schema public'))).toHaveLength(3)
  })

  it('creates the schema of its prefix, also from several processes, and needs no such right for its own schema', async () => {
    const { url, admin, name } = await postgres.createDatabase()
    const open = async (prefix: string) => await postgresStore(connect(url), { prefix }).append('a', 0, RECORD)
    expect((await Promise.all(['fleet.', 'fleet.', 'fleet.'].map(open))).filter(Boolean)).toHaveLength(1)
    await admin(`CREATE SCHEMA given AUTHORIZATION app; ALTER DATABASE ${name} OWNER TO postgres`)
    expect(await open('given.')).toBe(true)
  })

  it('does not take row-level security for a rollback', async () => {
    const { url, query } = await postgres.createDatabase()
    const [pool, grant] = [connect(url), newGrant()]
    const ca = closedAtEnd(await openCa({ store: postgresStore(pool), unlockKey }))
    await query('ALTER TABLE block_records ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY')
    await expect(ca.evict(grant.nodeId)).rejects.toThrow('row-level security hides')
    await expectWarning(postgresStore(pool), 'row-level security hides')
    await query('CREATE POLICY every ON block_records USING (true)')
    expect(await ca.evict(grant.nodeId)).toEqual({ revoked: 0 })
  })

  it.each(['LOCK block_records IN SHARE MODE', 'SELECT FROM block_names FOR UPDATE'])(
    "does not fill the host's pool during %s",
    async (lock) => {
      const { url, query } = await postgres.createDatabase()
      const [store, host] = [postgresStore(connect(url)), connect(url, { max: 1 })]
      for (const name of ['a', 'b']) await store.append(name, 0, RECORD)
      await host.query(`BEGIN; ${lock}`)
      const countWaiting = async () => (await query('SELECT FROM pg_locks WHERE NOT granted')).length
      await expectNoPileUp(store, countWaiting, async () => await host.query('COMMIT'))
    },
  )

  it('does not take a standby that lags for a rollback', async () => {
    const { url, query } = await postgres.createDatabase()
    const store = postgresStore(connect(url, { maxUses: 1 }))
    for (const index of [0, 1]) await store.append('a', index, RECORD)
    await query('DELETE FROM block_records WHERE index = 1; SET LOCAL synchronous_commit = on')
    await postgres.configure({ 'standby.signal': '' })
    await postgres.crash()
    await expect(store.read('a', 1)).rejects.toThrow('standby')
  })
})

describePeer('mysqlStore', needs('mariadbd'), () => {
  let mariadb: TestMariadb
  beforeAll(async () => {
    mariadb = await startMariadb()
  })
  afterAll(async () => await mariadb.close())
  function connect(uri: string, connectionLimit = 1) {
    const pool = createPool({ uri, connectionLimit })
    onTestFinished(async () => await pool.end().catch(() => undefined))
    return pool
  }

  it(KEEPS_EVICTION, async () => {
    const [url, warnings] = [await mariadb.createDatabase(), collectWarnings()]
    await mariadb.restart('SIGTERM')
    await expectEvictionSurvives(
      () => mysqlStore(connect(url)),
      async () => await mariadb.restart('SIGKILL'),
    )
    expect(warnings()).toEqual([])
  })

  it.each([0, 1])('reads all records with sql_select_limit = %i', async (limit) => {
    const pool = connect(await mariadb.createDatabase())
    await pool.query(`SET sql_select_limit = ${limit}`)
    const store = mysqlStore(pool)
    for (const index of [0, 1, 2]) await store.append('a', index, RECORD)
    expect(await store.read('a', 0)).toHaveLength(3)
    await pool.query('SET autocommit = 0')
    await expect(mysqlStore(pool).read('a', 0)).rejects.toThrow('autocommit is off')
  })

  it('creates the database of its prefix, and warns of a late flush and of MyISAM', async () => {
    const pool = connect(await mariadb.createDatabase())
    expect(await mysqlStore(pool, { prefix: 'fleet.' }).append('a', 0, RECORD)).toBe(true)
    expect(await mysqlStore(pool, { prefix: 'order.' }).append('a', 0, RECORD)).toBe(true)
    await pool.query('ALTER TABLE fleet.block_records ENGINE = MyISAM')
    await pool.query('SET GLOBAL innodb_flush_log_at_trx_commit = 2')
    const advice = await expectWarning(mysqlStore(pool, { prefix: 'fleet.' }), /innodb_flush_log_at_trx_commit.*InnoDB/)
    await expect(mysqlStore(pool, { prefix: 'fleet.' }).append('b', 0, RECORD)).rejects.toThrow('InnoDB')
    await pool.query(`SET GLOBAL ${/innodb_\w+ to \d/.exec(advice)![0].replace(' to ', ' = ')}`)
    await pool.query(`ALTER TABLE fleet.block_records ${/ENGINE = \w+/.exec(advice)![0]}`)
    await mysqlStore(pool, { prefix: 'fleet.' }).append('a', 1, RECORD)
    await mariadb.restart('SIGKILL')
    const again = mysqlStore(connect(await mariadb.createDatabase()), { prefix: 'fleet.' })
    expect(await again.read('a', 0)).toHaveLength(2)
  })

  it('advises a value of sync_binlog that ends the warning, and keeps the records', async () => {
    const server = await startMariadb('--log-bin=binlog', '--sync-binlog=0')
    onTestFinished(server.close)
    const url = await server.createDatabase()
    await server.restart('SIGTERM')
    const pool = connect(url)
    const advice = await expectWarning(mysqlStore(pool), 'sync_binlog')
    await mysqlStore(pool).append('a', 0, RECORD)
    await pool.query(`SET GLOBAL ${/sync_binlog to \d+/.exec(advice)![0].replace(' to ', ' = ')}`)
    await expectCured(mysqlStore(pool))
    await server.restart('SIGKILL')
    expect(await mysqlStore(connect(url)).read('a', 0)).toHaveLength(2)
  })

  it("does not fill the host's pool while its table is locked", async () => {
    const url = await mariadb.createDatabase()
    const [store, host] = [mysqlStore(connect(url, 3)), await createConnection(url)]
    for (const name of ['a', 'b']) await store.append(name, 0, RECORD)
    await host.query('LOCK TABLES block_records READ')
    const countWaiting = async () =>
      JSON.stringify((await host.query('SHOW PROCESSLIST'))[0]).split('Waiting for table').length - 1
    await expectNoPileUp(store, countWaiting, async () => await host.end())
  })

  it('does not take a read-only replica that lags for a rollback', async () => {
    const pool = connect(await mariadb.createDatabase())
    const store = mysqlStore(pool)
    for (const index of [0, 1]) await store.append('a', index, RECORD)
    await pool.query('DELETE FROM block_records WHERE at = 1')
    await pool.query('SET GLOBAL read_only = 1')
    await expect(store.read('a', 1)).rejects.toThrow('replica')
    await expect(store.append('a', 1, RECORD)).rejects.toThrow('connect to the primary')
    await pool.query('SET GLOBAL read_only = 0')
    expect(await store.read('a', 1)).toEqual([])
  })
})

type Call = (...given: readonly unknown[]) => Promise<unknown>

describePeer('sqliteStore', null, () => {
  interface Database extends Record<'close' | 'open', () => void> {
    readonly exec: (sql: string) => void
    prepare: (sql: string) => { readonly all: (...values: unknown[]) => object[] }
  }
  const openDatabase = (): Database =>
    new (process.getBuiltinModule('node:sqlite') as { DatabaseSync: new (path: string) => Database }).DatabaseSync(
      join(tempDir(), 'shop.db'),
    )

  it('keeps an eviction if the writing process is killed right after it', async () => {
    const [path, grant] = [join(tempDir(), 'ca.db'), newGrant()]
    const program = `import { openCa, sqliteStore } from 'leastwise/identity/node'
      await (await openCa({ store: sqliteStore(process.argv[1]), unlockKey: process.argv[3] })).evict(process.argv[2])
      process.kill(process.pid, 'SIGKILL')`
    const flags = ['--input-type=module', '-e', program, path, grant.nodeId, unlockKey]
    await expect(promisify(execFile)(process.execPath, flags)).rejects.toMatchObject({ signal: 'SIGKILL' })
    await using ca = await openCa({ store: sqliteStore(path), unlockKey })
    await expect(ca.sign(await newCsr(), grant)).rejects.toThrowCode('NODE_EVICTED')
  })

  it("prepares each statement once, follows the host's later settings, and outlasts a reopening", async () => {
    const [db, warnings] = [openDatabase(), collectWarnings()]
    const store = sqliteStore(db)
    await store.append('a', 0, RECORD)
    const prepare = vi.spyOn(db, 'prepare')
    db.exec('PRAGMA synchronous = OFF; PRAGMA busy_timeout = 77')
    for (const index of [1, 2]) await store.append('a', index, RECORD)
    expect([prepare.mock.calls, warnings()]).toEqual([[], []])
    const settings = db.prepare('SELECT * FROM pragma_synchronous, pragma_busy_timeout').all()
    expect(settings).toEqual([{ synchronous: 0, timeout: 77 }])
    db.close()
    db.open()
    expect(await store.append('a', 3, RECORD)).toBe(true)
  })

  it('warns of a journal in memory, and of synchronous where it cannot set it', async () => {
    const db = openDatabase()
    db.exec('PRAGMA journal_mode = MEMORY; PRAGMA synchronous = NORMAL')
    await expectWarning(sqliteStore(db), /journal_mode to WAL or DELETE$/)
    const store = sqliteStore({ query: (sql, values) => db.prepare(sql).all(...values) })
    const advice = await expectWarning(store, 'synchronous to FULL')
    await store.append('a', 0, RECORD)
    for (const pragma of advice.match(/PRAGMA \w+ to \w+/g)!) db.exec(pragma.replace(' to ', ' = '))
    const settings = db.prepare('SELECT * FROM pragma_journal_mode, pragma_synchronous').all()
    expect(settings).toEqual([{ journal_mode: 'wal', synchronous: 2 }])
    expect(await store.read('a', 0)).toHaveLength(1)
  })
})

describePeer('mongoStore on a single server', needs('mongod'), () => {
  interface Connection extends MongoHandle, Record<'close' | 'openUri', Call> {
    readonly db: MongoHandle & { readonly admin: () => { readonly command: Call } }
    readonly getClient: () => { readonly on: (event: string, listener: (sent: { command: object }) => void) => void }
  }
  const { load } = useProject(['mongoose@9.15.2'])
  let server: TestServer
  beforeAll(async () => {
    server = await startServer('mongod', '--setParameter', 'enableTestCommands=1')
  })
  afterAll(async () => await server.close())
  function createMongoose(): Connection {
    const connection = (load('mongoose') as { createConnection: () => Connection }).createConnection()
    onTestFinished(async () => {
      await connection.close()
    })
    return connection
  }
  const connect = async (name: string) => (await createMongoose().openUri(`${server.url}/${name}`)) as Connection

  it(KEEPS_EVICTION, async () => {
    await expectEvictionSurvives(async () => mongoStore((await connect('killed')).db), server.crash)
  })

  it('acknowledges and shows an append only after the journal is flushed', async () => {
    const { db } = await connect('held')
    const [store, configureFailPoint] = [mongoStore(db), 'pauseJournalFlusherBeforeFlush']
    const { count } = (await db.admin().command({ configureFailPoint, mode: 'alwaysOn' })) as { count: number }
    await db.admin().command({ waitForFailPoint: configureFailPoint, timesEntered: count + 1, maxTimeMS: 60_000 })
    await store.read('a', 0)
    const appending = store.append('a', 0, RECORD)
    // The first read of a store waits for no flush.
    await until('the write', async () => (await mongoStore(db).read('a', 0)).length === 1)
    const reading = store.read('a', 0)
    const early = await Promise.race([appending, reading, new Promise((resolve) => setTimeout(resolve, 300, 'waits'))])
    await db.admin().command({ configureFailPoint, mode: 'off' })
    expect([early, await appending, (await reading).length]).toEqual(['waits', true, 1])
  })

  it('waits for a connection of Mongoose, and keeps its own settings on it', async () => {
    const [connection, sent] = [createMongoose(), [] as object[]]
    const store = mongoStore(connection)
    const early = store.read('a', 0)
    await connection.openUri(`${server.url}/mongoose?w=0&readConcernLevel=available`, { monitorCommands: true })
    expect(await early).toEqual([])
    connection.getClient().on('commandStarted', ({ command }) => sent.push(command))
    for (const index of [0, 1]) await store.append('a', index, RECORD)
    expect(sent.find((command) => 'insert' in command)).toMatchObject({ writeConcern: { w: 'majority', j: true } })
    await mongoStore(connection).read('a', 1)
    const concerns = ['local', 'local', 'majority'].map((level) => ({ readConcern: { level } }))
    expect(sent.filter((command) => 'find' in command)).toMatchObject(concerns)
  })
})

describePeer('redisStore', needs('redis-server'), () => {
  type Client = RedisHandle & Record<'call' | 'connect', Call> & Record<'destroy' | 'disconnect', () => void>
  const { load } = useProject(['redis@6.4.0', 'ioredis@6.2.0'])
  async function start(...flags: readonly string[]): Promise<TestServer> {
    const server = await startServer('redis-server', ...flags)
    onTestFinished(server.close)
    return server
  }
  function openIoredis({ url }: TestServer): Client {
    const client = new (load('ioredis') as new (url: string) => Client & NodeJS.EventEmitter)(url)
    onTestFinished(() => client.disconnect())
    return client.on('error', () => undefined)
  }
  async function openRedis(create: 'createClient' | 'createCluster', options: object): Promise<Client> {
    const client = (load('redis') as Record<typeof create, (options: object) => Client>)[create](options)
    await client.connect()
    onTestFinished(() => client.destroy())
    return client
  }

  it(KEEPS_EVICTION, async () => {
    const [server, warnings] = [await start(), collectWarnings()]
    await expectEvictionSurvives(() => redisStore(openIoredis(server)), server.crash)
    expect(warnings()).toEqual([])
  })

  it.each([
    ['appendfsync', 'everysec', 'appendfsync always'],
    ['no-appendfsync-on-rewrite', 'yes', 'no-appendfsync-on-rewrite no'],
  ])('warns of %s %s through each client', async (setting, value, remedy) => {
    const server = await start(`--${setting}`, value)
    for (const client of [openIoredis(server), await openRedis('createClient', { url: server.url })]) {
      await expectWarning(redisStore(client), remedy)
      vi.mocked(process.emitWarning).mockClear()
    }
  })

  it('advises a way to appendonly that keeps the records', async () => {
    const server = await start('--appendfsync', 'no')
    const client = openIoredis(server)
    collectWarnings()
    await redisStore(client).append('a', 0, RECORD)
    await client.call('CONFIG', 'SET', 'appendonly', 'no')
    const store = redisStore(client)
    const advice = await expectWarning(store, 'CONFIG SET')
    await store.append('a', 1, RECORD)
    const settings = /(?<=CONFIG SET with ).*(?=, and only then)/.exec(advice)![0].split(/, | and /)
    for (const setting of settings) await client.call('CONFIG', 'SET', ...setting.split(' '))
    const isWritten = /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/
    await until('the file', async () => isWritten.test(String(await client.call('INFO'))))
    server.configure(settings.flatMap((setting) => `--${setting}`.split(' ')))
    await server.crash()
    expect(await redisStore(openIoredis(server)).read('a', 0)).toHaveLength(2)
  })

  it('begins no state without appendonly, through each client', async () => {
    const server = await start('--appendonly', 'no')
    collectWarnings()
    for (const client of [openIoredis(server), await openRedis('createClient', { url: server.url })])
      await expect(openCa({ store: redisStore(client), unlockKey: generateUnlockKey() })).rejects.toThrow(
        'appendonly yes',
      )
    expect(await openIoredis(server).call('DBSIZE')).toBe(0)
  })

  it('advises a command that turns no-appendfsync-on-rewrite off, and changes no key', async () => {
    const client = openIoredis(await start('--no-appendfsync-on-rewrite', 'yes'))
    const advice = await expectWarning(redisStore(client), 'no-appendfsync')
    await redisStore(client).append('a', 0, RECORD)
    const keys = await client.call('DBSIZE')
    await client.call(.../(?:CONFIG )?SET no-\S+ \w+/i.exec(advice)![0].split(' '))
    expect(await client.call('DBSIZE')).toBe(keys)
    expect(JSON.stringify(await client.call('CONFIG', 'GET', 'no-appendfsync-on-rewrite'))).toContain('"no"')
    expect(await redisStore(client).read('a', 0)).toHaveLength(1)
  })

  it('writes and warns through a cluster', async () => {
    const server = await start(
      '--appendfsync',
      'no',
      '--cluster-enabled',
      'yes',
      '--cluster-announce-ip',
      '127.0.0.1',
      '--cluster-port',
      String(await freePort()),
    )
    const admin = openIoredis(server)
    await admin.call('cluster', 'addslotsrange', 0, 16_383)
    await until('the cluster', async () => String(await admin.call('cluster', 'info')).includes('state:ok'))
    const store = redisStore(await openRedis('createCluster', { rootNodes: [{ url: server.url }] }))
    await expectWarning(store, 'appendfsync always')
    expect(await store.append('a', 0, RECORD)).toBe(true)
  })

  it('does not take a replica that lags for a rollback', async () => {
    const client = openIoredis(await start())
    const store = redisStore(client)
    await store.append('a', 0, RECORD)
    await client.call('flushall')
    await client.call('replicaof', '127.0.0.1', await freePort())
    await expect(store.read('a', 0)).rejects.toThrow('replica')
  })
})
