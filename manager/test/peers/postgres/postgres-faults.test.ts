import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, type Manager, openNode } from 'leastwise'
import { POSTGRES_SCHEMA, postgresLog } from 'leastwise/postgres'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestDatabase, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { readPage } from '../../../../test/peers/support/user-project.ts'
import { until } from '../../../../test/support/until.ts'
import { readPostgresFlags } from '../../../packages/cli/src/flags/stores/postgres-flags.ts'
import { createPostgresClient } from '../../../packages/manager/src/stores/postgres/sql/postgres-client.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { openLine } from '../support/database-line.ts'
import { replicasOn, secretNames } from '../support/replicas.ts'

const call = { signal: new AbortController().signal }
const put = (key: string, value = Uint8Array.of(1)) =>
  ({ compare: [], success: [{ kind: 'put', key, value }] }) as const
const failureOf = async (work: Promise<unknown>): Promise<Error> =>
  await work.then(
    () => expect.unreachable('the call has succeeded'),
    (error: unknown) => error as Error,
  )
const commandIn = ({ message }: Error): string => message.split(' run ')[1]!
const conditionsOf = async (manager: Manager) => (await manager.status()).conditions ?? []
const waitingIn = async ({ admin, name }: TestDatabase) =>
  (await admin(`SELECT wait_event FROM pg_stat_activity WHERE datname = '${name}' AND usename = 'app'`)).map(
    (row) => row['wait_event'],
  )
const endSessions = async ({ admin, name }: TestDatabase) =>
  await admin(
    `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '${name}' AND usename <> 'postgres'`,
  )

function stubEnv(variables: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value)
  onTestFinished(() => void vi.unstubAllEnvs())
}

