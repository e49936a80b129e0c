import { X509Certificate } from 'node:crypto'
import { text } from 'node:stream/consumers'
import * as grpc from '@grpc/grpc-js'
import {
  type Ca,
  createManualClock,
  createNodeKey,
  type Identity,
  type JoiningIdentityOptions,
  type LocalSigner,
  memoryStore,
  openIdentity,
} from 'leastwise/identity/node'
import { createCsr, parseCsr } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { addKeyLink } from '../../../../../blocks/membership/src/recovery/key-links.ts'
import { createReturnRequest, returnClaimOf } from '../../../../../blocks/protocol/src/return-request.ts'
import { askGrpc, clientOn, serveCalls } from '../../grpc-support.ts'
import { post } from '../../host.ts'
import { HOUR_MS, noPeer, openWorld } from '../../return-support.ts'
import { closedAtEnd, machineOptions, memoryCa, newGrant, serve, testMachine } from '../../support.ts'

/** A worker whose key the test holds. */
async function member(ca: Ca, zone = 'pay') {
  const [key, { nodeId }] = [createNodeKey(), newGrant()]
  await ca.sign(await createCsr(key), { nodeId, role: 'worker', zone })
  return { key, nodeId }
}

/** Creates a request for a new key, with a link that `key` has signed for the node `linkedId`. */
async function returnOf(ca: Ca, { key, nodeId }: { key: LocalSigner; nodeId: string }, at: number, linkedId = nodeId) {
  const next = createNodeKey()
  const link = { clusterId: ca.clusterId, nodeId: linkedId, former: key, nextKey: next.publicKey }
  return await createReturnRequest(next, { nodeId, at, keyLinks: await addKeyLink(new Uint8Array(), link) })
}

/** Opens a worker whose certificate has expired an hour ago, by its own clock and by that of TLS. */
async function expiredWorker() {
  const [clock, store] = [createManualClock({ now: Date.now() - 2 * HOUR_MS }), memoryStore()]
  const ca = await memoryCa({ store, clock, lifetimeMs: HOUR_MS })
  const route: { renew: JoiningIdentityOptions['renew'] } = { renew: noPeer }
  const renew: typeof route.renew = async (csr, via) => await route.renew(csr, via)
  const me = closedAtEnd(await openIdentity({ ...machineOptions(ca), clock, renew, onRenewalFailed: () => undefined }))
  await clock.advance(2 * HOUR_MS)
  await expect(me.renewNow()).rejects.toThrowCode('IDENTITY_EXPIRED')
  return { ca, me, route, manager: closedAtEnd(await openIdentity({ store: memoryStore(), ca })) }
}

/** Serves `ca.renew`, and returns the `renew` function of a machine. */
const TRANSPORTS = {
  HTTPS: async (server: Identity, answer: (csr: string, peerOf: () => never) => Promise<string>) => {
    const url = await serve(server, async (incoming) => {
      const { csr } = JSON.parse(await text(incoming)) as { readonly csr: string }
      return await answer(csr, () => server.peerOf(incoming) as never)
    })
    return async (...[csr, via]: Parameters<JoiningIdentityOptions['renew']>) => await post(url, via, { csr })
  },
  gRPC: async (server: Identity, answer: (csr: string, peerOf: () => never) => Promise<string>) => {
    const target = await serveCalls(
      server,
      async (call) => await answer(call.request, () => server.peerOf(call) as never),
    )
    return async (...[csr, via]: Parameters<JoiningIdentityOptions['renew']>) => {
      const answered = await askGrpc(clientOn(via.grpcChannel(grpc, { target })), csr)
      if (answered.startsWith('-----')) return answered
      throw Object.assign(new Error(`7 PERMISSION_DENIED: ${answered}`), { code: 7, details: answered })
    }
  },
}

describe.each(Object.entries(TRANSPORTS))('ca.renew over %s', (_name, transport) => {
  it('lets an expired worker return, and then renew with its certificate', async () => {
    const { ca, me, route, manager } = await expiredWorker()
    route.renew = await transport(manager, ca.renew)
    await me.renewNow()
    expect(me.expiresAt).toBeGreaterThan(Date.now())
    await me.renewNow()
    expect(await ca.node(me.nodeId)).toMatchObject({ expiresAt: me.expiresAt })
  })

  it('tells an expired worker of its eviction', async () => {
    const { ca, me, route, manager } = await expiredWorker()
    route.renew = await transport(manager, ca.renew)
    await ca.evict(me.nodeId)
    await expect(me.renewNow()).rejects.toThrow('NODE_EVICTED')
    expect(me.isEvicted).toBe(true)
  })

  it('a man in the middle or an evicted manager gets no request, and cannot tell a worker that it is evicted', async () => {
    const { ca, me, route } = await expiredWorker()
    const evicted = await testMachine(ca, 'manager')
    await ca.evict(evicted.nodeId)
    await me.updateEvictions(await ca.evictions())
    const seen: string[] = []
    for (const server of [await testMachine(await memoryCa(), 'manager'), await testMachine(ca), evicted]) {
      route.renew = await transport(
        server,
        async (csr) => await Promise.resolve(seen.push(csr)).then(() => 'NODE_EVICTED'),
      )
      await expect(me.renewNow()).rejects.toThrowCode('IDENTITY_EXPIRED')
    }
    expect([seen, me.isEvicted]).toEqual([[], false])
  })
})

