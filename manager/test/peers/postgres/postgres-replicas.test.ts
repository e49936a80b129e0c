import { execFileSync } from 'node:child_process'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, type Manager, openManager } from 'leastwise'
import { postgresLog } from 'leastwise/postgres'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { saveTables, startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { until } from '../../../../test/support/until.ts'
import { VERSION } from '../../../packages/contract/src/system/version.ts'
import { Sandbox } from '../../cluster/support/cluster-processes.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { argumentsIn, page, recipe } from '../../docs/hints/calls.ts'
import { replicasContract } from '../../ports/replicas.ts'
import { replicasOn, secretNames, untilReady } from '../support/replicas.ts'

const PAGE = page('operations/storage.md')

const refusalOf = async (work: Promise<unknown>): Promise<unknown> => await work.catch((error: unknown) => error)

describePeer('replicas on PostgreSQL', needs('initdb', 'pgbouncer', 'psql'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    // Without fsync, a manager rightly warns, and the contracts expect no other warning.
    postgres = await startPostgres('-c', 'fsync=on')
  })
  afterAll(async () => {
    await postgres.close()
  })

  replicasContract('in PostgreSQL', async () => {
    const database = await postgres.createDatabase()
    return {
      options: (more) => ({ log: postgresLog({ connectionString: database.pooledUrl, ...more }) }),
      dump: database.dump,
      save: async () => await saveTables(database),
      empty: async () => await database.query('DELETE FROM leastwise_keys'),
      placeOfAcceptance: 'leastwise manager --postgres --accept-rolled-back-log',
    }
  })

  it('have tables whose rights the calls of psql show', async () => {
    const { open, log, database } = await replicasOn(postgres)
    await database.query('CREATE SCHEMA leastwise')
    await open({ log: log({ schema: 'leastwise' }) })
    await database.query(
      'GRANT USAGE ON SCHEMA leastwise TO pg_monitor; GRANT SELECT ON leastwise.leastwise_keys TO pg_monitor',
    )
    const calls = recipe('postgres-rights.md')
      .match(/(?<=`)\\d[^`]*/g)!
      .flatMap((call) => ['-c', call])
    const shown = execFileSync(program('psql'), ['-X', ...calls, database.url], { encoding: 'utf8' })
    expect(shown).toMatch(/pg_monitor=U.*leastwise_keys.*pg_monitor=r/s)
  })

  it('give back their leases when they close, and leave the pool of the host open', async () => {
    const { open, database } = await replicasOn(postgres)
    const pool = new pg.Pool({ connectionString: database.url }).on('error', () => undefined)
    onTestFinished(async () => {
      await pool.end()
    })
    const manager = await open({ log: postgresLog({ pool }) })
    for await (const { event } of manager.events()) if (event === 'leading') break
    await manager.close()
    expect((await pool.query('SELECT id FROM leastwise_leases')).rows).toEqual([])
  })

  it('show the version of each replica and of each node, and count no command as a replica', async () => {
    const { open, joinWorker, database, unlockKey } = await replicasOn(postgres)
    const [first, second] = [await open(), await open()]
    const node = await joinWorker(first)
    const replicasOf = async ({ status }: Manager) => (await status()).cluster?.replicas ?? []
    const own = { version: VERSION, host: hostname() }
    await expect.poll(async () => await replicasOf(first), { timeout: 20_000 }).toMatchObject([own, own])
    expect((await replicasOf(second)).filter(({ thisReplica }) => thisReplica)).toHaveLength(1)
    await until('the version of the node', () => second.nodes.inspect(node.id).version === VERSION)

    vi.stubEnv('LEASTWISE_POSTGRES_URL', database.pooledUrl)
    vi.stubEnv('LEASTWISE_UNLOCK_KEY', unlockKey)
    onTestFinished(() => {
      vi.unstubAllEnvs()
    })
    const leastwise = async (...args: string[]) => (await operate([...args, '--postgres'])).stdout
    const rows = /^REPLICAS +HOST +VERSION\n((?:.+\n)+)/m.exec(await leastwise(...argumentsIn(PAGE, 'status')))?.[1]
    expect(
      rows
        ?.trim()
        .split('\n')
        .map((row) => row.split(/ +/).at(-1)),
    ).toEqual([VERSION, VERSION])
    expect(await leastwise('node', 'inspect', node.id)).toMatch(new RegExp(`^VERSION +${VERSION}$`, 'm'))
    await second.close()
    await expect.poll(async () => await replicasOf(first), { timeout: 20_000 }).toMatchObject([{ thisReplica: true }])
  })

  it('are operated by a command that runs as a short-lived replica, and founds no cluster', async () => {
    const { open, joinWorker, database, unlockKey, directory } = await replicasOn(postgres)
    const target = await replicasOn(postgres)
    onTestFinished(() => {
      vi.unstubAllEnvs()
    })
    const leastwise = async (...args: string[]) => await operate([...args, '--postgres', '--json'])
    vi.stubEnv('LEASTWISE_POSTGRES_URL', database.pooledUrl)
    expect((await leastwise('node', 'ls')).stderr).toContain('LEASTWISE_UNLOCK_KEY_FILE')
    vi.stubEnv('LEASTWISE_UNLOCK_KEY', unlockKey)
    expect((await leastwise('node', 'ls')).stderr).toContain('LOG_MISSING')
    expect(await database.query("SELECT FROM pg_class WHERE relname LIKE 'leastwise%'")).toEqual([])
    const manager = await open()
    const node = await joinWorker(manager)
    await untilReady(await open(), node)
    const listed = await leastwise('node', 'ls', '--filter', 'state=ready')
    expect([listed.stderr, listed.stdout.includes(node.id)]).toEqual(['', true])
    expect(await leastwise('node', 'rm', node.id)).toMatchObject({ code: 0 })
    const file = join(directory, 'backup')
    const backup = await leastwise('backup', file)
    expect(backup).toMatchObject({ code: 0 })
    const values = { 'manager.backup': file, DIGEST: /[0-9a-f]{64}/.exec(backup.stdout)![0] }
    vi.stubEnv('LEASTWISE_POSTGRES_URL', target.database.url)
    const restore = argumentsIn(page('operations/recovery.md'), 'restore manager.backup --postgres', values)
    expect(await operate(restore)).toMatchObject({ code: 0 })
    const restored = await target.open({ unlockKey })
    expect(restored.nodes.list()).toMatchObject([{ id: manager.id }])
    const next = createUnlockKey()
    for (const keys of [[unlockKey], [unlockKey, unlockKey], [unlockKey, next]]) {
      vi.stubEnv('LEASTWISE_UNLOCK_KEY', keys.join())
      expect((await leastwise('autolock', 'rotate')).stderr).toMatch(/^leastwise: USAGE: .* replaces no other/)
    }
    vi.stubEnv('LEASTWISE_UNLOCK_KEY', `${next},${unlockKey}`)
    expect((await leastwise('autolock', 'rotate')).stderr).toMatch(/^leastwise: REPLICA_LACKS_KEY/)
    await restored.close()
    const rotate = /The command is `(.*?)`/.exec(page('operations/keys.md'))![1]!.split(' ')
    expect(JSON.parse((await operate([...rotate, '--json'])).stdout)).toEqual({ autolock: true })
    const { code, stdout } = await operate(rotate)
    expect([code, stdout.includes('Roll it out alone'), stdout.includes('SWMKEY')]).toEqual([0, true, false])
    await expect(target.open({ unlockKey })).rejects.toThrowCode('KEYS_WRONG')
    expect((await target.open({ unlockKey: next })).id).toBe(manager.id)
  })

  describe('and a database that changes behind their back', () => {
    it('accept a rollback by the command in the refusal, and keep the older state', async () => {
      const { open, database, unlockKey } = await replicasOn(postgres)
      const manager = await open()
      await manager.secrets.create({ name: 'kept', value: 'heron' })
      const rollBack = await saveTables(database)
      await manager.secrets.create({ name: 'lost', value: 'egret' })
      await rollBack()
      await expect(manager.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
      await using sandbox = new Sandbox()
      const values = { DIR: sandbox.path('m'), 'HOST:PORT': '127.0.0.1:0' }
      const printed = argumentsIn(String(await refusalOf(open())), 'manager', values)
      const env = { LEASTWISE_POSTGRES_URL: database.url, LEASTWISE_UNLOCK_KEY: unlockKey }
      const started = sandbox.start(printed, { env })
      await started.wait('ready')
      await started.kill('SIGTERM')
      const next = await open()
      expect([next.id, secretNames(next)]).toEqual([manager.id, ['kept']])
    })

    it('stop when they were cut off while another history grew past their own', async () => {
      const { open, database } = await replicasOn(postgres)
      const pool = new pg.Pool({ connectionString: database.url }).on('error', () => undefined)
      onTestFinished(async () => {
        await pool.end()
      })
      let isCut = false
      const query = async (text: string, values?: string[]) => {
        const result = isCut ? null : await pool.query(text, values)
        if (result === null || isCut) throw new Error('cut off')
        return result
      }
      const survivor = await open({ log: postgresLog({ pool: { query } }) })
      const rollBack = await saveTables(database)
      await survivor.secrets.create({ name: 'lost', value: 'heron' })
      isCut = true
      await rollBack()
      const replacement = await open()
      for (const name of ['a', 'b', 'c']) await replacement.secrets.create({ name, value: 'egret' })
      isCut = false
      await expect(survivor.secrets.create({ name: 'late', value: 'heron' })).rejects.toThrow()
      await expect(survivor.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
      await expect(replacement.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
    })

    it('found no cluster in an emptied database after a replica has seen that, or with a clusterId', async () => {
      const { open, log, database } = await replicasOn(postgres)
      await expect(open({ log: log({ clusterId: 'a'.repeat(25) }) })).rejects.toThrowCode('LOG_MISSING')
      const manager = await open()
      await expect(open({ log: log({ clusterId: 'a'.repeat(25) }) })).rejects.toThrowCode('CLUSTER_EXISTS')
      await (await open({ log: log({ clusterId: manager.clusterId }) })).close()
      const drop = 'DROP TABLE leastwise_counter, leastwise_keys, leastwise_leases CASCADE'
      await until('dropped tables', () => database.query(drop).catch(() => null))
      await expect(manager.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
      await expect(open()).rejects.toThrowCode('LOG_ROLLED_BACK')
    })

    it('create the tables again if only the functions are left', async () => {
      const { open, log, database } = await replicasOn(postgres)
      await (await open()).close()
      await database.query('DROP TABLE leastwise_counter, leastwise_keys, leastwise_leases CASCADE')
      // A new server process has compiled none of the functions, and so reports another error than a pooled one.
      const manager = await open({ log: log({ connectionString: database.url }) })
      expect(manager.secrets.list()).toEqual([])
    })

    it('refuse a changed bit in the head, the roster, the snapshot and the row of the unlock key', async () => {
      const { open, database } = await replicasOn(postgres)
      await (await open()).close()
      const codes: unknown[] = []
      for (const part of ['/head', '/roster', '/snapshots/', '/claim/keys/']) {
        const flip = `UPDATE leastwise_keys SET value = set_byte(value, length(value) - 1,
          get_byte(value, length(value) - 1) # 1) WHERE key LIKE '%${part}%'`
        await database.query(flip)
        codes.push(await refusalOf(open()))
        await database.query(flip)
      }
      const [record, roster] = [{ code: 'RECORD_NOT_AUTHENTIC' }, { code: 'ROSTER_NOT_AUTHENTIC' }]
      expect(codes).toMatchObject([record, roster, record, record])
    })
  })

  describe('and backups', () => {
    it('tell the operator to destroy a directory that the command has moved', async () => {
      const { open, database, unlockKey, directory: parent } = await replicasOn(postgres)
      const directory = join(parent, 'manager')
      const former = await openManager({ directory, listen: '127.0.0.1:0' })
      await former.secrets.create({ name: 'kept', value: 'heron' })
      await former.close()
      onTestFinished(() => {
        vi.unstubAllEnvs()
      })
      vi.stubEnv('LEASTWISE_POSTGRES_URL', database.url)
      vi.stubEnv('LEASTWISE_UNLOCK_KEY', unlockKey)
      // This command prints to the process's own standard output.
      const write = vi.spyOn(process.stdout, 'write')
      onTestFinished(() => {
        write.mockRestore()
      })
      expect(await operate(argumentsIn(PAGE, 'restore --postgres', { DIRECTORY: directory }))).toMatchObject({
        code: 0,
      })
      expect(write.mock.calls.map(([text]) => String(text)).join('')).toContain('Destroy the data directory')
      const moved = await open()
      expect([moved.id, secretNames(moved)]).toEqual([former.id, ['kept']])
    })
  })
})
