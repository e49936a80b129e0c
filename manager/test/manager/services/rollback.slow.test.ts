import { describe, expect, it } from 'vitest'
import { leasingSource } from '../../support/leasing-source.ts'
import { openServiceBed } from './service-bed.ts'

type Cluster = Awaited<ReturnType<typeof openServiceBed>>

const specsOf = (cluster: Cluster): readonly unknown[] => cluster.running().map(({ spec }) => spec)

async function failUpdate(cluster: Cluster, fields: Parameters<Cluster['apply']>[0]): Promise<void> {
  await cluster.apply({ spec: 'broken', monitorMs: 5000, ...fields })
  await expect(cluster.settled()).rejects.toThrowCode('SERVICE_UPDATE_STOPPED')
  await cluster.pass(3000)
}

describe('the return to a former version', () => {
  it('the only copy comes back after each failed update, with a secret that the new version does not name', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    const { secrets, services } = cluster.manager
    await secrets.create({ name: 'db', value: 'one' })
    await cluster.apply({ replicas: 1, spec: 1, secrets: { db: 'db' } })
    await cluster.settled()
    for (const stopGraceMs of [1000, 2000]) {
      await failUpdate(cluster, { replicas: 1, stopGraceMs })
      expect(cluster.running()).toMatchObject([{ spec: 1, value: 'one' }])
    }
    expect(services.inspect('shop')).toMatchObject({ state: 'update-stopped', running: 1, spec: 'broken' })
    expect(services.inspect('shop').reason).toMatch(/; the former version runs$/)
    await expect(secrets.remove('db')).rejects.toThrowCode('SECRET_IN_USE')

    const starts = cluster.runs.length
    await services.rollback('shop')
    expect([(await cluster.settled()).spec, cluster.runs.length]).toEqual([1, starts])
    await expect(services.rollback('shop')).rejects.toThrowCode('NOT_FOUND')
  })

  it('copies that were already updated return too', async () => {
    await using cluster = await openServiceBed({ a: 'api', b: 'api' })
    await cluster.apply({ spec: 1 })
    await cluster.settled()
    await cluster.apply({ spec: 2, monitorMs: 5000 })
    while (specsOf(cluster).join() !== '1,2,2') await cluster.pass(500)
    cluster.running()[2]!.crash()
    await cluster.pass(20_000, 1000)
    expect(specsOf(cluster)).toEqual([1, 1, 1])
  })

  it('a rollback undoes the last finished update, which a restart does not count as, and keeps the number of copies', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    const { secrets, services } = cluster.manager
    await secrets.create({ name: 'db', value: 'one' })
    for (const fields of [{ spec: 1 }, { spec: 2, replicas: 2, secrets: { db: 'db' } }]) {
      await cluster.apply({ replicas: 1, monitorMs: 0, ...fields })
      await cluster.settled()
    }
    await services.restart('shop')
    await cluster.settled()
    await services.rollback('shop')
    await cluster.settled()
    expect(specsOf(cluster)).toEqual([1, 1])
    await secrets.remove('db')
    await expect(services.rollback('shop')).rejects.toThrowCode('NOT_FOUND')
    await expect(services.rollback('shop')).rejects.toThrow('needs the removed secret db for the file db')
    await secrets.create({ name: 'db', value: 'two' })
    await services.rollback('shop')
  })

  it('a new value of a secret restarts the former version, and does not try the failed update again', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.manager.secrets.create({ name: 'db', value: 'one' })
    const fields = { replicas: 1, secrets: { db: 'db' }, restartOnSecretChange: true }
    await cluster.apply({ ...fields, spec: 1 })
    await cluster.settled()
    await failUpdate(cluster, fields)
    const starts = cluster.runs.length
    await cluster.manager.secrets.update('db', 'two')
    await cluster.pass(3000)
    await cluster.manager.services.rollback('shop')
    await cluster.settled()
    expect(cluster.runs.slice(starts)).toMatchObject([{ spec: 1, value: 'two', isRunning: true }])
  })

  it('the old copy keeps running while the secret of its successor is expired, or missing at its source', async () => {
    let source = leasingSource()
    await using cluster = await openServiceBed({ a: 'api' }, (now) => ({
      sources: { vault: (source = leasingSource(now)) },
    }))
    const { secrets, services, tasks } = cluster.manager
    await secrets.create({ name: 'db', value: 'one' })
    await secrets.update('db', 'two', { expiresInMs: 1000 })
    await cluster.apply({ replicas: 1, spec: 1 })
    await cluster.settled()
    for (const db of ['db', 'vault:creds']) {
      await cluster.apply({ replicas: 1, spec: 2, secrets: { db } })
      await cluster.pass(3000)
      expect(services.inspect('shop').reason).toMatch(/^a copy cannot be created/)
      expect(cluster.runs).toMatchObject([{ spec: 1, isRunning: true }])
    }
    source.values.set('creds', 'user-%')
    await cluster.settled()
    await cluster.pass(30_000, 2000)
    expect([specsOf(cluster), source.leases.size, tasks.list().length]).toEqual([[2], 1, 2])
  })
})
