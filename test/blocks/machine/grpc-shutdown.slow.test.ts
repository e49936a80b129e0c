import * as grpc from '@grpc/grpc-js'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { expect, it, vi } from 'vitest'
import { grpcShutdownContract } from './grpc-shutdown-contract.ts'
import { addressOf, clientOn, serviceOf, watchGrpc } from './grpc-support.ts'
import { closedAtEnd, memoryCa } from './support.ts'

async function withIdentity() {
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca: await memoryCa() }))
  return {
    serve: (service: grpc.Server) => me.serveGrpc(grpc, service),
    dial: (target: string) => clientOn(me.grpcChannel(grpc, { target })),
  }
}

grpcShutdownContract('an identity', withIdentity)

it('an endless gRPC stream delays tryShutdown for only five seconds', async () => {
  const [{ serve, dial }, service, done] = [await withIdentity(), serviceOf(() => 'hello'), vi.fn()]
  // Stands for a shutdown of gRPC that does not wait for the stream.
  service.tryShutdown = (callback) => callback()
  await watchGrpc(dial(await addressOf(serve(service))))
  using timers = vi.spyOn(globalThis, 'setTimeout')
  service.tryShutdown(done)
  timers.mock.calls.find(([, ms]) => ms === 5000)![0]()
  await expect.poll(() => done.mock.calls).toEqual([[undefined]])
})
