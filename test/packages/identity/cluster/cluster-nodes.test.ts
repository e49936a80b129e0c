import * as id from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { DAY_MS, decide, HOUR_MS, initial, newCsr, newId, PureHost, START } from '../support/pure-host.ts'

describe('a join', () => {
  it('records the node with its role, zone and expiry', async () => {
    const host = await PureHost.found()
    const { nodeId, chain } = await host.join({ role: 'manager', zone: 'pay', lifetimeMs: DAY_MS })
    const other = await host.join()
    expect(await host.verify(chain, other.trust)).toMatchObject({ nodeId, role: 'manager', zone: 'pay' })
    expect(id.clusterNodes(host.cluster, { now: START, nodeId })).toEqual([
      { nodeId, role: 'manager', zone: 'pay', expiresAt: START + DAY_MS, delaysRotation: false },
    ])
    expect(id.clusterNodes(host.cluster, host.ports)).toHaveLength(2)
    expect(id.clusterNodes(host.cluster, { now: START, nodeId: newId() })).toEqual([])
  })

  it('needs a root', async () => {
    const host = new PureHost()
    await expect(host.join()).rejects.toThrowCode('CLUSTER_MISSING')
    await expect(host.list()).rejects.toThrowCode('CLUSTER_MISSING')
    expect(() => id.clusterNodes(initial, host.ports)).toThrowCode('CLUSTER_MISSING')
    const eviction = { type: 'evict', nodeId: newId(), now: START, mayBeUnknown: true } as const
    expect(() => decide(initial, eviction)).toThrowCode('CLUSTER_MISSING')
  })

  it.each([{ role: 'manager' }, { zone: 'shop' }, { zone: undefined }] as const)('cannot change %o', async (change) => {
    const host = await PureHost.found()
    const { grant } = await host.join({ zone: 'pay' })
    await expect(host.certify({ ...grant, ...change })).rejects.toThrowCode('NODE_EXISTS')
  })
})

describe('a retry', () => {
  const grant = { nodeId: newId(), role: 'worker', lifetimeMs: 2 * DAY_MS } as const

  it('gets the same chain, and adds no event', async () => {
    const host = await PureHost.found()
    const csr = await newCsr()
    const chain = await host.certify(grant, csr)
    host.now += DAY_MS - 1
    const retry = await host.sign(grant, csr)
    expect(retry.chain).toBe(chain)
    expect(host.run(retry)).toEqual([])
  })

  it.each([
    ['after half of the lifetime', {}, DAY_MS],
    ['if the first came from a clock that was ahead', {}, -2 * HOUR_MS],
    ['for another lifetime', { lifetimeMs: 3 * DAY_MS }, 0],
    ['for a SPIFFE ID', { spiffeId: id.parseSpiffeId('spiffe://shop.test/web') }, 0],
  ])('gets a new chain %s', async (_when, change, laterMs) => {
    const host = await PureHost.found()
    host.now += DAY_MS
    const csr = await newCsr()
    const chain = await host.certify(grant, csr)
    host.now += laterMs
    expect(await host.certify({ ...grant, ...change }, csr)).not.toBe(chain)
  })
})

describe('a renewal', () => {
  it('is refused for the peer of another cluster', async () => {
    const host = await PureHost.found()
    const other = await PureHost.found()
    const peer = await other.verify((await other.join()).chain)
    await expect(host.sign(peer)).rejects.toThrowCode('PEER_WRONG_CLUSTER')
  })

  it('keeps the lifetime of the node, unless the grant has another', async () => {
    const host = await PureHost.found()
    const node = await host.join({ lifetimeMs: HOUR_MS })
    const remainingMs = async () => (await host.verify(node.chain)).notAfter - host.now
    for (const laterMs of [400, 999, 601]) {
      host.now += HOUR_MS / 2 + laterMs
      await host.renew(node)
    }
    expect(await remainingMs()).toBe(HOUR_MS)

    node.chain = await host.certify({ ...(await host.verify(node.chain)), lifetimeMs: DAY_MS })
    await host.renew(node)
    expect(await remainingMs()).toBe(DAY_MS)
  })

  it('is limited for each root', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    for (let count = 1; count < 16; count += 1) await host.renew(node)
    await expect(host.renew(node)).rejects.toThrowCode('RENEWALS_TOO_MANY')
    await host.rotate()
    await host.follow(node)
    expect(host.awaited()).toEqual([])
  })

  it('records a node that a restore has lost, which could not confirm before', async () => {
    const host = await PureHost.found()
    const backup = host.cluster
    const node = await host.join()
    host.cluster = backup
    await expect(host.confirm(node)).rejects.toThrowCode('PEER_UNKNOWN')
    await host.renew(node)
    expect(await host.confirm(node)).toEqual([])
  })

  it('forgets the expired certificates', async () => {
    const host = await PureHost.found()
    const { grant } = await host.join({ lifetimeMs: HOUR_MS })
    await host.certify(grant)
    const { length } = JSON.stringify(host.cluster)
    for (let count = 0; count < 10; count += 1) {
      host.now += 2 * HOUR_MS
      await host.certify(grant)
    }
    expect(JSON.stringify(host.cluster).length).toBeLessThan(length + 50)
  })
})

it('prune forgets a node a week after its expiry, but not at a time when each node has expired', async () => {
  const host = await PureHost.found()
  const stays = await host.join()
  await host.join({ lifetimeMs: DAY_MS })
  expect(host.prune(START + 91 * DAY_MS)).toEqual([])
  host.prune(START + 8 * DAY_MS)
  expect(id.clusterNodes(host.cluster, host.ports)).toHaveLength(2)
  host.prune(START + 8 * DAY_MS + 1)
  expect(id.clusterNodes(host.cluster, host.ports)).toMatchObject([{ nodeId: stays.nodeId }])
})
