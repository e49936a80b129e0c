import { describe, expect, it } from 'vitest'
import { leasingSource } from '../../../support/leasing-source.ts'
import { openServiceBed } from './service-bed.ts'

const secrets = { db: 'db' }

describe('a secret of a service', () => {
  it('must exist and allow the service and its zone', async () => {
    await using cluster = await openServiceBed({})
    await expect(cluster.apply({ secrets })).rejects.toThrowCode('NOT_FOUND')
    await cluster.manager.secrets.create({ name: 'db', value: 'one', zone: 'api', service: 'shop' })
    await expect(cluster.apply({ secrets, zone: 'web' })).rejects.toThrowCode('SECRET_WRONG_ZONE')
    await expect(cluster.apply({ secrets, name: 'other' })).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await expect(cluster.apply({ secrets: { db: { name: 'db', version: 2 } } })).rejects.toThrowCode(
      'SECRET_VERSION_UNKNOWN',
    )
  })

  it('keeps the copies in its zone, even if no node is left there', async () => {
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

  it('cannot be removed or replaced, and names the service as a reader, also while no copy runs', async () => {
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

  it('stays in the blast radius of a lost node until its next value, which the abandoned copy does not get', async () => {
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

  it('restarts the copies only if the service asks for that, and a rotation then finishes', async () => {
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

  it('that has expired keeps a copy from starting, with the reason, until it has a new value', async () => {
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

  it('from a source is leased for each copy once the source answers, and is revoked with the service', async () => {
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
