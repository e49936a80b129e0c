import { createCsr, selfSignedRoot } from 'leastwise/identity'
import {
  type BlockEvent,
  type CaOptions,
  createManualClock,
  createNodeKey,
  exportPrivateKey,
  memoryStore,
  type OpenCa,
  openCa,
  openIdentity,
  systemPorts,
} from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { localAuthority } from '../../../../blocks/external/src/ca/signing-authority.ts'
import { testCluster } from '../../../support/test-authority.ts'
import rsaRequests from '../../../vectors/identity/rsa-requests.json' with { type: 'json' }
import { ANONYMOUS, call, openServer, send, V1, watchWarnings } from '../../protocol/support.ts'
import { copyOf } from '../return-support.ts'
import { DAY, HOUR } from '../running-clock.ts'
import { closedAtEnd, newCsr, newGrant, wrong } from '../support.ts'
import { HOST, hosts, leafIn, namesIn, pemOfKey, servePair, signPair, visit, watchPairs } from './support.ts'

const open = async (options: Omit<CaOptions, 'directory'> = {}): Promise<OpenCa> =>
  closedAtEnd(await openCa({ store: memoryStore(), ...options }))

/** The TLS options of a node that never renews by itself. */
async function certifyClient(ca: OpenCa, grant: ReturnType<typeof newGrant>) {
  const key = createNodeKey()
  return { ...ANONYMOUS, cert: await ca.sign(await createCsr(key), grant), key: pemOfKey(exportPrivateKey(key)) }
}

describe('ca.signHost', () => {
  it('signs for the lifetime of the CA or of the grant, within that of the root, and adds no node', async () => {
    const [now, events] = [Date.UTC(2027, 0), [] as BlockEvent[]]
    const ca = await open({ clock: createManualClock({ now }), onEvent: (event) => events.push(event) })
    const endOf = async (lifetimeMs?: number): Promise<number> =>
      leafIn({ cert: await ca.signHost(await newCsr(), { hosts: [HOST], lifetimeMs }) }).notAfter
    const ends = [now + 90 * DAY, now + HOUR, leafIn({ cert: ca.trustBundle }).notAfter]
    expect([await endOf(), await endOf(HOUR), await endOf(36_500 * DAY)]).toEqual(ends)
    await expect(endOf(3600)).rejects.toThrowCode('LIFETIME_TOO_SHORT')
    expect(events).toMatchObject(
      ends.map((notAfter) => ({ event: 'host-certificate-issued', hosts: [HOST], notAfter })),
    )
    expect(await ca.nodes()).toEqual([])
  })

  it('names the wrong argument, and refuses each call after close', async () => {
    const [ca, csr] = [await open(), await newCsr()]
    await expect(ca.signHost(wrong(undefined), { hosts: [HOST] })).rejects.toThrow(/^ca.signHost.*csr/)
    await expect(ca.signHost(csr, wrong({ dnsNames: [HOST] }))).rejects.toThrow(/^ca.signHost.*dnsNames/)
    await expect(ca.signHost(csr, { hosts: ['swarm-manager'] })).rejects.toThrow('could name a role')
    await ca.close()
    await expect(signPair(ca)).rejects.toThrowCode('ALREADY_CLOSED')
  })

  it('signs an RSA request only with the option rsa', async () => {
    const sign = async (rsa: boolean) =>
      await (await open({ rsa })).signHost(rsaRequests.accepted.openssl, { hosts: [HOST] })
    await expect(sign(false)).rejects.toThrowCode('CSR_KEY_UNSUPPORTED')
    expect(namesIn({ cert: await sign(true) })).toBe(`DNS:${HOST}`)
  })

  it('is refused with an external CA, and so is the option hosts', async () => {
    const { root, authority } = await testCluster()
    const options = { root: root.pem, external: localAuthority(authority, systemPorts) }
    await expect(open({ ...options, hosts })).rejects.toThrow('hosts cannot be combined with external')
    await expect(signPair(await open(options))).rejects.toThrowCode('AUTHORITY_UNFIT')
  })
})

