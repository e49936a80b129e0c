import { describe, expect, it } from 'vitest'
import { openServiceBed } from './service-bed.ts'

describe('a restore under running services', () => {
  it('a copy that has only restarted since the backup keeps running, with its newer secret', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.manager.secrets.create({ name: 'db', value: 'former-value' })
    await cluster.apply({ replicas: 1, secrets: { db: 'db' }, restartOnSecretChange: true })
    await cluster.settled()
    const restore = await cluster.backUp()
    await cluster.manager.secrets.update('db', 'present-value')
    await cluster.settled()
    await restore()
    expect(cluster.runs).toMatchObject([{ value: 'former-value' }, { value: 'present-value', isRunning: true }])
    expect((await cluster.manager.status()).conditions).toMatchObject([{ kind: 'task-held-back', secret: 'db' }])
    await cluster.manager.secrets.update('db', 'third-value')
    await cluster.settled()
    expect(cluster.running()).toMatchObject([{ value: 'third-value' }])
  })

  it.each(['before', 'after'])(
    'a copy whose node is away restarts if its secret changes %s its lost definition is given again',
    async (when) => {
      await using cluster = await openServiceBed({ a: 'api' })
      const service = { replicas: 1, secrets: { db: 'db' }, restartOnSecretChange: true, lostAfterMs: 3_600_000 }
      await cluster.manager.secrets.create({ name: 'db', value: 'former-value' })
      await cluster.apply({ ...service, spec: 1 })
      await cluster.settled()
      const restore = await cluster.backUp()
      await cluster.apply({ ...service, spec: 2 })
      await cluster.settled()
      const reconnect = cluster.bed.disconnect(cluster.nodes['a']!)
      await restore()
      if (when === 'after') await cluster.apply({ ...service, spec: 2 })
      await cluster.manager.secrets.update('db', 'present-value')
      if (when === 'before') await cluster.apply({ ...service, spec: 2 })
      await cluster.pass(2000)
      expect(cluster.running()).toMatchObject([{ spec: 2, value: 'former-value' }])
      reconnect()
      await cluster.settled()
      expect(cluster.running()).toMatchObject([{ spec: 2, value: 'present-value' }])
    },
  )

  it.each(['no rotation', 'a rotation'])(
    'status names a copy that starts with a lost value after the restore, during %s',
    async (during) => {
      await using cluster = await openServiceBed({ a: 'api' })
      await cluster.manager.secrets.create({ name: 'db', value: 'former-value' })
      await cluster.apply({ replicas: 1, secrets: { db: 'db' } })
      await cluster.settled()
      const restore = await cluster.backUp()
      await cluster.manager.secrets.update('db', 'lost-value')
      await cluster.pass(2000)
      await restore()
      const change = (): Promise<void> => Promise.reject(new Error('the database refuses'))
      if (during === 'a rotation')
        await expect(cluster.drive(cluster.manager.secrets.rotate('db', { change }))).rejects.toThrow()
      await cluster.apply({ replicas: 2, secrets: { db: 'db' } })
      await cluster.settled()
      const heldBack = () =>
        cluster.manager.secrets.inspect('db').conditions?.flatMap(({ taskId }) => taskId ?? []) ?? []
      expect(cluster.running().at(-1)).toMatchObject({ value: 'lost-value' })
      expect(new Set(heldBack())).toEqual(new Set(cluster.running().map(({ taskId }) => taskId)))
      if (during === 'a rotation') return
      await cluster.manager.secrets.update('db', 'third-value')
      await cluster.apply({ replicas: 3, secrets: { db: 'db' } })
      await cluster.settled()
      expect(heldBack()).toEqual([])
    },
  )

  it('newer copies keep running, and status names them until the operator gives the definition again', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.apply({ replicas: 1, spec: 1 })
    await cluster.settled()
    const restore = await cluster.backUp()
    await cluster.apply({ replicas: 2, spec: 2 })
    await cluster.settled()
    const before = [...cluster.running()]
    await restore()
    expect(cluster.running()).toEqual(before)
    const newer = { kind: 'service-failing', service: 'shop' }
    expect((await cluster.manager.status()).conditions).toMatchObject([newer, newer])
    await cluster.apply({ replicas: 2, spec: 2 })
    await cluster.settled()
    expect(cluster.running()).toMatchObject([{ spec: 2 }, { spec: 2 }])
    expect(cluster.runs.filter(({ spec }) => spec === 1)).toHaveLength(1)
    expect((await cluster.manager.status()).conditions).toEqual([])
  })

  it.each(['crashes', 'is removed', 'crashes while the manager is away', 'crashes during an update without a node'])(
    'a newer copy that %s does not restart with the definition of the backup',
    async (way) => {
      await using cluster = await openServiceBed({ a: 'api' })
      await cluster.apply({ replicas: 1, spec: 1 })
      await cluster.settled()
      const restore = await cluster.backUp()
      await cluster.apply({ replicas: 1, spec: 2 })
      await cluster.settled()
      const { crash, taskId } = cluster.running()[0]!
      await cluster.manager.close()
      if (way.includes('away')) crash()
      await restore()
      if (way.includes('update')) await cluster.apply({ replicas: 1, spec: 2, zone: 'typo' })
      if (way === 'is removed') await cluster.manager.tasks.remove(taskId)
      else crash()
      await cluster.pass(10_000)
      const reason: unknown = expect.stringContaining(way.includes('update') ? 'typo' : 'backup, and has ended')
      expect(cluster.manager.services.inspect('shop')).toMatchObject({ state: 'waiting', running: 0, reason })
      expect((await cluster.manager.status()).conditions).toMatchObject([{ kind: 'service-failing', service: 'shop' }])
      await cluster.apply({ replicas: 1, spec: 2 })
      await cluster.settled()
      expect(cluster.runs.map(({ spec }) => spec)).toEqual([1, 2, 2])
      expect((await cluster.manager.status()).conditions).toEqual([])
    },
  )

  it('a drain does not move a newer copy, and a restart of the service returns to the backup', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.apply({ replicas: 1, spec: 1 })
    await cluster.settled()
    await cluster.open('b', 'api')
    const restore = await cluster.backUp()
    await cluster.apply({ replicas: 1, spec: 2 })
    await cluster.settled()
    await restore()
    expect(cluster.manager.services.inspect('shop').reason).toContain(
      'newer than the restored backup, and keeps running',
    )
    await cluster.manager.nodes.drain(cluster.nodes['a']!.id)
    await cluster.pass(10_000)
    expect(cluster.running()).toMatchObject([{ node: 'a', spec: 2 }])
    await cluster.manager.services.restart('shop')
    await cluster.settled()
    expect(cluster.running()).toMatchObject([{ node: 'b', spec: 1 }])
  })

  it('status names a service that the backup lacks also after its copy has ended', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    const restore = await cluster.backUp()
    await cluster.apply({ replicas: 1 })
    await cluster.settled()
    await restore()
    cluster.running()[0]!.crash()
    await cluster.pass(2000)
    const reason: unknown = expect.stringContaining('has ended')
    expect((await cluster.manager.status()).conditions).toMatchObject([{ service: 'shop', reason }])
    await cluster.apply({ replicas: 1 })
    await cluster.settled()
    expect((await cluster.manager.status()).conditions).toEqual([])
  })

  it('a service that the backup lacks keeps running, and a copy that is removed meanwhile is not adopted again', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    const restore = await cluster.backUp()
    await cluster.apply({ replicas: 1 })
    await cluster.settled()
    await restore()
    const [run] = cluster.running()
    const reconnect = cluster.bed.disconnect(cluster.nodes['a']!)
    await cluster.manager.tasks.remove(run!.taskId)
    reconnect()
    await cluster.pass(20_000)
    expect([cluster.runs.length, cluster.running()]).toEqual([1, []])
  })

  it.each(['created anew', 'updated'])(
    'a node keeps a secret that was %s, and first read, after the backup',
    async (way) => {
      await using cluster = await openServiceBed({ a: 'api' })
      const { id: nodeId, secrets } = cluster.nodes['a']!
      const create = async (value: string): Promise<void> => {
        await cluster.manager.secrets.create({ name: 'key', value })
        await cluster.manager.secrets.grant('key', { nodeId })
      }
      const read = async (): Promise<string> => String(await cluster.drive(secrets.get('key')))
      await create('leaked-value')
      const restore = await cluster.backUp()
      if (way === 'updated') await cluster.manager.secrets.update('key', 'present-value')
      else {
        await cluster.manager.secrets.revoke('key', { nodeId })
        await cluster.manager.secrets.remove('key')
        await create('present-value')
      }
      await read()
      await restore()
      expect(await read()).toBe('present-value')
      expect((await cluster.manager.status()).conditions).toMatchObject([{ kind: 'node-held-back', secret: 'key' }])
      await cluster.manager.secrets.update('key', 'third-value')
      await cluster.pass(2000)
      expect(await read()).toBe('third-value')
    },
  )
})