describePeer('faults of PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => await postgres.close())

  /** A client that has stored the key `first` in a new database. */
  async function clientOn(through: (url: string) => Promise<Parameters<typeof createPostgresClient>[0]>) {
    const database = await postgres.createDatabase()
    const client = createPostgresClient(await through(database.url))
    onTestFinished(client.close)
    await client.txn(put('first', new Uint8Array(48_000)), call)
    const keys = async () => (await database.query('SELECT key FROM leastwise_keys')).map((row) => row['key'])
    return { database, client, keys }
  }
  const direct = (url: string) => Promise.resolve(url)

  // Each case waits for the time limit of a call, so the cases run at the same time.
  it('a call that hangs ends in time, within four connections, and no unconfirmed commit becomes visible', async () => {
    const pools: pg.Pool[] = []
    const lines: Awaited<ReturnType<typeof openLine>>[] = []
    const pooled = (connectionString: string) =>
      Promise.resolve(pools[pools.push(new pg.Pool({ connectionString }).on('error', () => undefined)) - 1]!)
    const lined = async (url: string) => lines[lines.push(await openLine(url)) - 1]!.url
    const [locked, sleeping, silent, slow, unconfirmed] = [
      await clientOn(pooled),
      await clientOn(pooled),
      await clientOn(lined),
      await clientOn(lined),
      await clientOn(direct),
    ]
    const [silentLine, slowLine] = [lines[0]!, lines[1]!]
    await sleeping.database.query(`CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql AS
      'BEGIN PERFORM pg_sleep(100); RETURN NEW; END';
      CREATE TRIGGER nap BEFORE INSERT ON leastwise_keys FOR EACH ROW EXECUTE FUNCTION nap()`)
    const migration = await pools[0]!.connect()
    await migration.query('BEGIN; LOCK leastwise_counter, leastwise_leases')
    await postgres.configure({ 'postgresql.auto.conf': "synchronous_standby_names = 'absent'" })
    onTestFinished(async () => {
      await postgres.configure({ 'postgresql.auto.conf': '' })
      await Promise.all(pools.map((pool) => pool.end()))
    })
    silentLine.state = 'silent'
    Object.assign(slowLine, { delayMs: 700, pieceBytes: 4000 })

    const many = (work: () => Promise<unknown>) => Array.from({ length: 8 }, () => failureOf(work()))
    const [ofLock, ofSleep, ofSilence, ofStandby, read] = await Promise.all([
      Promise.all([
        ...many(() => locked.client.txn(put('second'), call)),
        ...many(() => locked.client.range({ key: 'first' }, call)),
        ...many(() => locked.client.grantLease(2000, call)),
      ]),
      failureOf(sleeping.client.txn(put('second'), call)),
      Promise.all(many(() => silent.client.range({ key: 'first' }, call))),
      failureOf(unconfirmed.client.txn(put('second'), call)),
      slow.client.range({ key: 'first' }, call),
    ])

    for (const error of ofLock) expect(error).toMatchObject({ code: 'ETCD_UNREACHABLE', notApplied: true })
    // One more connection belongs to the migration.
    expect(pools[0]!.totalCount).toBe(5)
    migration.release(true)

    expect(ofSleep.message).toContain('did not answer in time')
    await until('the cancelled statement', async () => !(await waitingIn(sleeping.database)).includes('PgSleep'))
    expect(await sleeping.keys()).toEqual(['first'])

    expect(ofSilence.map((error) => Reflect.get(error, 'code') as unknown)).toEqual(Array(8).fill('ETCD_UNREACHABLE'))
    expect(silentLine.clients()).toBeLessThanOrEqual(4)
    await silent.client.close()
    await until('closed sockets', () => silentLine.clients() === 0)

    expect(read.kvs[0]?.value.length).toBe(48_000)

    expect(ofStandby).not.toHaveProperty('notApplied')
    const next = unconfirmed.client.txn(put('third'), call)
    expect((await unconfirmed.client.grantLease(2000, call)).ttlMs).toBe(2000)
    expect((await unconfirmed.client.range({ key: 'second' }, call)).kvs).toEqual([])
    expect((await waitingIn(unconfirmed.database)).filter((event) => event === 'SyncRep')).toHaveLength(1)
    await postgres.configure({ 'postgresql.auto.conf': '' })
    await next
    expect(await unconfirmed.keys()).toEqual(['first', 'second', 'third'])
  })

  it('a read-only database is named, shows in the status, allows a backup, and stops no replica', async () => {
    const { open, database, unlockKey, directory } = await replicasOn(postgres)
    const manager = await open({ log: postgresLog({ connectionString: database.url }) })
    await manager.secrets.create({ name: 'db', value: 'heron' })
    await database.admin(`INSERT INTO leastwise_leases VALUES (7, 2, now());
      ALTER DATABASE ${database.name} SET default_transaction_read_only = on`)
    await endSessions(database)
    const [condition] = await until('the condition', async () => {
      const all = await conditionsOf(manager)
      return all[0]?.code === 'ETCD_REFUSED' && all
    })
    expect(condition).toMatchObject({ kind: 'log-unwritable', reason: expect.stringContaining('read-only') as string })
    const refusal = await failureOf(manager.secrets.update('db', 'egret'))
    expect(refusal).toMatchObject({ code: 'ETCD_REFUSED', message: expect.stringContaining('read-only') as string })

    stubEnv({ LEASTWISE_POSTGRES_URL: database.url, LEASTWISE_UNLOCK_KEY: unlockKey })
    const backup = await operate(['backup', join(directory, 'backup'), '--postgres'])
    expect([backup.stderr, backup.code]).toEqual(['', 0])
    expect((await operate(['status', '--postgres'])).stdout).toContain('The log takes no writes')

    await database.admin(`BEGIN READ WRITE; ALTER DATABASE ${database.name} RESET ALL; COMMIT`)
    await until('the end of the condition', async () => (await conditionsOf(manager)).length === 0)
    await manager.secrets.update('db', 'egret')
  })

  it('a replica outlasts a change of its password, and reads the new one from its file', async () => {
    const { open, database, directory, unlockKey } = await replicasOn(postgres)
    await database.admin("CREATE ROLE guarded LOGIN PASSWORD 'heron' IN ROLE app")
    await postgres.configure({ 'pg_hba.conf': 'host all guarded 127.0.0.1/32 md5\nhost all all 127.0.0.1/32 trust\n' })
    const file = join(directory, 'url')
    const writeUrl = (password: string) =>
      writeFileSync(file, database.url.replace('app@', `guarded:${password}@`), { mode: 0o600 })
    writeUrl('heron')
    stubEnv({ LEASTWISE_POSTGRES_URL_FILE: file, LEASTWISE_UNLOCK_KEY: unlockKey })
    const manager = await open(readPostgresFlags({ options: {}, positionals: [], rest: [] }))
    await database.admin("ALTER ROLE guarded PASSWORD 'egret'")
    await Promise.all(
      ['a', 'b', 'c', 'd'].map((name) => manager.secrets.create({ name, value: 'on open connections' })),
    )

    await endSessions(database)
    await until('the condition', async () => (await conditionsOf(manager))[0]?.code === 'ETCD_UNTRUSTED')
    expect((await failureOf(manager.sync())).message).toMatch(/^PostgreSQL refused the login .*password/)
    writeUrl('egret')
    await manager.secrets.create({ name: 'e', value: 'on a new connection' })
    expect(await conditionsOf(manager)).toEqual([])
  })

  it('the function for the connection string may be asynchronous, and its failure is named', async () => {
    const { keys, database } = await clientOn((url) => Promise.resolve(() => Promise.resolve(url)))
    expect(await keys()).toEqual(['first'])
    for (const failing of [() => Promise.reject(new Error(database.url)), () => expect.unreachable()]) {
      await using client = createPostgresClient(failing)
      const error = await failureOf(client.range({ key: 'first' }, call))
      expect(error).toMatchObject({
        code: 'ETCD_UNTRUSTED',
        message: expect.stringContaining('connectionString') as string,
      })
      expect(error.cause).toBeUndefined()
    }
  })

  it('row-level security is named, stops no replica, founds no cluster, and works with a policy', async () => {
    const { open, database } = await replicasOn(postgres)
    const manager = await open()
    await manager.secrets.create({ name: 'db', value: 'heron' })
    await database.query(`CREATE SCHEMA app;
      ALTER TABLE public.leastwise_keys ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`)
    for (const work of [() => manager.secrets.update('db', 'never'), () => open()])
      expect(await failureOf(work())).toMatchObject({
        code: 'ETCD_REFUSED',
        message: expect.stringContaining('row-level security') as string,
      })
    await database.query(commandIn(await failureOf(open())))
    await database.admin('CREATE ROLE visitor; GRANT SELECT ON public.leastwise_keys TO visitor')
    await database.admin(`SET ROLE visitor; DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM public.leastwise_keys); END $$`)
    await until('a write', () => manager.secrets.update('db', 'egret').catch(() => null))
    expect(secretNames(await open())).toEqual(['db'])
  })

  it('a node leaves a replica without its database, and no message names etcd', async () => {
    const { open, database, directory } = await replicasOn(postgres)
    const line = await openLine(database.url)
    const events: { readonly event: string; readonly job?: string }[] = []
    const [lostPort, healthyPort] = [await freePort(), await freePort()]
    const balancer = await openLine(`tcp://127.0.0.1:${lostPort}`)
    const advertise = new URL(balancer.url).host
    const healthy = await open({
      listen: `127.0.0.1:${healthyPort}`,
      advertise,
      onEvent: (event) => void events.push(event),
    })
    await until('the leader', () => events.some(({ event }) => event === 'leading'))
    const lost = await open({
      log: postgresLog({ connectionString: line.url }),
      listen: `127.0.0.1:${lostPort}`,
      advertise,
    })
    await healthy.secrets.create({ name: 'db', value: 'leaked' })
    await healthy.secrets.grant('db', { zone: 'shop' })
    const { token } = await healthy.tokens.create({ role: 'worker', zone: 'shop' })
    await using node = await openNode({ directory: join(directory, 'node'), managers: [advertise], token })
    expect(String(await node.secrets.get('db'))).toBe('leaked')

    // The database breaks during a leader job, at a start, and during a commit.
    await database.query('REVOKE EXECUTE ON FUNCTION leastwise_v1_compact FROM PUBLIC, app')
    line.state = 'cut'
    balancer.port = healthyPort
    const errors = [
      await failureOf(open({ log: postgresLog({ connectionString: line.url }) })),
      await failureOf(lost.secrets.update('db', 'never')),
    ]
    await database.query('REVOKE INSERT ON leastwise_keys FROM app')
    errors.push(await failureOf(healthy.secrets.update('db', 'never')))
    await database.query('GRANT INSERT ON leastwise_keys TO app')
    await until('a write', () => healthy.secrets.update('db', 'replacement').catch(() => null))

    await until('the new value', async () => String(await node.secrets.get('db')) === 'replacement')
    await until('the failed job', () => events.some(({ job }) => job === 'database-maintenance'))
    const messages = errors.map(({ message }) => message)
    for (const message of messages) expect(message).toContain('PostgreSQL')
    expect(JSON.stringify([messages, events, await lost.status()])).not.toMatch(/\betcd\b/i)
  })

  it('a distant replica writes and erases while a near one writes without a pause', async () => {
    const { open, database } = await replicasOn(postgres)
    const line = await openLine(database.url)
    const near = await open()
    for (const name of ['busy', 'old']) await near.secrets.create({ name, value: 'heron' })
    const far = await open({ log: postgresLog({ connectionString: line.url }) })
    line.delayMs = 20
    const done = new AbortController()
    const busy = (async () => {
      while (!done.signal.aborted) await near.tokens.create({ role: 'worker' })
    })()
    await far.secrets.remove('old').finally(() => done.abort())
    await busy
    expect(secretNames(near)).toEqual(['busy'])
    line.delayMs = 0
  })

  describe('and its schemas', () => {
    it('a change of the search path founds no second cluster', async () => {
      const { open, database } = await replicasOn(postgres)
      const openIn = async (more: object = {}, unlockKey?: string) =>
        await open({
          log: postgresLog({ connectionString: database.url, ...more }),
          ...(unlockKey === undefined ? {} : { unlockKey }),
        })
      const first = await openIn()
      await database.query(`CREATE SCHEMA app; SET LOCAL search_path = app; ${POSTGRES_SCHEMA}`)
      expect((await openIn()).clusterId).toBe(first.clusterId)
      await expect(openIn({}, createUnlockKey())).rejects.toThrowCode('KEYS_WRONG')
      await database.admin(`ALTER DATABASE ${database.name} SET search_path = app`)
      await expect(openIn()).rejects.toThrow('is in the schema "public"')
      expect((await openIn({ schema: 'public' })).clusterId).toBe(first.clusterId)

      const second = await openIn({ schema: 'Own "one"' })
      expect(second.clusterId).not.toBe(first.clusterId)
      await second.close()
      await database.query('ALTER SCHEMA "Own ""one""" RENAME TO renamed')
      expect((await openIn({ schema: 'renamed' })).clusterId).toBe(second.clusterId)
      for (const schema of ['', 'a'.repeat(64)]) await expect(openIn({ schema })).rejects.toThrow(TypeError)
    })

    it('a role with a schema of its own founds its cluster there, although it can read another cluster', async () => {
      const { open, database } = await replicasOn(postgres)
      const shop = await open()
      await database.admin(`CREATE ROLE blog LOGIN; CREATE SCHEMA blog AUTHORIZATION blog;
        GRANT ALL ON ALL TABLES IN SCHEMA public TO blog`)
      const openAsBlog = async (more: object) =>
        await open({ log: postgresLog({ connectionString: database.url.replace('app@', 'blog@') }), ...more })
      expect((await openAsBlog({})).clusterId).toBe(shop.clusterId)
      expect((await openAsBlog({ unlockKey: createUnlockKey() })).clusterId).not.toBe(shop.clusterId)
    })

    it('a dump of the data opens in tables that a migration has created', async () => {
      const source = await replicasOn(postgres)
      const manager = await source.open()
      await manager.secrets.create({ name: 'db', value: 'heron' })
      await manager.close()
      const { dump } = source.database
      const [data, schema, tables] = await Promise.all([dump('-a'), dump('-s'), dump('-s', '-t', 'leastwise_*')])
      const withCounter = `${POSTGRES_SCHEMA}\nINSERT INTO leastwise_counter VALUES (true, 1, 0);`
      for (const migration of [POSTGRES_SCHEMA, schema, tables, withCounter]) {
        const { open, database } = await replicasOn(postgres)
        await database.restore(migration)
        await database.restore(data, migration === withCounter)
        await using moved = await open({ unlockKey: source.unlockKey })
        await moved.secrets.create({ name: 'mail', value: 'egret' })
        expect(secretNames(moved)).toEqual(['db', 'mail'])
      }
      const { open, database } = await replicasOn(postgres)
      await database.restore(schema.replace('COLLATE pg_catalog."C"', 'COLLATE "und-x-icu"'))
      await expect(open()).rejects.toThrow('TYPE text COLLATE "C"')
      await database.restore(data)
      await database.query(commandIn(await failureOf(open())))
      expect(secretNames(await open({ unlockKey: source.unlockKey }))).toEqual(['db'])
    })

    it('the rights in the manual are enough for a replica, and keep other roles out', async () => {
      const { open, database, joinWorker } = await replicasOn(postgres)
      const manual = readPage('../manager/examples/recipes/postgres-rights.md')
      await database.admin('CREATE ROLE replicas LOGIN')
      await database.admin(`CREATE SCHEMA leastwise; SET LOCAL search_path = leastwise; ${POSTGRES_SCHEMA}
        ${/```sql.*\n([^`]+)```/.exec(manual)?.[1]}`)
      const [policy] = /CREATE POLICY [^`]+/.exec(manual)!
      for (const table of ['_keys', '_counter', '_leases'])
        await database.admin(`ALTER TABLE leastwise.leastwise${table} ENABLE ROW LEVEL SECURITY;
          ${policy.replace('_keys', table)}`)
      const connectionString = database.url.replace('app@', 'replicas@')
      const manager = await open({ log: postgresLog({ connectionString, schema: 'leastwise' }) })
      await manager.secrets.create({ name: 'db', value: 'heron' })
      await manager.secrets.remove('db')
      await manager.nodes.evict((await joinWorker(manager)).id)
      expect(await conditionsOf(manager)).toEqual([])
      await expect(database.query('TABLE leastwise.leastwise_keys')).rejects.toThrow('permission denied')
    })
  })
})
