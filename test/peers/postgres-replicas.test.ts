import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { createUnlockKey, type Manager, openManager, openNode, restoreManager } from '@leastwise/cluster'
import { postgresLog } from '@leastwise/cluster/postgres'
import { memoryAnchor } from '@leastwise/raftlog'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { VERSION } from '../../packages/contract/src/system/version.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { type EngineUnderTest, hostApiContract, severalManagersContract } from '../ports/host-api.ts'
import { until } from '../support/until.ts'
import { describePeer, needs } from './support/needs.ts'
import { saveTables, startPostgres, type TestPostgres } from './support/postgres.ts'
import { replicasOn, secretNames, untilReady } from './support/replicas.ts'

/** The serial number of the certificate that a replica shows. */
async function serialAt({ address }: Manager): Promise<string> {
  const { hostname: host, port } = new URL(`tcp://${address}`)
  const socket = connect({ host, port: Number(port), rejectUnauthorized: false, ALPNProtocols: ['h2'] })
  await new Promise((resolve, reject) => socket.once('secureConnect', resolve).once('error', reject))
  const { serialNumber } = new X509Certificate(socket.getPeerCertificate().raw)
  socket.destroy()
  return serialNumber
}

const refusalOf = async (work: Promise<unknown>): Promise<unknown> => await work.catch((error: unknown) => error)