describe('a host certificate that a slow key service signs', () => {
  async function openSlowCa() {
    const [signer, beforeSigning] = [createNodeKey(), vi.fn<() => Promise<unknown>>()]
    const sign = async (data: Uint8Array) => {
      await beforeSigning()
      return signer.sign(data)
    }
    const { pem: root } = await selfSignedRoot(signer, systemPorts)
    return { ca: await open({ root, key: { ...signer, sign }, hosts }), root, beforeSigning }
  }

  it('is withheld from a node that was evicted during the signing', async () => {
    const { ca, beforeSigning } = await openSlowCa()
    const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
    beforeSigning.mockImplementationOnce(async () => await ca.evict(me.nodeId))
    await expect(watchPairs(me)).rejects.toThrowCode('NODE_EVICTED')
  })

  it('fits both roots if a rotation has begun during the signing', async () => {
    const { ca, root, beforeSigning } = await openSlowCa()
    await certifyClient(ca, newGrant())
    beforeSigning.mockImplementationOnce(async () => await ca.rotateRoot({ key: createNodeKey() }))
    const url = await servePair(await signPair(ca))
    expect([await visit(url, root), await visit(url, ca.nextRoot!)]).toEqual(['served', 'served'])
  })
})

describe('the route host', () => {
  async function openRoute() {
    const [lookUp, grant] = [vi.fn<NonNullable<CaOptions['hosts']>>(hosts), newGrant()]
    const server = await openServer({ hosts: lookUp })
    const client = await certifyClient(server.ca, grant)
    const request = async (options: object = client, more = {}) =>
      await call(server.url, 'host', options, { csr: await newCsr(), ...more })
    const duringLookUp = (change: () => Promise<unknown>): void => {
      lookUp.mockImplementationOnce(async () => await change().then(hosts))
    }
    return { ...server, grant, client, lookUp, request, duringLookUp }
  }

  it('gives only the names of the option hosts, until the node expires, and leaves its record unchanged', async () => {
    const { ca, grant, client, lookUp, request } = await openRoute()
    const node = await ca.node(grant.nodeId)
    const { certificate } = await request(client, { hosts: ['bank.example'], lifetimeMs: 99 * DAY })
    expect(leafIn({ cert: certificate! })).toMatchObject({ dnsNames: [HOST], notAfter: leafIn(client).notAfter })
    expect(lookUp.mock.calls).toEqual([[node]])
    expect(await ca.node(grant.nodeId)).toEqual(node)
  })

  it('refuses a client without a certificate, a malformed request and a node without names', async () => {
    const { client, lookUp, request } = await openRoute()
    expect(await request(ANONYMOUS)).toEqual({ code: 'PEER_UNKNOWN' })
    expect(await request(client, { csr: 7 })).toEqual({ code: 'REQUEST_MALFORMED' })
    expect(await request(client, { csr: 'text' })).toEqual({ code: 'CSR_MALFORMED' })
    for (const none of [[], undefined, null]) {
      lookUp.mockReturnValueOnce(wrong(none))
      expect(await request()).toEqual({ code: 'NODE_HAS_NO_HOSTS' })
    }
  })

  it('answers with 503 and warns of the name, if the option hosts gives a reserved one', async () => {
    const [{ url, client, lookUp }, warnings] = [await openRoute(), watchWarnings()]
    lookUp.mockReturnValue(['swarm-manager'])
    expect(await send(`${url}${V1}host`, client, { csr: await newCsr() })).toEqual([503, '{}'])
    expect(warnings()).toEqual([expect.stringContaining('"swarm-manager" could name a role')])
  })

  it("refuses a worker's certificate after a promotion, also during the look-up of its names", async () => {
    const { ca, grant, lookUp, request, duringLookUp } = await openRoute()
    duringLookUp(async () => await ca.setRole(grant.nodeId, 'manager'))
    expect([await request(), await request()]).toEqual([{ code: 'PEER_WRONG_ROLE' }, { code: 'PEER_WRONG_ROLE' }])
    expect(lookUp).toHaveBeenCalledOnce()
  })

  it('refuses a forged certificate once the root is declared exposed, and serves the real node', async () => {
    const { ca, store, grant, lookUp, request, duringLookUp } = await openRoute()
    watchWarnings()
    const forged = await certifyClient(closedAtEnd(await openCa({ store: await copyOf(store, 'ca') })), grant)
    duringLookUp(async () => await ca.rotateRoot({ exposed: true }))
    expect([await request(forged), await request(forged)]).toEqual([{ code: 'NODE_UNKNOWN' }, { code: 'NODE_UNKNOWN' }])
    expect(lookUp).toHaveBeenCalledOnce()
    expect(await request()).toHaveProperty('certificate')
  })
})
