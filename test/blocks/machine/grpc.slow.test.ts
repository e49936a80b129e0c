import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect as connectTcp, createServer as createTcpServer, type Socket } from 'node:net'
import { connect } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { openIdentity } from 'leastwise/identity/node/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../blocks/mtls/src/tls/options/tls-options.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { testCluster } from '../../support/test-authority.ts'
import {
  addressOf,
  answersDuringRenewals,
  askGrpc,
  clientOn,
  serveCalls,
  serviceOf,
  watchGrpc,
} from './grpc-support.ts'
import { closedAtEnd, testCa, testMachine, wrong } from './support.ts'

const { UNAVAILABLE } = grpc.status
const refusal = (text: string): object => ({ code: UNAVAILABLE, details: expect.stringContaining(text) as string })

async function managerAndWorker() {
  const ca = await testCa()
  const manager = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
  const worker = await testMachine(ca)
  const target = await serveCalls(manager, (call) => {
    const peer = call.request === 'admin' ? manager.peerOf(call, 'manager') : manager.peerOf(call)
    return call.request === 'fingerprint' ? String(peer.fingerprint) : peer.nodeId
  })
  return { ca, manager, worker, target, client: clientOn(worker.grpcChannel(grpc, { target })) }
}

describe('a gRPC server of an identity', () => {
  it('identifies the sender of a call, and checks its role', async () => {
    const { manager, worker, target, client } = await managerAndWorker()
    expect(await askGrpc(client)).toBe(worker.nodeId)
    expect(await askGrpc(client, 'admin')).toBe('PEER_WRONG_ROLE')
    expect(await askGrpc(clientOn(manager.grpcChannel(grpc, { target })), 'admin')).toBe(manager.nodeId)
  })

  it('reports a client without a certificate, and a client of another CA', async () => {
    const { ca, target } = await managerAndWorker()
    const askWith = async (...own: Buffer[]): Promise<string> => {
      const credentials = grpc.credentials.createSsl(Buffer.from(ca.trustBundle), ...(own as [Buffer, Buffer]))
      return await askGrpc(
        clientOn(new grpc.Channel(target, credentials, { 'grpc.ssl_target_name_override': 'swarm-manager' })),
      )
    }
    expect(await askWith()).toBe('PEER_UNKNOWN')
    const { key, cert } = secureContextOptions(await (await testCluster()).issue({ role: 'manager' }))
    expect(await askWith(Buffer.from(key as string), Buffer.from(cert as string))).toBe('PEER_UNTRUSTED')
  })

  it('reports an unknown peer for a call that has not come through serveGrpc', async () => {
    const { manager } = await managerAndWorker()
    const service = serviceOf((call) => manager.peerOf(call).nodeId)
    const port = await new Promise<number>((resolve) => {
      service.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_error, bound) => resolve(bound))
    })
    const channel = new grpc.Channel(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), {})
    expect(await askGrpc(clientOn(channel))).toBe('PEER_UNKNOWN')
  })

  it('cuts the streams on each connection of an evicted node, also after a renewal', async () => {
    const { ca, manager, worker, target, client } = await managerAndWorker()
    const streams = [await watchGrpc(client), await watchGrpc(clientOn(worker.grpcChannel(grpc, { target })))]
    await Promise.all([manager.renewNow(), worker.renewNow()])
    streams.push(await watchGrpc(client))
    expect(await Promise.race([...streams.map(({ ended }) => ended), askGrpc(client)])).toBe(worker.nodeId)
    await ca.evict(worker.nodeId)
    for (const { ended } of streams) expect(await ended).toBe(UNAVAILABLE)
    expect(await askGrpc(clientOn(worker.grpcChannel(grpc, { target })))).toBe('PEER_EVICTED')
  })

  it('loses no call while both sides renew, and both show their new certificates', async () => {
    const { manager, worker, target, client } = await managerAndWorker()
    const before = await askGrpc(client, 'fingerprint')
    expect(await answersDuringRenewals([manager, worker], async () => await askGrpc(client))).toEqual(
      new Set([worker.nodeId]),
    )
    expect(await askGrpc(client, 'fingerprint')).not.toBe(before)
    const socket = connect({ host: '127.0.0.1', port: Number(target.split(':')[1]), rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    expect(socket.getPeerCertificate().fingerprint256).toBe(new X509Certificate(manager.certificate).fingerprint256)
    socket.destroy()
  })

  it('closes without waiting for an idle client, or for a client that ends its handshake later', async () => {
    const { manager, worker } = await managerAndWorker()
    const server = manager.serveGrpc(
      grpc,
      serviceOf(() => 'hello'),
    )
    const target = await addressOf(server)
    await askGrpc(clientOn(worker.grpcChannel(grpc, { target })))
    const socket = connectTcp(Number(target.split(':')[1]), '127.0.0.1')
    await once(server, 'connection')
    const closed = once(server.close(), 'close')
    const late = connect({ socket, rejectUnauthorized: false, ALPNProtocols: ['h2'] }).on('error', () => undefined)
    onTestFinished(() => void late.destroy())
    late.resume()
    await expect(closed).resolves.toEqual([])
  })
})

