import { connect as dial } from 'node:net'
import * as grpc from '@grpc/grpc-js'
import { type Ca, type IdentityClients, memoryStore, type OpenIdentity, openIdentity } from 'leastwise/identity/node'
import * as undici from 'undici'
import { describe, expect, it } from 'vitest'
import { askGrpc, clientOn, codeOf, serveCalls } from '../../grpc-support.ts'
import { ask, closedAtEnd, memoryCa, newGrant, serve, wrong } from '../../support.ts'

function optionsOf(ca: Ca, zone?: string, role: 'manager' | 'worker' = 'worker') {
  const grant = { ...newGrant(role), zone }
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
  return { store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign }
}

async function machine(...given: Parameters<typeof optionsOf>): Promise<OpenIdentity> {
  const identity = closedAtEnd(await openIdentity(optionsOf(...given)))
  await identity.updateEvictions(await given[0].evictions())
  return identity
}

type Wanted = NonNullable<Parameters<OpenIdentity['clientOptions']>[0]>

const CLIENTS = [
  {
    name: 'node:https',
    listen: serve,
    send: async (me: OpenIdentity, url: string, wanted: Wanted) =>
      await ask(url, me.clientOptions(wanted)).catch(codeOf),
  },
  {
    name: 'fetch',
    listen: serve,
    send: async (me: OpenIdentity, url: string, wanted: Wanted) =>
      await undici.fetch(url, { dispatcher: me.dispatcher(undici, wanted) }).then(
        async (response) => await response.text(),
        (error: unknown) => codeOf((error as Error).cause),
      ),
  },
  {
    name: 'gRPC',
    listen: serveCalls,
    send: async (me: OpenIdentity, target: string, wanted: Wanted) =>
      await askGrpc(clientOn(me.grpcChannel(grpc, { target, ...wanted }))).catch((error: unknown) =>
        String(error).includes('is not in the zone') ? 'PEER_WRONG_ZONE' : String(error),
      ),
  },
]

describe.each(CLIENTS)('a client of $name that requires a zone', ({ listen, send }) => {
  it('sends nothing to a malicious worker of another zone, also while a connection to it is open', async () => {
    const ca = await memoryCa()
    const shop = await machine(ca, 'shop')
    for (const zone of ['blog', 'pay-eu', undefined]) {
      let requests = 0
      const address = await listen(await machine(ca, zone), () => String((requests += 1)))
      expect(await send(shop, address, zone === undefined ? { role: 'worker' } : { zone })).toBe('1')
      expect(await send(shop, address, { role: 'worker' })).toBe('2')
      // "undefined" is the valid name of a zone, and must not share the pool of the clients without one.
      for (const wanted of [
        { zone: 'pay' },
        { role: 'worker', zone: 'pay' },
        { role: 'worker', zone: 'undefined' },
      ] as const)
        expect(await send(shop, address, wanted)).toBe('PEER_WRONG_ZONE')
      expect(requests).toBe(2)
    }
  })

  it('reaches each role in the zone, and still checks the role, the id and the CA', async () => {
    const ca = await memoryCa()
    const [shop, pay, manager] = [
      await machine(ca, 'shop'),
      await machine(ca, 'pay'),
      await machine(ca, 'pay', 'manager'),
    ]
    const [ofPay, ofManager] = [await listen(pay, () => 'paid'), await listen(manager, () => 'managed')]
    const ofStranger = await listen(await machine(await memoryCa(), 'pay'), () => 'stolen')
    await pay.renewNow()
    expect(await send(shop, ofPay, { zone: 'pay' })).toBe('paid')
    expect(await send(shop, ofPay, { nodeId: pay.nodeId, zone: 'pay' })).toBe('paid')
    expect(await send(shop, ofManager, { zone: 'pay' })).toBe('managed')
    expect(await send(shop, ofPay, { nodeId: pay.nodeId, zone: 'blog' })).toBe('PEER_WRONG_ZONE')
    expect(await send(shop, ofManager, { nodeId: pay.nodeId, zone: 'pay' })).toMatch(/PEER_WRONG_NODE|not the node/)
    expect(await send(shop, ofManager, { role: 'worker', zone: 'pay' })).toMatch(/ALTNAME|altnames/)
    expect(await send(shop, ofStranger, { zone: 'pay' })).toMatch(/UNABLE_TO|SELF_SIGNED|certificate/)
  })

  it('refuses a requirement that is unset or malformed', async () => {
    const shop = await machine(await memoryCa())
    for (const wanted of [
      { zone: undefined },
      { role: 'worker', zone: undefined },
      { role: undefined, zone: 'pay' },
      { nodeId: undefined, zone: 'pay' },
      { zone: 'Pay' },
      { zone: '' },
    ])
      await expect(send(shop, 'https://127.0.0.1:1', wrong(wanted))).rejects.toThrow(TypeError)
  })
})

describe('an identity with the option connect', () => {
  const connect = ({ port }: { readonly port: number }) => dial(port, '127.0.0.1')
  const overGrpc = async (_csr: string, clients: IdentityClients): Promise<string> =>
    await askGrpc(clientOn(clients.grpcChannel(grpc, { target: '127.0.0.1:1' })))

  it('refuses gRPC, which would bypass it: in the join, in a renewal and afterwards', async () => {
    const options = { ...optionsOf(await memoryCa()), connect, onRenewalFailed: String }
    await expect(openIdentity({ ...options, join: overGrpc })).rejects.toThrowCode('GRPC_WITH_CONNECT')
    const me = closedAtEnd(await openIdentity({ ...options, renew: overGrpc }))
    await expect(me.renewNow()).rejects.toThrowCode('GRPC_WITH_CONNECT')
    await expect(overGrpc('', me)).rejects.toThrowCode('GRPC_WITH_CONNECT')
  })
})
