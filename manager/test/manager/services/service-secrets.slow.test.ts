import { describe, expect, it } from 'vitest'
import { leasingSource } from '../../support/leasing-source.ts'
import { openServiceBed } from './service-bed.ts'

const secrets = { db: 'db' }

describe('secrets of services', () => {
  it('a service is refused if its secret does not exist, or if the secret is restricted to another zone or service', async () => {
    await using cluster = await openServiceBed({})
    await expect(cluster.apply({ secrets })).rejects.toThrowCode('NOT_FOUND')
    await cluster.manager.secrets.create({ name: 'db', value: 'one', zone: 'api', service: 'shop' })
    await expect(cluster.apply({ secrets, zone: 'web' })).rejects.toThrowCode('SECRET_WRONG_ZONE')
    await expect(cluster.apply({ secrets, name: 'other' })).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await expect(cluster.apply({ secrets: { db: { name: 'db', version: 2 } } })).rejects.toThrowCode(
      'SECRET_VERSION_UNKNOWN',
    )
  })

  it('a service whose secret is restricted to a zone starts no copy outside that zone, even if the zone has no nodes left', async () => {
    await using cluster = await openServiceBed({ a: 'api', w: 'web' })
    const { manager } = cluster
    await manager.secrets.create({ name: 'db', value: 'one', zone: 'api' })
    await cluster.apply({ secrets })
    await cluster.settled()
    await manager.nodes.evict(cluster.nodes['a']!.id)
    await cluster.pass(60_000, 10_000)
    expect(cluster.runs.map(({ node }) => node)).toEqual(['a', 'a', 'a'])
    expect(manager.services.inspect('shop')).toMatchObject({
      state: 'waiting',
      reason: expect.stringContaining('zone api') as string,
    })
  })

  it('a secret that a service uses cannot be removed or replaced, even while no copy of the service runs', async () => {
    await using cluster = await openServiceBed({})
    const { manager } = cluster
    await manager.secrets.create({ name: 'db', value: 'one' })
    await cluster.apply({ secrets })
    await expect(manager.secrets.remove('db')).rejects.toThrow('the service shop needs the secret')
    await expect(manager.secrets.create({ name: 'db', value: 'two', zone: 'web', replace: true })).rejects.toThrowCode(
      'SECRET_IN_USE',
    )
    expect(JSON.stringify(manager.secrets.explain('db'))).toContain('"kind":"service","id":"shop"')
    expect(manager.services.list({ secret: 'db' })).toMatchObject([{ secrets: [{ name: 'db', target: 'db' }] }])
    await cluster.apply()
    await manager.secrets.remove('db')
  })

  it("blastRadius lists a service's secret for a lost node until the secret is updated, and the lost node does not get the new value", async () => {
    await using cluster = await openServiceBed({ a: 'api', b: 'api' })
    const { manager } = cluster
    const { id } = cluster.nodes['a']!
    await manager.secrets.create({ name: 'db', value: 'one' })
    await cluster.apply({ secrets, replicas: 2 })
    await cluster.settled()
    const reconnect = cluster.bed.disconnect({ id })
    await cluster.pass(60_000, 2000)
    await cluster.settled()
    const exposed = async (): Promise<boolean> =>
      JSON.stringify(await manager.nodes.blastRadius(id)).includes('"kind":"secret"')
    expect(await exposed()).toBe(true)
    await manager.secrets.update('db', 'two')
    reconnect()
    await cluster.pass(20_000, 2000)
    expect([cluster.places(), await exposed()]).toEqual(['bb', false])
    expect(manager.secrets.receipts().filter(({ nodeId, version }) => nodeId === id && version === 2)).toEqual([])
  })

  it('a secret update or rotation restarts the copies of a service only if restartOnSecretChange is set', async () => {
    await using cluster = await openServiceBed({ a: 'api', b: 'api' })
    const { manager } = cluster
    const values = (): readonly unknown[] => cluster.running().map(({ value }) => value)
    await manager.secrets.create({ name: 'db', value: 'one' })
    await cluster.apply({ secrets })
    await cluster.settled()
    await manager.secrets.update('db', 'two')
    await cluster.settled()
    expect(values()).toEqual(['one', 'one', 'one'])
    await cluster.apply({ secrets, restartOnSecretChange: true })
    await cluster.settled()
    expect(values()).toEqual(['two', 'two', 'two'])
    await cluster.drive(manager.secrets.rotate('db', { value: 'three', change: () => Promise.resolve() }))
    await cluster.settled()
    expect([values(), cluster.runs.length]).toEqual([['three', 'three', 'three'], 9])
  })

  it('a service with an expired secret reports the reason, and starts no copy until the secret has a new value', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    const { manager } = cluster
    await manager.secrets.create({ name: 'db', value: 'one' })
    await manager.secrets.update('db', 'two', { expiresInMs: 1000 })
    await cluster.pass(2000)
    await cluster.apply({ secrets, replicas: 1 })
    await cluster.pass(5000)
    expect(manager.services.inspect('shop').reason).toMatch(/^a copy cannot be created: .*expired/)
    await manager.secrets.update('db', 'three')
    await cluster.settled()
    expect(cluster.runs).toMatchObject([{ value: 'three' }])
  })

  it('a service without a zone runs only in the permitted zone if the service reads a zone-restricted source path', async () => {
    let source = leasingSource()
    await using cluster = await openServiceBed({ a: 'api', w: 'web' }, (now) => ({
      sources: { vault: (source = leasingSource(now)) },
    }))
    source.values.set('creds', 'user-%')
    await cluster.manager.secrets.create({ name: 'limited', from: 'vault:creds', zone: 'api' })
    await cluster.apply({ secrets: { db: 'vault:creds' }, replicas: 2 })
    await cluster.settled()
    expect(cluster.places()).toBe('aa')
  })

  it('each service copy gets its own lease of a dynamic secret, and removing the service revokes the leases', async () => {
    let source = leasingSource()
    await using cluster = await openServiceBed({ a: 'api' }, (now) => ({
      sources: { vault: (source = leasingSource(now)) },
    }))
    source.values.set('creds', 'user-%')
    source.isDown = true
    await cluster.apply({ secrets: { db: 'vault:creds' }, replicas: 2 })
    await cluster.pass(3000)
    expect(cluster.manager.services.inspect('shop')).toMatchObject({
      state: 'waiting',
      secrets: [{ name: 'vault:creds' }],
    })
    source.isDown = false
    await cluster.settled()
    expect(
      cluster
        .running()
        .map(({ value }) => value)
        .sort(),
    ).toEqual(['user-1', 'user-2'])
    await cluster.manager.services.remove('shop')
    await cluster.pass(30_000, 2000)
    expect([source.leases.size, cluster.manager.secrets.list()]).toEqual([0, []])
  })
})
