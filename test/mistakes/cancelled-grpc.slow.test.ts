// Cancels, closes or disconnects at the `await`s of a gRPC call. The call must end, and no connection may stay open.
import type { Socket } from 'node:net'
import * as grpc from '@grpc/grpc-js'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { addressOf, askGrpc, clientOn, serviceOf } from '../blocks/machine/grpc-support.ts'
import { closedAtEnd, memoryCa } from '../blocks/machine/support.ts'
import { atAwait } from './support/at-await.ts'
import { SEED } from './support/entry.ts'

const STEPS = Number(process.env['STEPS'] ?? 4)

async function openScene() {
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca: await memoryCa() }))
  const [service, sockets] = [serviceOf((call) => me.peerOf(call).role), new Set<Socket>()]
  const server = me.serveGrpc(grpc, service)
  server.on('connection', (socket: Socket) => sockets.add(socket.once('close', () => sockets.delete(socket))))
  const target = await addressOf(server)
  const dial = () => clientOn(me.grpcChannel(grpc, { target }))
  const expectNoConnection = async () => await expect.poll(() => sockets.size, { timeout: 20_000 }).toBe(0)
  return { me, service, server, sockets, client: dial(), dial, expectNoConnection }
}

it.each<[string, (scene: Awaited<ReturnType<typeof openScene>>) => unknown]>([
  ['the client closes', ({ client }) => client.close()],
  ['the identity closes', async ({ me }) => await me.close()],
  ['the server closes', async ({ server }) => await server[Symbol.asyncDispose]()],
  ['the service shuts down', ({ service }) => service.forceShutdown()],
  ['the connection breaks', ({ sockets }) => [...sockets].map((socket) => socket.destroy())],
])('a call ends when %s', async (_, cancel) => {
  const run = async (step: number): Promise<number> => {
    const scene = await openScene()
    let cancelled: unknown
    const stop = atAwait(step, () => (cancelled = cancel(scene)))
    const outcome = await askGrpc(scene.client).catch(
      (error: unknown) => grpc.status[(error as grpc.ServiceError).code],
    )
    const count = stop()
    expect(outcome, `await ${step}`).toMatch(step === Infinity ? 'manager' : /^(manager|[A-Z_]+)$/)
    await cancelled
    scene.client.close()
    await scene.expectNoConnection()
    return count
  }
  const count = await run(Infinity)
  const stride = Math.ceil(count / STEPS)
  for (let step = 1 + (SEED % stride); step <= count; step += stride) await run(step)
})

it('a client that closes in the turn of its first call keeps no connection', async () => {
  const { client, dial, expectNoConnection } = await openScene()
  const answer = askGrpc(client)
  client.close()
  await expect(answer).rejects.toMatchObject({ code: grpc.status.UNAVAILABLE })
  // After this later call, the server has accepted each connection of the first client.
  const later = dial()
  await askGrpc(later)
  later.close()
  await expectNoConnection()
})
