import { X509Certificate } from 'node:crypto'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { createUnlockKey, type Manager, openManager, openNode, restoreManager } from 'leastwise'
import { memoryAnchor } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { until } from '../../../test/support/until.ts'
import { type ReplicaStorage, replicasIn, secretNames, untilReady } from '../support/replicas.ts'
import { type EngineUnderTest, hostApiContract, severalManagersContract } from './host-api.ts'

/** An empty database for replicas, which a test can change behind their back. */
export interface ReplicaDatabase extends ReplicaStorage {
  /** Returns all that the database holds, as text. */
  readonly dump: () => Promise<string>
  /** Returns a function that puts the present content back. */
  readonly save: () => Promise<() => Promise<unknown>>
  readonly empty: () => Promise<unknown>
  /** The words with which an error says where to accept a rollback. */
  readonly placeOfAcceptance: string
}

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

/** The contract of replicas, for every kind of database. */
export function replicasContract(place: string, create: () => Promise<ReplicaDatabase>): void {
  async function emptyDatabase(): Promise<EngineUnderTest> {
    const shared = { ...(await create()).options(), unlockKey: createUnlockKey() }
    return {
      openNode,
      // A further replica needs no token.
      openManager: async ({ token: _token, managers: _managers, ...options }) =>
        await openManager({ ...shared, ...options }),
    }
  }
  hostApiContract(place, emptyDatabase)
  severalManagersContract(place, emptyDatabase)

  describe(`replicas ${place}`, () => {
    it('make one cluster when they start together, and can all be replaced', async () => {
      const { open, joinWorker } = replicasIn(await create())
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
      const { open, joinWorker } = replicasIn(await create())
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
      const { open, joinWorker, database, unlockKey } = replicasIn(await create())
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

    it('keep a pinned key in a renewal by another replica', async () => {
      const { open } = replicasIn(await create())
      const first = await open()
      const key = await first.pinKey()
      const { serial } = first.nodes.inspect(first.id)
      await first.close()
      const second = await open()
      await second.settings.update({ nodeCertificateLifetimeMs: 86_400_000 })
      await until('the renewal', () => ![serial, '-'].includes(second.nodes.inspect(second.id).serial))
      expect(await second.pinKey()).toBe(key)
      expect(await second.nodes.renew(second.id)).toMatchObject({ unpinned: true })
      expect(await second.pinKey()).not.toBe(key)
    })

    it('refuse the features that need a key file', async () => {
      const { open, directory } = replicasIn(await create())
      const manager = await open()
      for (const refused of [manager.autolock.off, () => open({ issueFrom: 'intermediate' })])
        await expect(refused()).rejects.toThrowCode('REPLICAS_UNSUPPORTED')
      await expect(open({ unlockKey: [] })).rejects.toThrowCode('KEYS_LOCKED')
      await (await openManager({ directory: join(directory, 'm'), listen: '127.0.0.1:0' })).close()
      await expect(open({ directory: join(directory, 'm') })).rejects.toThrowCode('ENGINE_DIFFERS')
    })

    it('retire the old unlock key once each replica has the new one', async () => {
      const { open, unlockKey: old } = replicasIn(await create())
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
      for (const unlockKey of [next, [next, old]])
        expect(secretNames(await open({ unlockKey }))).toEqual(['db', 'mail'])
    })

    it('stop after a rollback, and so does each replacement until the operator accepts the loss', async () => {
      const { open, database } = replicasIn(await create())
      const manager = await open()
      const rollBack = await database.save()
      await manager.secrets.create({ name: 'lost', value: 'heron' })
      await rollBack()
      await expect(manager.closed).rejects.toThrowCode('LOG_ROLLED_BACK')
      const refusal = await refusalOf(open())
      expect(refusal).toMatchObject({ code: 'LOG_ROLLED_BACK' })
      expect(String(refusal)).toContain(database.placeOfAcceptance)
      const acceptRollback = Number(/acceptRollback: (\d+)/.exec(String(refusal))?.[1])
      await expect(open(database.options({ acceptRollback: acceptRollback + 1 }))).rejects.toThrowCode(
        'LOG_ROLLED_BACK',
      )
      expect(secretNames(await open(database.options({ acceptRollback })))).toEqual([])
      expect(secretNames(await open())).toEqual([])
    })

    it('keep an eviction over a rollback that no replica saw only with an anchor, which accepts one loss', async () => {
      const { open, database, joinWorker, unlockKey: old } = replicasIn(await create())
      const anchor = memoryAnchor()
      const [first, second] = await Promise.all([
        open(database.options({ anchor })),
        open(database.options({ anchor })),
      ])
      const { id } = await joinWorker(first)
      const rollBack = await database.save()
      await first.nodes.evict(id)
      await Promise.all([first.close(), second.close()])
      await rollBack()
      await expect(open(database.options({ anchor }))).rejects.toThrow('acceptRollback: 2 ')
      const unaware = await open()
      expect(unaware.nodes.list().map((node) => node.id)).toContain(id)
      await unaware.close()
      const accepting = database.options({ anchor, acceptRollback: 2 })
      const manager = await open({ ...accepting })
      const next = createUnlockKey()
      // The saved content may list the former replicas, until their leases end.
      await until('one replica', async () => (await manager.status()).cluster?.replicas?.length === 1)
      await manager.autolock.on({ unlockKey: next })
      await manager.close()
      await (await open({ ...accepting, unlockKey: next })).close()
      await rollBack()
      await expect(open({ ...accepting, unlockKey: [next, old] })).rejects.toThrow('acceptRollback: 3 ')
      await database.empty()
      await expect(open(database.options({ anchor }))).rejects.toThrowCode('LOG_MISSING')
    })

    it('restore a backup of several megabytes into an empty database, and into a directory', async () => {
      const [source, target] = [replicasIn(await create()), replicasIn(await create())]
      const { unlockKey } = source
      const manager = await source.open()
      const names = ['a', 'b', 'c', 'd', 'e']
      for (const name of names) await manager.secrets.create({ name, value: name.repeat(400_000) })
      const { file, digest } = await manager.backup(join(source.directory, 'backup'))
      const backup = { file, digest, unlockKey }
      await expect(restoreManager({ ...backup, ...source.database.options() })).rejects.toThrowCode('CLUSTER_EXISTS')
      expect(await restoreManager({ ...backup, ...target.database.options() })).toMatchObject({ nodeId: manager.id })
      expect(secretNames(await target.open({ unlockKey }))).toEqual(names)
      const directory = join(source.directory, 'restored')
      await restoreManager({ ...backup, directory })
      await using restored = await openManager({ directory, unlockKey, listen: '127.0.0.1:0' })
      expect(secretNames(restored)).toEqual(names)
    })

    it('take over a stopped directory with its node, and that directory starts no more', async () => {
      const { open, database, joinWorker, unlockKey, directory: parent } = replicasIn(await create())
      const directory = join(parent, 'manager')
      await using before = await openManager({ directory, listen: '127.0.0.1:0' })
      await before.secrets.create({ name: 'db', value: 'heron' })
      const node = await joinWorker(before)
      const move = async () => await restoreManager({ directory, unlockKey, ...database.options() })
      await expect(move()).rejects.toThrowCode('LOG_BUSY')
      await before.close()
      await move()
      await expect(move()).rejects.toThrowCode('CLUSTER_EXISTS')
      await expect(openManager({ directory, listen: '127.0.0.1:0' })).rejects.toThrowCode('ENGINE_DIFFERS')
      const after = await open({ listen: before.address })
      await untilReady(after, node)
      expect([after.id, secretNames(after)]).toEqual([before.id, ['db']])
    })
  })
}
