import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import type { Node, Peer, Refusal } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'

const asIs = (bytes: Buffer): Buffer => bytes
const codec = {
  ...{ requestSerialize: asIs, requestDeserialize: asIs, responseSerialize: asIs, responseDeserialize: asIs },
  requestStream: false,
}
const whoami = { ...codec, path: '/Clerk/WhoAmI', responseStream: false }
const watch = { ...codec, path: '/Clerk/Watch', responseStream: true }

describe('services between nodes over HTTP/2', () => {
  const { openManager, openNode } = createTestbed()
  let manager: Awaited<ReturnType<typeof openManager>>
  let [api, web, cron] = [] as unknown as [Node, Node, Node]
  const ends: (() => void)[] = []

  const joinAs = async (zone: string, name = zone): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    return await openNode({ directory: name, managers: [manager.address], token })
  }
  beforeAll(async () => {
    manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0' })
    ;[api, web, cron] = await Promise.all([joinAs('api'), joinAs('web'), joinAs('cron')])
  })
  afterAll(async () => {
    for (const end of ends) end()
    for (const node of [api, web, cron]) await node.close()
    await manager.close()
  })

  const portOf = async (server: Server): Promise<number> => {
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  /** A gRPC service of `api` that answers with the caller's identity. By default it admits the zone `web`. */
  const serveGrpc = async (admit = (peer: Peer | null): boolean => peer?.zone === 'web') => {
    const refusals: Refusal[] = []
    const callers: (Peer | null)[] = []
    const clerk = new grpc.Server()
    clerk.addService(
      { whoami, watch },
      {
        whoami: (call: grpc.ServerUnaryCall<Buffer, Buffer>, done: grpc.sendUnaryData<Buffer>) => {
          const peer = api.tls.peerOf(call)
          callers.push(peer)
          done(null, Buffer.from(JSON.stringify(peer)))
        },
        watch: (call: grpc.ServerWritableStream<Buffer, Buffer>) => {
          call.once('cancelled', () => {
            callers.push(api.tls.peerOf(call))
          })
          call.write(Buffer.from('begun'))
        },
      },
    )
    const server = api.tls.serveGrpc(grpc, clerk, {
      admit,
      onRefused: (refusal) => {
        refusals.push(refusal)
      },
    })
    const target = `127.0.0.1:${await portOf(server)}`
    ends.push(() => {
      clerk.forceShutdown()
      server.close()
    })
    return { target, server, refusals, callers }
  }
  const clientOf = (node: Node, target: string, callee: { zone: string } | { role: 'manager' } = { zone: 'api' }) => {
    const channelOverride = node.tls.grpcChannel(grpc, { target, ...callee })
    const client = new grpc.Client(target, grpc.credentials.createInsecure(), { channelOverride })
    ends.push(() => {
      client.close()
    })
    return client
  }
  const ask = async (client: grpc.Client): Promise<unknown> =>
    await new Promise((resolve, reject) => {
      client.makeUnaryRequest(whoami.path, asIs, asIs, Buffer.from('?'), (error, answer) => {
        if (answer === undefined) reject(error ?? new Error('no answer'))
        else resolve(JSON.parse(answer.toString()))
      })
    })

  it("a gRPC service gets the client's identity, and serves only clients that the admit callback accepts", async () => {
    const { target, refusals, callers } = await serveGrpc()
    const peer = { nodeId: web.id, role: 'worker', zone: 'web' }
    expect(await ask(clientOf(web, target))).toEqual(peer)
    await expect(ask(clientOf(cron, target))).rejects.toMatchObject({ code: grpc.status.UNAVAILABLE })
    expect(refusals[0]).toMatchObject({ peer: { nodeId: cron.id }, code: 'PEER_NOT_ADMITTED' })
    expect(callers).toEqual([peer])
  })

  it('a gRPC client sends nothing to a service with the wrong zone or role, and reports the reason', async () => {
    const { target, callers } = await serveGrpc()
    const code = grpc.status.UNAVAILABLE
    const zone = expect.stringContaining('not in the zone billing') as string
    await expect(ask(clientOf(web, target, { zone: 'billing' }))).rejects.toMatchObject({ code, details: zone })
    const role = expect.stringContaining('not a manager') as string
    await expect(ask(clientOf(web, target, { role: 'manager' }))).rejects.toMatchObject({ code, details: role })
    expect(callers).toEqual([])
  })

  it('a gRPC service gets null as the peer identity if the admit callback accepts a client without a certificate', async () => {
    const { target, callers } = await serveGrpc(() => true)
    const trust = grpc.credentials.createSsl(Buffer.from(manager.trustBundle))
    const stranger = new grpc.Client(target, trust, { 'grpc.ssl_target_name_override': 'swarm-worker' })
    expect(await ask(stranger)).toBeNull()
    stranger.close()
    expect(callers).toEqual([null])
  })

  it('an eviction ends the open RPCs of a gRPC client', async () => {
    const { target, refusals, callers } = await serveGrpc()
    const leaving = await joinAs('web', 'leaving')
    const calls = clientOf(leaving, target).makeServerStreamRequest(watch.path, asIs, asIs, Buffer.from('?'))
    await once(calls, 'data')
    const failed = once(calls, 'error')
    await manager.nodes.evict(leaving.id)
    expect(await failed).toMatchObject([{ code: grpc.status.UNAVAILABLE }])
    await expect
      .poll(() => refusals, { timeout: 20_000 })
      .toContainEqual(expect.objectContaining({ code: 'PEER_EVICTED' }))
    await expect.poll(() => callers).toEqual([null])
  })

  it('closing a gRPC server does not wait for clients that keep their connections open', async () => {
    const { target, server } = await serveGrpc()
    const client = clientOf(web, target)
    await ask(client)
    await new Promise((resolve) => server.close(resolve))
    await expect(ask(client)).rejects.toMatchObject({ code: grpc.status.UNAVAILABLE })
  })

  it('tls.peerOf identifies the client from an HTTP/2 request, socket or session, but only on the serving node', async () => {
    const callers: (Peer | null)[] = []
    const server = createSecureServer(api.tls.serverOptions(['h2']), ({ socket, stream }, response) => {
      for (const connection of [{ socket }, socket as TLSSocket, stream.session!])
        callers.push(api.tls.peerOf(connection), cron.tls.peerOf(connection))
      response.writeHead(404).end()
    })
    api.tls.serve(server, { admit: (peer) => peer?.zone === 'web' })
    const client = clientOf(web, `127.0.0.1:${await portOf(server)}`)
    await expect(ask(client)).rejects.toMatchObject({ code: grpc.status.UNIMPLEMENTED })
    const peer = { nodeId: web.id, role: 'worker', zone: 'web' }
    expect(callers).toEqual([peer, null, peer, null, peer, null])
    client.close()
    await new Promise((resolve) => server.close(resolve))
  })
})
