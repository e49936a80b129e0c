// Each test steals a key, derives more from it, follows docs/operations/after-a-leak.md, and tries all again.
import { selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { leafIn, renewPair, serveHost, servePair, visit, watchPairs } from '../blocks/machine/hosts/support.ts'
import { newCsr } from '../blocks/machine/support.ts'
import { ANONYMOUS, call } from '../blocks/protocol/support.ts'
import { until } from '../support/until.ts'
import { keyOf, openBlocksCluster } from './support/blocks-cluster.ts'

describe('the clients of a web server after the steps for a leak', () => {
  it('refuse its leaked key once they have dropped the old root, and accept the real server', async () => {
    const { server, url, honest, events, read, awaitRotation, expectRecovery } = await openBlocksCluster()
    const [web, oldRoot] = [await serveHost(honest), server.ca.trustBundle]

    // Steal
    const stolen = web.pairs[0]!
    const [impostor, asClient] = [await servePair(stolen), { ...ANONYMOUS, ...stolen }]
    expect(await visit(impostor, oldRoot)).toBe('served')

    // Derive: the key gives no secret and no further certificate.
    expect(await read(asClient)).toBe('refused')
    for (const route of ['host', 'renew'])
      expect(await call(url, route, asClient, { csr: await newCsr() })).toEqual({ code: 'PEER_PROFILE_INVALID' })

    // Recover
    const issued = events.filter(({ event }) => event === 'host-certificate-issued')
    expect(issued).toMatchObject([{ nodeId: honest.nodeId, notAfter: leafIn(stolen).notAfter }])
    expect((await renewPair(honest, web.pairs)).key).not.toBe(stolen.key)
    expect(await visit(impostor, oldRoot), 'a renewal revokes nothing').toBe('served')
    const key = createNodeKey()
    const { pem: root } = await selfSignedRoot(key, { ...systemPorts, commonName: 'Example root 2' })
    await server.ca.rotateRoot({ root, key: exportPrivateKey(key) })
    await awaitRotation()
    await until('a host certificate of the new root', async () => (await visit(web.url, root)) === 'served')

    // Verify. The thief may add the cross-signed root, which is public.
    const bridged = await servePair({ ...stolen, cert: stolen.cert + web.pairs.at(-1)!.cert })
    const also = async (): Promise<void> => {
      for (const thief of [impostor, bridged]) expect(await visit(thief, root)).toMatch(/^UNABLE_TO_/)
      expect(await visit(web.url, root)).toBe('served')
    }
    await expectRecovery({ refused: [asClient], value: 'old', also })
  })

  it('still accept an evicted machine, which gets no further certificate, for a week at most', async () => {
    const { server, url, invite, start } = await openBlocksCluster()
    const thief = await start((await invite()).token)
    const [[pair], key] = [await watchPairs(thief), keyOf(thief)]
    await server.ca.evict(thief.nodeId)
    expect(await call(url, 'host', key, { csr: await newCsr() })).toEqual({ code: 'PEER_EVICTED' })
    expect(await visit(await servePair(pair!), server.ca.trustBundle)).toBe('served')
    expect(leafIn(pair!).notAfter).toBeLessThanOrEqual(Date.now() + 7 * 86_400_000)
  })
})
