// Which clients reach a route that does not call `peerOf`, at a server of `serverOptions` or `serveGrpc`.

import { once } from 'node:events'
import { createServer, type RequestOptions } from 'node:https'
import { createServer as createTcpServer, type Server } from 'node:net'
import { connect, createServer as createTlsServer } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { anonymousContextOptions, type Identity, openIdentity } from 'leastwise/identity/node'
import * as undici from 'undici'
import { describe, expect, it, vi } from 'vitest'
import { callWith } from '../../../../mistakes/support/decision.ts'
import { callEcho, createEcho } from '../../../../mistakes/support/echo.ts'
import { isAnswered } from '../../../../mistakes/support/grpc-calls.ts'
import { isServed, listen, respond } from '../../../../mistakes/support/network.ts'
import { openServer } from '../../../protocol/support.ts'
import { closedAtEnd, machineOptions, memoryCa, testMachine } from '../../support.ts'

async function openNodes() {
  const { ca, me, join } = await openServer()
  const onEvent = vi.fn()
  const [api, member, evicted] = [await join({ onEvent }), await join(), await join()]
  await ca.evict(evicted.nodeId)
  await api.updateEvictions(await ca.evictions())
  return { ca, me, api, member, evicted, onEvent }
}

const isReached = async (port: number, options: RequestOptions): Promise<boolean> =>
  await isServed(port, options).catch(() => false)

/** Returns whether a member, an evicted node and a client without a certificate are served. */
async function findServed(server: Server, { nodeId, role, trustBundle }: Identity, clients: readonly Identity[]) {
  const port = await listen(server)
  const stranger = anonymousContextOptions(trustBundle, `swarm-${role}`)
  const options = [...clients.map((client) => client.clientOptions({ nodeId })), stranger]
  return await Promise.all(options.map(async (one) => await isReached(port, one)))
}

describe('the server of an identity without a CA', () => {
  it('serves only members, and reports an evicted node', async () => {
    const { api, member, evicted, onEvent } = await openNodes()
    const server = createServer(api.serverOptions(), respond)
    expect(await findServed(server, api, [member, evicted])).toEqual([true, false, false])
    const refusal = { event: 'peer-refused', code: 'PEER_EVICTED', nodeId: evicted.nodeId }
    expect(onEvent).toHaveBeenCalledWith(expect.objectContaining(refusal))
  })

  it('serves each client with anonymous, beside a server that does not', async () => {
    const { api, member, evicted } = await openNodes()
    const [open, closed] = [api.serverOptions({ anonymous: true }), api.serverOptions({ anonymous: undefined })]
    expect(await findServed(createServer(open, respond), api, [member, evicted])).toEqual([true, true, true])
    expect(await findServed(createServer(closed, respond), api, [member, evicted])).toEqual([true, false, false])
  })

  it('refuses a stranger also if it has the role manager, or is never recognized', async () => {
    const api = await testMachine(await memoryCa(), 'manager')
    const hidden = createServer({ ...api.serverOptions(), sessionIdContext: 'my own' }, respond)
    for (const server of [createServer(api.serverOptions(), respond), hidden])
      expect(await findServed(server, api, [])).toEqual([false])
  })

  it('refuses an evicted node also if it gets its connections from another server', async () => {
    const { api, member, evicted } = await openNodes()
    const server = createServer(api.serverOptions(), respond)
    const front = createTcpServer((socket) => server.emit('connection', socket))
    expect(await findServed(front, api, [evicted, member])).toEqual([false, true, false])
  })

  it('closes an open connection at the eviction of its client', async () => {
    const { ca, api, member } = await openNodes()
    const server = createTlsServer(api.serverOptions())
    const where = { host: '127.0.0.1', port: await listen(server), servername: 'swarm-worker' }
    const socket = connect(member.tls({ ...where, ca: ca.trustBundle })).on('error', () => undefined)
    const [accepted] = (await once(server, 'secureConnection')) as [typeof socket]
    expect(accepted.destroyed).toBe(false)
    await ca.evict(member.nodeId)
    await api.updateEvictions(await ca.evictions())
    expect(accepted.destroyed).toBe(true)
  })

  it('serves a node whose role has changed before it has renewed', async () => {
    const { ca, api } = await openNodes()
    const demoted = await testMachine(ca, 'manager')
    await demoted.updateEvictions(await ca.evictions())
    await ca.setRole(demoted.nodeId, 'worker')
    await api.updateEvictions(await ca.evictions())
    expect(await findServed(createServer(api.serverOptions(), respond), api, [demoted])).toEqual([true, false])
  })

  it('takes a connection without an eviction list, although peerOf refuses its client', async () => {
    const { ca, me } = await openServer()
    const api = closedAtEnd(await openIdentity(machineOptions(ca)))
    const server = createServer(api.serverOptions(), respond)
    const onRequest = once(server, 'request')
    expect(await findServed(server, api, [me])).toEqual([true, false])
    const [request] = (await onRequest) as [never]
    expect(() => api.peerOf(request)).toThrowCode('EVICTIONS_STALE')
  })

  it.for([
    [undefined, [true, false, false]],
    [{ anonymous: true }, [true, true, true]],
  ] as const)('follows the same rule for gRPC, with the options %j', async ([options, expected]) => {
    const { ca, api, member, evicted } = await openNodes()
    const serve = (): Server => api.serveGrpc(grpc, createEcho(), options)
    const answered: boolean[] = []
    for (const client of [member, evicted])
      answered.push(await isAnswered(serve(), (target) => client.grpcChannel(grpc, { target, role: 'worker' })))
    const credentials = grpc.credentials.createSsl(Buffer.from(ca.trustBundle))
    const name = { 'grpc.ssl_target_name_override': 'swarm-worker' }
    const stranger = new grpc.Channel(`127.0.0.1:${await listen(serve())}`, credentials, name)
    answered.push((await callEcho(stranger)) === null)
    stranger.close()
    expect(answered).toEqual(expected)
  })
})