describe('ca.renew against attackers', () => {
  it('an external attacker with a key of its own returns as no node', async () => {
    const { clock, server } = await openWorld()
    const { ca } = server
    const [{ nodeId }, key, at] = [await member(ca), createNodeKey(), clock.now()]
    const requests = [
      await returnOf(ca, { key, nodeId }, at),
      await createReturnRequest(key, { nodeId, at, keyLinks: new Uint8Array() }),
      await createReturnRequest(key, { nodeId, at, keyLinks: new Uint8Array(999).fill(7) }),
    ]
    for (const request of requests)
      await expect(ca.renew(request, noPeer)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    await expect(ca.renew(await returnOf(ca, { key, ...newGrant() }, at), noPeer)).rejects.toThrowCode('NODE_UNKNOWN')
  })

  it('an internal attacker with a recorded request cannot put its own key into it, or use it after an hour', async () => {
    const { clock, server } = await openWorld()
    const { ca } = server
    const recorded = await returnOf(ca, await member(ca), clock.now())
    const own = await createReturnRequest(createNodeKey(), returnClaimOf(recorded)!)
    await expect(ca.renew(own, noPeer)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    const changed = Buffer.from(recorded.der)
    changed[changed.indexOf(String(clock.now())) + 12]! ^= 1
    await expect(ca.renew(parseCsr(changed), noPeer)).rejects.toThrowCode('CSR_SIGNATURE_INVALID')

    const replayed = new X509Certificate(await ca.renew(recorded, noPeer))
    expect(replayed.publicKey.export({ type: 'spki', format: 'der' })).toEqual(Buffer.from(recorded.publicKey))
    await clock.advance(HOUR_MS + 1)
    await expect(ca.renew(recorded, noPeer)).rejects.toThrowCode('RECOVERY_CHALLENGE_EXPIRED')
    const early = await returnOf(ca, await member(ca), clock.now() + HOUR_MS + 1)
    await expect(ca.renew(early, noPeer)).rejects.toThrowCode('RECOVERY_CHALLENGE_EXPIRED')
  })

  it('a malicious worker returns as no other node, and in no other zone', async () => {
    const { clock, server } = await openWorld()
    const { ca } = server
    const [victim, own] = [await member(ca), await member(ca, 'web')]
    for (const linkedId of [own.nodeId, victim.nodeId]) {
      const request = await returnOf(ca, { ...own, nodeId: victim.nodeId }, clock.now(), linkedId)
      await expect(ca.renew(request, noPeer)).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
    }
    const { subjectAltName } = new X509Certificate(await ca.renew(await returnOf(ca, own, clock.now()), noPeer))
    expect(subjectAltName).toBe(`DNS:swarm-worker, DNS:${own.nodeId}.web.${ca.clusterId}`)
  })

  it('a malicious worker cannot let two copies of its key return at the same time', async () => {
    const { clock, server } = await openWorld()
    const { ca } = server
    const own = await member(ca)
    const requests = [await returnOf(ca, own, clock.now()), await returnOf(ca, own, clock.now())]
    const results = await Promise.allSettled(requests.map(async (request) => await ca.renew(request, noPeer)))
    expect(results.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected'])
  })

  it.each([
    ['an eviction', 'NODE_EVICTED', async (ca: Ca, nodeId: string) => await ca.evict(nodeId)],
    ['a promotion', 'IDENTITY_EXPIRED', async (ca: Ca, nodeId: string) => await ca.setRole(nodeId, 'manager')],
  ])('a malicious worker loses the race of its return with %s', async (_what, code, change) => {
    const key = createNodeKey()
    let duringSigning = async (): Promise<unknown> => await Promise.resolve()
    const sign = async (bytes: Uint8Array) => await duringSigning().then(() => key.sign(bytes))
    const ca = await memoryCa({ key: { keyType: key.keyType, publicKey: key.publicKey, sign } })
    const own = await member(ca)
    duringSigning = async () => await change(ca, own.nodeId)
    await expect(ca.renew(await returnOf(ca, own, Date.now()), noPeer)).rejects.toThrowCode(code)
  })
})