describe('a gRPC channel of an identity', () => {
  it('sends nothing to a server with another role or id', async () => {
    const { ca, manager, worker } = await managerAndWorker()
    const requests: string[] = []
    const target = await serveCalls(worker, ({ request }) => String(requests.push(request)))
    const askAs = async (server: object, request = 'refused'): Promise<string> =>
      await askGrpc(clientOn(manager.grpcChannel(grpc, { target, ...server })), request)
    await expect(askAs({})).rejects.toMatchObject(refusal('swarm-manager'))
    await expect(askAs({ nodeId: manager.nodeId })).rejects.toMatchObject(refusal('is not the node'))
    await expect(askAs({ nodeId: worker.nodeId, role: 'manager' })).rejects.toMatchObject({ code: UNAVAILABLE })
    await askAs({ role: 'worker' }, 'by role')
    await askAs({ nodeId: worker.nodeId }, 'by id')
    await ca.evict(worker.nodeId)
    await expect(askAs({ role: 'worker' })).rejects.toMatchObject(refusal('was removed'))
    expect(requests).toEqual(['by role', 'by id'])
  })

  it('ends its streams when the server is evicted', async () => {
    const { ca, manager, worker } = await managerAndWorker()
    const target = await serveCalls(worker, () => 'hello')
    const { ended } = await watchGrpc(clientOn(manager.grpcChannel(grpc, { target, role: 'worker' })))
    await ca.evict(worker.nodeId)
    expect(await ended).toBe(UNAVAILABLE)
  })
})

describe('gRPC with an identity', () => {
  it.each(['manager', 'worker'] as const)('ends all calls when the identity of the %s closes', async (side) => {
    const all = await managerAndWorker()
    const { ended } = await watchGrpc(all.client)
    await all[side].close()
    expect(await ended).toBe(UNAVAILABLE)
    await expect(askGrpc(all.client)).rejects.toMatchObject({ code: UNAVAILABLE })
    expect(() => all[side].grpcChannel(grpc, { target: all.target })).toThrowCode('ALREADY_CLOSED')
    expect(() => all[side].serveGrpc(grpc, new grpc.Server())).toThrowCode('ALREADY_CLOSED')
  })

  it('refuses wrong arguments', async () => {
    const { worker, target } = await managerAndWorker()
    expect(() => worker.serveGrpc(wrong({}), new grpc.Server())).toThrow('identity.serveGrpc: give the module')
    expect(() => worker.serveGrpc(grpc, wrong({}))).toThrow('identity.serveGrpc: give a server of gRPC')
    const withAdmit = [grpc, new grpc.Server(), { admit: () => false }]
    expect(() => void Reflect.apply(worker.serveGrpc, null, withAdmit)).toThrow('has no option "admit"')
    expect(() => worker.grpcChannel(wrong({}), { target })).toThrow('identity.grpcChannel: give the module')
    expect(() => worker.grpcChannel(grpc, wrong({}))).toThrow('target must be a string, but is undefined')
    expect(() => worker.grpcChannel(grpc, wrong({ target, area: 'web' }))).toThrow('has no option "area"')
    expect(() => worker.grpcChannel(grpc, wrong({ target, nodeId: undefined }))).toThrow(TypeError)
    expect(() => worker.grpcChannel(grpc, wrong({ target, role: undefined }))).toThrow(TypeError)
  })
})

/** Forwards connections to the target, with a delay in each direction. */
async function behindSlowNetwork(target: string): Promise<string> {
  const forward = (from: Socket, to: Socket): void => {
    const later = (step: () => unknown): void => void setTimeout(step, 40)
    from.on('data', (data) => later(() => to.write(data)))
    from.on('end', () => later(() => to.end())).on('error', () => later(() => to.destroy()))
  }
  const options = { allowHalfOpen: true, noDelay: true }
  return await addressOf(
    createTcpServer(options, (near) => {
      const far = connectTcp({ ...options, host: '127.0.0.1', port: Number(target.split(':')[1]) })
      forward(near, far)
      forward(far, near)
    }),
  )
}

it('no gRPC call fails while two distant servers behind round robin renew at once', async () => {
  const ca = await testCa()
  const managers = [await testMachine(ca, 'manager'), await testMachine(ca, 'manager')]
  const targets = managers.map(async (each) => await behindSlowNetwork(await serveCalls(each, () => 'served')))
  const channel = { 'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }) }
  const target = `ipv4:${(await Promise.all(targets)).join()}`
  const client = clientOn((await testMachine(ca)).grpcChannel(grpc, { target, channel }))
  const calls: Promise<string>[] = []
  // The calls do not wait for each other, so the connections are never quiet.
  const traffic = setInterval(() => calls.push(askGrpc(client).catch(String)), 10)
  onTestFinished(() => clearInterval(traffic))
  for (let round = 0; round < 3; round += 1) {
    for (let count = 0; count < 8; count += 1) await askGrpc(client)
    if (round < 2) await Promise.all(managers.map(async (each) => await each.renewNow()))
  }
  clearInterval(traffic)
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['served']))
})
