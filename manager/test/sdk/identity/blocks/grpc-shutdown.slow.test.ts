import { EventEmitter, once } from 'node:events'
import * as grpc from '@grpc/grpc-js'
import { openManager, openNode } from '@leastwise/cluster'
import { memoryStore, openIdentity } from '@leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { addressOf, askGrpc, clientOn, serviceOf, watchGrpc } from '../../../../../test/identity/blocks/grpc-support.ts'
import { closedAtEnd, memoryCa } from '../../../../../test/identity/blocks/support.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'

async function withIdentity() {
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca: await memoryCa() }))
  return {
    serve: (service: grpc.Server) => me.serveGrpc(grpc, service),
    dial: (target: string) => clientOn(me.grpcChannel(grpc, { target })),
  }
}

async function withAgent(admit = (): boolean => true) {
  const manager = closedAtEnd(await openManager({ directory: tempDir(), listen: '127.0.0.1:0' }))
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
  const { tls } = closedAtEnd(await openNode({ directory: tempDir(), managers: [manager.address], token }))
  return {
    serve: (service: grpc.Server) => tls.serveGrpc(grpc, service, { admit }),
    dial: (target: string) => clientOn(tls.grpcChannel(grpc, { target, zone: 'api' })),
  }
}

const UNAVAILABLE = { code: grpc.status.UNAVAILABLE }

describe.each([
  ['an identity', withIdentity],
  ['an agent', withAgent],
])('the gRPC server of %s', (_name, open) => {
  it('lets tryShutdown wait for a running call, and refuses new connections meanwhile', async () => {
    const [{ serve, dial }, steps, done] = [await open(), new EventEmitter(), vi.fn()]
    const service = serviceOf(async () => (steps.emit('begun') ? String(await once(steps, 'answer')) : 'too late'))
    const target = await addressOf(serve(service))
    const answer = askGrpc(dial(target))
    await once(steps, 'begun')
    service.tryShutdown(done)
    await expect(askGrpc(dial(target))).rejects.toMatchObject(UNAVAILABLE)
    expect(done).not.toHaveBeenCalled()
    steps.emit('answer', 'finished')
    expect(await answer).toBe('finished')
    await expect.poll(() => done.mock.calls).toEqual([[undefined]])
  })

  it('ends an endless stream at a forceShutdown that follows tryShutdown', async () => {
    const [{ serve, dial }, service] = [await open(), serviceOf(() => 'hello')]
    const target = await addressOf(serve(service))
    const { ended } = await watchGrpc(dial(target))
    service.tryShutdown(vi.fn())
    await expect(askGrpc(dial(target))).rejects.toMatchObject(UNAVAILABLE)
    service.forceShutdown()
    expect([grpc.status.CANCELLED, grpc.status.UNAVAILABLE]).toContain(await ended)
  })

  it('refuses connections after forceShutdown, closes without an error, and can serve again', async () => {
    const [{ serve, dial }, service] = [await open(), serviceOf(() => 'hello')]
    const server = serve(service)
    const target = await addressOf(server)
    service.forceShutdown()
    await expect(askGrpc(dial(target))).rejects.toMatchObject(UNAVAILABLE)
    expect(await new Promise((resolve) => server.close(resolve))).toBeUndefined()
    for (const again of [server, serve(service)]) expect(await askGrpc(dial(await addressOf(again)))).toBe('hello')
  })
})

it('the gRPC server of an agent still checks its callers when it listens again', async () => {
  const [admit, answer] = [vi.fn(() => false), vi.fn(() => 'hello')]
  const { serve, dial } = await withAgent(admit)
  const server = serve(serviceOf(answer))
  await addressOf(server)
  await once(server.close(), 'close')
  await expect(askGrpc(dial(await addressOf(server)))).rejects.toMatchObject(UNAVAILABLE)
  expect(admit).toHaveBeenCalled()
  expect(answer).not.toHaveBeenCalled()
})

it('an endless gRPC stream delays tryShutdown for only five seconds', async () => {
  const [{ serve, dial }, service, done] = [await withIdentity(), serviceOf(() => 'hello'), vi.fn()]
  // As on Node 24. On Node 20, gRPC itself waits for the stream.
  service.tryShutdown = (callback) => callback()
  await watchGrpc(dial(await addressOf(serve(service))))
  using timers = vi.spyOn(globalThis, 'setTimeout')
  service.tryShutdown(done)
  timers.mock.calls.find(([, ms]) => ms === 5000)![0]()
  await expect.poll(() => done.mock.calls).toEqual([[undefined]])
})
