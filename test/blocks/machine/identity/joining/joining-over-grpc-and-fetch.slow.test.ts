import { createServer } from 'node:https'
import type { Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import * as grpc from '@grpc/grpc-js'
import { type Identity, type IdentityClients, type IdentityRequestOptions, openIdentity } from 'leastwise/identity/node'
import * as undici from 'undici'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { addressOf, askGrpc, clientOn, codeOf, serviceOf } from '../../grpc-support.ts'
import { closedAtEnd, machineOptions, newGrant, testCa, testMachine } from '../../support.ts'

type Answer = (body: string, request: Parameters<Identity['peerOf']>[0]) => Promise<string>

interface Transport {
  readonly name: string
  readonly serve: (identity: Identity, answer: Answer) => Server
  readonly send: (target: string, body: string, clients: IdentityClients) => Promise<string>
}

const TRANSPORTS: readonly Transport[] = [
  {
    name: 'gRPC',
    serve: (identity, answer) =>
      identity.serveGrpc(
        grpc,
        serviceOf(async (call) => await answer(call.request, call)),
      ),
    send: async (target, body, { grpcChannel }) => await askGrpc(clientOn(grpcChannel(grpc, { target })), body),
  },
  {
    name: 'fetch',
    serve: (identity, answer) =>
      createServer({ ...identity.serverOptions(), keepAliveTimeout: 600_000 }, (request, response) => {
        void text(request).then(async (body) => response.end(await answer(body, request)))
      }),
    send: async (target, body, { dispatcher }) =>
      await (await undici.fetch(`https://${target}`, { method: 'POST', body, dispatcher: dispatcher(undici) })).text(),
  },
]

describe.each(TRANSPORTS)('join and renew over $name', ({ serve, send }) => {
  it('join shows no certificate, renew shows the current one, and no connection stays open', async () => {
    const [ca, grant, senders] = [await testCa(), newGrant(), [] as string[]]
    const manager = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
    const server = serve(manager, async (csr, request) => {
      senders.push(await (async () => manager.peerOf(request).nodeId)().catch(codeOf))
      return await ca.sign(csr, grant)
    })
    const target = await addressOf(server)
    let latest: IdentityClients = manager
    const request = async (csr: string, options: IdentityClients): Promise<string> =>
      await send(target, csr, (latest = options))
    const worker = closedAtEnd(await openIdentity({ ...machineOptions(ca), join: request, renew: request }))
    await worker.renewNow()
    await worker.renewNow()
    expect(senders).toEqual(['PEER_UNKNOWN', grant.nodeId, grant.nodeId])
    await expect.poll(async () => await promisify(server.getConnections.bind(server))(), { timeout: 20_000 }).toBe(0)
    await expect(send(target, '', latest)).rejects.toThrowCode('ALREADY_CLOSED')
  })

  it('sends nothing to a worker, or to a manager of another CA', async () => {
    const [ca, bodies] = [await testCa(), [] as string[]]
    for (const other of [await testMachine(ca), await testMachine(await testCa(), 'manager')]) {
      const target = await addressOf(serve(other, async (body) => await Promise.resolve(String(bodies.push(body)))))
      const request = async (csr: string, options: IdentityClients): Promise<string> => await send(target, csr, options)
      const failure = /UNAVAILABLE|fetch failed/
      await expect(openIdentity({ ...machineOptions(ca), join: request })).rejects.toThrow(failure)
      const worker = closedAtEnd(await openIdentity({ ...machineOptions(ca), renew: request, onRenewalFailed: String }))
      await expect(worker.renewNow()).rejects.toThrow(failure)
    }
    expect(bodies).toEqual([])
  })
})

describe('the options of join and renew', () => {
  it('give only agent and signal when they are spread', async () => {
    const options = machineOptions(await testCa())
    const names: string[][] = []
    const request = async (csr: string, given: IdentityRequestOptions & IdentityClients) => {
      names.push(Object.keys({ ...given }))
      return await options.renew(csr, given)
    }
    await closedAtEnd(await openIdentity({ ...options, join: request, renew: request })).renewNow()
    expect(names).toEqual([
      ['agent', 'signal'],
      ['agent', 'signal'],
    ])
  })
})