describePeer('replicas on PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  async function emptyDatabase(): Promise<EngineUnderTest> {
    const { pooledUrl } = await postgres.createDatabase()
    const unlockKey = createUnlockKey()
    return {
      openNode,
      // A further replica needs no token.
      openManager: async ({ token: _token, managers: _managers, ...options }) =>
        await openManager({ unlockKey, ...options }),
      log: postgresLog({ connectionString: pooledUrl }),
    }
  }
  hostApiContract('in PostgreSQL', emptyDatabase)
  severalManagersContract('in PostgreSQL', emptyDatabase)

  it('make one cluster when they start together, and can all be replaced', async () => {
    const { open, joinWorker } = await replicasOn(postgres)
    const replicas = await Promise.all([open(), open(), open()])
    const [first] = replicas
    expect(new Set(replicas.map(({ id, trustBundle }) => id + trustBundle)).size).toBe(1)
    await first.secrets.create({ name: 'db', value: 'heron' })
    const node = await joinWorker(first)
    await untilReady(replicas[1], node)
    await Promise.all(replicas.map(({ close }) => close()))
    await expect(open({ unlockKey: createUnlockKey() })).rejects.toThrowCode('KEYS_WRONG')
    const next = await open({ listen: first.address })
    await untilReady(next, node)
    expect([next.trustBundle, secretNames(next), next.nodes.list().length]).toEqual([first.trustBundle, ['db'], 2])
  })

  it('share each renewed certificate, and finish a root rotation that a replacement knows', async () => {
    const { open, joinWorker } = await replicasOn(postgres)
    const [first, second] = await Promise.all([open(), open()])
    const node = await joinWorker(second)
    const [before, formerRoot] = [await serialAt(first), first.trustBundle]
    await first.settings.update({ nodeCertificateLifetimeMs: 2 * 3_600_000 })
    await until('one new certificate', async () => {
      const serials = await Promise.all([first, second].map(serialAt))
      return serials[0] !== before && serials[0] === serials[1]
    })
    await first.root.rotate()
    await first.root.rotated()
    await Promise.all([first.close(), second.close()])
    const next = await open({ listen: second.address })
    await untilReady(next, node)
    expect(next.trustBundle).not.toContain(formerRoot)
  })

  it('leave no secret, name, id of a node or key in a dump, and relay the output of a task', async () => {
    const { open, joinWorker, database, unlockKey } = await replicasOn(postgres)
    const [first, second] = await Promise.all([open(), open()])
    await first.secrets.create({ name: 'password-of-the-shop', value: 'heron-and-egret' })
    const node = await joinWorker(first)
    node.run(async (task) => await task.spawn('sh', ['-c', 'seq -f "printed-line-%g" 3000; sleep 1; echo last']))
    await untilReady(second, node)
    const { id } = await second.tasks.create({ nodeId: node.id, spec: {} })
    const read = async (follow: boolean): Promise<string> => {
      let text = ''
      for await (const line of second.tasks.output(id, { follow })) text += line.text
      return text
    }
    const printed = `${Array.from({ length: 3000 }, (_, at) => `printed-line-${at + 1}\n`).join('')}last\n`
    expect([await read(true), await read(false)]).toEqual([printed, printed])
    const dump = await database.dump()
    expect(dump).toContain('/leastwise-replicas/present/')
    const hidden = ['password-of-the-shop', 'heron-and-egret', 'printed-line', 'CERTIFICATE', node.id, unlockKey]
    for (const text of [...hidden, `"${hostname()}"`])
      for (const form of [text, Buffer.from(text).toString('hex')]) expect(dump).not.toContain(form)
  })

  it('give back their leases when they close, and leave the pool of the host open', async () => {
    const { open, database } = await replicasOn(postgres)
    const pool = new pg.Pool({ connectionString: database.url })
    onTestFinished(async () => {
      await pool.end()
    })
    const manager = await open({ log: postgresLog({ pool }) })
    for await (const { event } of manager.events()) if (event === 'leading') break
    await manager.close()
    expect((await pool.query('SELECT id FROM leastwise_leases')).rows).toEqual([])
  })

  it('refuse the features that need a key file', async () => {
    const { open, directory } = await replicasOn(postgres)
    const manager = await open()
    for (const refused of [manager.autolock.off, manager.pinKey, () => open({ issueFrom: 'intermediate' })])
      await expect(refused()).rejects.toThrowCode('REPLICAS_UNSUPPORTED')
    await expect(open({ unlockKey: [] })).rejects.toThrowCode('KEYS_LOCKED')
    await (await openManager({ directory: join(directory, 'm'), listen: '127.0.0.1:0' })).close()
    await expect(open({ directory: join(directory, 'm') })).rejects.toThrowCode('ENGINE_DIFFERS')
  })

  it('retire the old unlock key once each replica has the new one', async () => {
    const { open, unlockKey: old } = await replicasOn(postgres)
    const next = createUnlockKey()
    const straggler = await open()
    await straggler.secrets.create({ name: 'db', value: 'heron' })
    const [first, second] = await Promise.all([open({ unlockKey: [next, old] }), open({ unlockKey: [next, old] })])
    await expect(first.autolock.on({ unlockKey: next })).rejects.toThrowCode('REPLICA_LACKS_KEY')
    await straggler.close()
    const before = await serialAt(second)
    await first.autolock.on({ unlockKey: next })
    await second.secrets.create({ name: 'mail', value: 'egret' })
    expect(await serialAt(second)).not.toBe(before)
    for (const unlockKey of [old, [old, next]]) await expect(open({ unlockKey })).rejects.toThrowCode('KEYS_WRONG')
    for (const unlockKey of [next, [next, old]]) expect(secretNames(await open({ unlockKey }))).toEqual(['db', 'mail'])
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
    const leastwise = async (...args: string[]) => (await operate([...args, '--postgres'], '', 'leastwise')).stdout
    const rows = /^REPLICAS +HOST +VERSION\n((?:.+\n)+)/m.exec(await leastwise('status'))?.[1]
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
    const leastwise = async (...args: string[]) => await operate([...args, '--postgres', '--json'], '', 'leastwise')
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
    expect(await leastwise('backup', file)).toMatchObject({ code: 0 })
    vi.stubEnv('LEASTWISE_POSTGRES_URL', target.database.url)
    expect(await leastwise('restore', file)).toMatchObject({ code: 0 })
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
    expect(JSON.parse((await leastwise('autolock', 'rotate')).stdout)).toEqual({ autolock: true })
    const { code, stdout } = await operate(['autolock', 'rotate', '--postgres'], '', 'leastwise')
    expect([code, stdout.includes('Roll it out alone'), stdout.includes('SWMKEY')]).toEqual([0, true, false])
    await expect(target.open({ unlockKey })).rejects.toThrowCode('KEYS_WRONG')
    expect((await target.open({ unlockKey: next })).id).toBe(manager.id)
  })

  describe('and a database that changes behind their back', () => {
    it('stop after a rollback, and so does each replacement until the operator accepts the loss', async () => {
      const { open, log, database } = await replicasOn(postgres)
      const manager = await open()
      const rollBack = await saveTables(database)
      await manager.secrets.create({ name: 'lost', value: 'heron' })
      await rollBack()
      await expect(manager.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
      const refusal = await refusalOf(open())
      expect(refusal).toMatchObject({ code: 'LOG_ROLLED_BACK' })
      expect(String(refusal)).toContain('leastwise manager --postgres --accept-rolled-back-log')
      const acceptRollback = Number(/acceptRollback: (\d+)/.exec(String(refusal))?.[1])
      await expect(open({ log: log({ acceptRollback: acceptRollback + 1 }) })).rejects.toThrowCode('LOG_ROLLED_BACK')
      expect(secretNames(await open({ log: log({ acceptRollback }) }))).toEqual([])
      expect(secretNames(await open())).toEqual([])
    })

    it('keep an eviction over a rollback that no replica saw only with an anchor, which accepts one loss', async () => {
      const { open, log, database, joinWorker, unlockKey: old } = await replicasOn(postgres)
      const anchor = memoryAnchor()
      const [first, second] = await Promise.all([open({ log: log({ anchor }) }), open({ log: log({ anchor }) })])
      const { id } = await joinWorker(first)
      const rollBack = await saveTables(database)
      await first.nodes.evict(id)
      await Promise.all([first.close(), second.close()])
      await rollBack()
      await expect(open({ log: log({ anchor }) })).rejects.toThrow('acceptRollback: 2 ')
      const unaware = await open()
      expect(unaware.nodes.list().map((node) => node.id)).toContain(id)
      await unaware.close()
      const accepting = log({ anchor, acceptRollback: 2 })
      const manager = await open({ log: accepting })
      const next = createUnlockKey()
      await manager.autolock.on({ unlockKey: next })
      await manager.close()
      await (await open({ log: accepting, unlockKey: next })).close()
      await rollBack()
      await expect(open({ log: accepting, unlockKey: [next, old] })).rejects.toThrow('acceptRollback: 3 ')
      await database.query('DELETE FROM leastwise_keys')
      await expect(open({ log: log({ anchor }) })).rejects.toThrowCode('LOG_MISSING')
    })

    it('stop when they were cut off while another history grew past their own', async () => {
      const { open, database } = await replicasOn(postgres)
      const pool = new pg.Pool({ connectionString: database.url })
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
    it('restore a backup of several megabytes into an empty database, and into a directory', async () => {
      const [source, target] = [await replicasOn(postgres), await replicasOn(postgres)]
      const { unlockKey } = source
      const manager = await source.open()
      const names = ['a', 'b', 'c', 'd', 'e']
      for (const name of names) await manager.secrets.create({ name, value: name.repeat(400_000) })
      const { file, digest } = await manager.backup(join(source.directory, 'backup'))
      const backup = { file, digest, unlockKey }
      await expect(restoreManager({ ...backup, log: source.log() })).rejects.toThrowCode('CLUSTER_EXISTS')
      expect(await restoreManager({ ...backup, log: target.log() })).toMatchObject({ nodeId: manager.id })
      expect(secretNames(await target.open({ unlockKey }))).toEqual(names)
      const directory = join(source.directory, 'restored')
      await restoreManager({ ...backup, directory })
      await using restored = await openManager({ directory, unlockKey, listen: '127.0.0.1:0' })
      expect(secretNames(restored)).toEqual(names)
    })

    it('take over a stopped directory with its node, and that directory starts no more', async () => {
      const { open, log, joinWorker, unlockKey, directory: parent } = await replicasOn(postgres)
      const directory = join(parent, 'manager')
      await using before = await openManager({ directory, listen: '127.0.0.1:0' })
      await before.secrets.create({ name: 'db', value: 'heron' })
      const node = await joinWorker(before)
      const move = async () => await restoreManager({ directory, unlockKey, log: log() })
      await expect(move()).rejects.toThrowCode('LOG_BUSY')
      await before.close()
      await move()
      await expect(move()).rejects.toThrowCode('CLUSTER_EXISTS')
      await expect(openManager({ directory, listen: '127.0.0.1:0' })).rejects.toThrowCode('ENGINE_DIFFERS')
      const after = await open({ listen: before.address })
      await untilReady(after, node)
      expect([after.id, secretNames(after)]).toEqual([before.id, ['db']])
    })

    it('tell the operator to destroy a directory that the command has moved', async () => {
      const { database, unlockKey, directory: parent } = await replicasOn(postgres)
      const directory = join(parent, 'manager')
      await (await openManager({ directory, listen: '127.0.0.1:0' })).close()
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
      expect(await operate(['restore', '--postgres', '--data', directory], '', 'leastwise')).toMatchObject({ code: 0 })
      expect(write.mock.calls.map(([text]) => String(text)).join('')).toContain('Destroy the data directory')
    })

    it.each([
      ['0.3', 'postgres-v1.sql'],
      ['0.4', 'postgres-v1-0.4.sql'],
    ])('open the database that release %s has stored', async (_, file) => {
      const { open, database } = await replicasOn(postgres)
      const sql = readFileSync(join(import.meta.dirname, '../vectors/cluster', file), 'utf8')
      await database.query(sql)
      const manager = await open({ unlockKey: `SWMKEY-1-${'A'.repeat(43)}` })
      expect(secretNames(manager)).toEqual(['db'])
    })
  })
})