it('the server of an identity with a CA serves each client, unless anonymous is false', async () => {
  const { me, member, evicted } = await openNodes()
  const [open, closed] = [me.serverOptions(), me.serverOptions({ anonymous: false })]
  expect(await findServed(createServer(open, respond), me, [member, evicted])).toEqual([true, true, true])
  expect(await findServed(createServer(closed, respond), me, [member, evicted])).toEqual([true, false, false])
})

it.for([{ anonymous: 'false' }, { role: 'manager' }, 'manager', null])(
  'a server refuses the options %j',
  async (given) => {
    const { me } = await openServer()
    expect(() => callWith(me.serverOptions, given)).toThrow(TypeError)
    expect(() => callWith(me.serveGrpc, grpc, createEcho(), given)).toThrow(TypeError)
  },
)

it('peerOf takes the arguments of map, and refuses a lost or surplus limit', async () => {
  const { me, join } = await openServer()
  const member = await join()
  const server = createServer(me.serverOptions(), respond)
  const onRequest = once(server, 'request')
  await isServed(await listen(server), member.clientOptions())
  const [request] = (await onRequest) as [never]
  expect(callWith(me.peerOf, request, 0, [request])).toMatchObject({ nodeId: member.nodeId })
  for (const given of [[undefined], [0], [{}], [{ role: 'worker', zone: undefined }], ['worker', 'pay']])
    expect(() => callWith(me.peerOf, request, ...given)).toThrow(TypeError)
})

it.each([
  ['clientOptions', [{ role: 'worker' }]],
  ['dispatcher', [undici, { role: 'worker' }, {}]],
  ['grpcChannel', [grpc, { target: '127.0.0.1:1' }]],
  ['tls', [{}]],
  ['serverOptions', [{}]],
  ['serveHttps', [{}, respond]],
  ['serveGrpc', [grpc, new grpc.Server(), {}]],
] as const)('%s refuses a limit in a surplus argument', async (name, given) => {
  const { me } = await openServer()
  expect(() => callWith(me[name], ...given, { zone: 'pay' })).toThrow('one argument too many')
})
