import { describe, expect, it } from 'vitest'
import { MINUTE_MS, openBed } from './restore-bed.ts'

// A manager that recorded a restore when such a node returns would take the operator's changes for part of the backup.

type Cluster = Awaited<ReturnType<typeof openBed>>

async function replaceSecret({ manager }: Cluster, value: string): Promise<void> {
  await manager().secrets.revoke('db')
  await manager().secrets.remove('db')
  await manager().secrets.import(`db=${value}`, { grant: { zone: 'api' } })
}

/** Makes more writes than the operator makes after the dump is back. */
async function writeMuch({ manager }: Cluster): Promise<void> {
  for (let count = 0; count < 20; count += 1) await manager().tokens.create({ role: 'worker' })
}

describe('a node that returns late to a manager that runs on a dump', () => {
  async function loseDeploy() {
    const cluster = await openBed()
    const shop = await cluster.openShop()
    const putBack = await cluster.dump()
    await writeMuch(cluster)
    await shop.deploy(2)
    const reconnect = cluster.bed.disconnect(shop.worker)
    await putBack()
    shop.steps.length = 0
    return { ...cluster, ...shop, reconnect }
  }

  it('stops the copy of a service that the operator has removed meanwhile', async () => {
    const { bed, manager, soon, steps, reconnect } = await loseDeploy()
    await manager().services.remove('shop')
    reconnect()
    await soon('the stop', () => steps.length > 0)
    await bed.advance(MINUTE_MS)
    expect(steps).toEqual(['stop 2'])
  })

  it('takes the update of a service that the operator has made meanwhile', async () => {
    const { bed, soon, steps, apply, reconnect } = await loseDeploy()
    await apply(3)
    reconnect()
    await soon('the update', () => steps.length > 1)
    await bed.advance(MINUTE_MS)
    expect(steps.toSorted()).toEqual(['start 3', 'stop 2'])
  })

  it('takes the value that the operator has given a secret meanwhile', async () => {
    const cluster = await openBed()
    const { bed, manager, join, dump, soon, read } = cluster
    const node = await join('node')
    const putBack = await dump()
    await writeMuch(cluster)
    await replaceSecret(cluster, 'stork')
    expect(await read(node)).toBe('stork')
    const reconnect = bed.disconnect(node)
    await putBack()
    await manager().secrets.update('db', 'kingfisher')
    reconnect()
    await soon('the new value', async () => (await read(node)) === 'kingfisher')
  })
})

it('a node that was cut off takes a secret that was created anew before a restart of the manager', async () => {
  const cluster = await openBed()
  const { bed, join, restart, soon, read, warning } = cluster
  const node = await join('node')
  expect(await read(node)).toBe('amber')
  const reconnect = bed.disconnect(node)
  await replaceSecret(cluster, 'kingfisher')
  await restart()
  reconnect()
  await soon('the new value', async () => (await read(node)) === 'kingfisher')
  expect(await warning('restored')).toBeUndefined()
})

it("a visit to a copy of the manager's disk keeps no removed service running, and reports no restore", async () => {
  const cluster = await openBed()
  const { bed, manager, openShop, dump, soon, read, warning } = cluster
  const { worker, steps } = await openShop()
  const returnToProduction = await dump()
  await writeMuch(cluster)
  await replaceSecret(cluster, 'dummy')
  expect(await read(worker)).toBe('dummy')
  const reconnect = bed.disconnect(worker)
  await returnToProduction()
  await manager().services.remove('shop')
  reconnect()
  await soon('the stop', () => steps.length > 1)
  expect([steps, await warning('restored')]).toEqual([['start 1', 'stop 1'], undefined])
})
