import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { admit, type ExactFields, isBarredFromService, type TaskNode } from 'leastwise/trust'
import { describe, expect, it } from 'vitest'
import { createSealingZone } from './sealing-support.ts'

async function openRepository() {
  const zone = await createSealingZone()
  await zone.seal('db', 'one')
  const ask = async (fields: ExactFields, node: TaskNode = { zone: 'pay' }) => {
    const verdict = admit(
      await zone.verified(),
      { image: null, command: ['bill'], wants: {}, fields },
      node,
      Date.now(),
    )
    return verdict.allowed
  }
  return { ...zone, ask }
}

describe('the zone of signed work', () => {
  it("is compared with the node's own zone, or else with the zone of its certificate", async () => {
    const { publisher, ask } = await openRepository()
    await publisher.sign({ bill: { command: ['bill'], zone: 'test' } })
    for (const node of [{ zone: 'test' }, { zone: null, certifiedZone: 'test' }]) expect(await ask({}, node)).toBe(true)
    for (const node of [{ zone: 'pay', certifiedZone: 'test' }, { zone: null, certifiedZone: 'pay' }, { zone: null }])
      expect(await ask({}, node)).toBe(false)
    await expect(publisher.sign({ bill: { command: ['bill'], zone: '../x' } })).rejects.toThrowCode('ZONE_MALFORMED')
  })

  it('is stored beside the statement', async () => {
    const { publisher, published } = await openRepository()
    await publisher.sign({ bill: { command: ['bill'], zone: 'test' } })
    const newest = readdirSync(published).findLast((name) => name.endsWith('.targets.json'))!
    expect(JSON.parse(readFileSync(join(published, newest), 'utf8'))).toHaveProperty('signed.targets.bill.custom', {
      leastwise: { command: ['bill'], files: {}, kind: 'program', may: {}, signed: expect.any(Number) as number },
      'leastwise.zone': 'test',
    })
  })
})

describe('work without a zone', () => {
  it('gets no plain value under the name of a sealed secret or of its file', async () => {
    const { publisher, ask } = await openRepository()
    await publisher.sign({
      bill: { command: ['bill'], zone: 'pay', sealed: { password: 'db' } },
      anywhere: { command: ['bill'], may: { secrets: ['*'] } },
    })
    for (const secrets of [{ db: 'x' }, { x: 'DB' }, { 'db.next': 'x' }, { password: 'x' }])
      expect([await ask({ secrets }), await ask({ secrets }, { zone: 'test' })]).toEqual([false, true])
    expect([await ask({ secrets: { url: 'url' } }), await ask({})]).toEqual([true, true])
    await publisher.sign({ wanted: { command: ['bill'], zone: 'pay', secrets: { db: 'x' } } })
    expect(await ask({ secrets: { db: 'x' } })).toBe(true)
  })

  it('shares nothing with a service that has sealed secrets in the zone', async () => {
    const { publisher, verified } = await openRepository()
    const [image, sealed] = [
      { sha256: 'a'.repeat(64), length: 3 },
      { zone: 'pay', sealed: { db: 'db' } },
    ]
    await publisher.sign({
      'registry.test/shop:1': { image, service: 'shop', ...sealed },
      'registry.test/shop:2': { image, service: 'shop' },
      'registry.test/shop:3': { image, service: 'shop', zone: 'pay' },
      'registry.test/db:1': { image, ...sealed },
      'registry.test/db:2': { image },
      'registry.test/cache:1': { image },
    })
    const repository = await verified()
    const isBarred = (name: string, service: string, zone = 'pay'): boolean =>
      isBarredFromService(repository, `registry.test/${name}`, service, zone)
    expect([isBarred('shop:2', 'shop'), isBarred('db:2', 'store')]).toEqual([true, true])
    expect([
      isBarred('shop:1', 'shop'),
      isBarred('shop:3', 'shop'),
      isBarred('shop:2', 'shop', 'test'),
      isBarred('cache:1', 'cache'),
    ]).not.toContain(true)
  })
})
