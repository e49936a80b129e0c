import * as id from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { DAY_MS, HOUR_MS, newId, PureHost, START } from '../support/pure-host.ts'

type Files = Awaited<ReturnType<PureHost['service']>>

/** Verifies the chain of one service with the roots of another. */
const verify = (host: PureHost, { chain }: Files, { serviceRoots }: Files, more: object = {}) =>
  id.verifyService(chain, { ...host.ports, ...host.cluster.trust, serviceRoots, service: 'web', ...more })

describe('the certificate of a service', () => {
  it('names the service, its node and the zone', async () => {
    const host = await PureHost.found()
    const node = await host.join({ zone: 'pay' })
    const web = await host.service(node)
    expect(await verify(host, web, web, { zone: 'pay' })).toEqual({ service: 'web', zone: 'pay', nodeId: node.nodeId })
    await expect(verify(host, web, web, { zone: 'shop' })).rejects.toThrowCode('PEER_WRONG_ZONE')
    await expect(verify(host, web, web, { service: 'db' })).rejects.toThrowCode('PEER_WRONG_SPIFFE_ID')
    await expect(verify(host, web, web, { clusterId: newId() })).rejects.toThrowCode('PEER_WRONG_TRUST_DOMAIN')
    await expect(verify(host, { ...web, chain: [] as never }, web)).rejects.toThrowCode('PEER_CHAIN_INVALID')
  })

  it('does not pass for that of a node, nor the other way round', async () => {
    const host = await PureHost.found()
    const node = await host.join({ spiffeId: id.parseSpiffeId(`spiffe://${host.clusterId}/service/web`) })
    const web = await host.service(node)
    await expect(host.verify(web.chain)).rejects.toThrow(id.IdentityError)
    await expect(verify(host, { ...web, chain: node.chain }, web)).rejects.toThrowCode('PEER_UNTRUSTED')
    await expect(host.service(node, { service: 'swarm-manager' })).rejects.toThrow('reserved')
  })

  it('needs a node that has not expired, and expires with it', async () => {
    const host = await PureHost.found()
    const node = await host.join({ lifetimeMs: HOUR_MS })
    await expect(host.service({ nodeId: newId() })).rejects.toThrowCode('NODE_UNKNOWN')
    await expect(host.service(node, { lifetimeMs: HOUR_MS + 1 })).rejects.toThrow(TypeError)
    host.now += HOUR_MS - 1
    const { chain } = await host.service(node)
    expect(id.parseCertificate(chain).notAfter).toBe(START + HOUR_MS)
    host.now += 1
    await expect(host.service(node)).rejects.toThrowCode('PEER_EXPIRED')
  })

  it('is refused with stale evictions, and after the eviction of its node', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    host.now += 2 * DAY_MS
    const web = await host.service(node)
    await expect(verify(host, web, web, node.trust)).rejects.toThrowCode('EVICTIONS_STALE')
    host.evict(node)
    await expect(verify(host, web, web)).rejects.toThrowCode('PEER_EVICTED')
  })
})

describe('the old service root', () => {
  it('stays for an hour, also through two quick rotations', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const services = [await host.service(node)]
    for (const _rotation of [1, 2]) {
      await host.rotate()
      await host.follow(node)
      services.push(await host.service(node))
      host.finish()
    }
    for (const caller of services) for (const callee of services) await verify(host, caller, callee)
    host.now += HOUR_MS + 1
    expect(id.parseCertificateChain((await host.service(node)).serviceRoots)).toHaveLength(1)
  })

  it('ends with a drop-root that a finish has overtaken', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const old = await host.service(node)
    const oldRoot = host.cluster.trustBundle
    await host.rotate()
    await host.follow(node)
    host.finish()
    host.dropRoot(oldRoot)
    await expect(verify(host, old, await host.service(node))).rejects.toThrowCode('PEER_UNTRUSTED')
    expect(host.dropRoot(oldRoot)).toEqual([])
    expect(host.events.reduce(id.clusterRegistry.evolve, host.cluster)).toEqual(host.cluster)
  })

  it('stays during a long rotation, and ends at once with a leaked root', async () => {
    const host = await PureHost.found()
    const node = await host.join()
    const old = await host.service(node)
    await host.rotate({ exposed: true })
    await host.follow(node)
    await verify(host, old, await host.service(node))
    host.dropRoot()
    await expect(verify(host, old, await host.service(node))).rejects.toThrowCode('PEER_UNTRUSTED')
  })
})
