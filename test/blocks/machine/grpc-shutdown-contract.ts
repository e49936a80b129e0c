import { EventEmitter, once } from 'node:events'
import type { Server } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { describe, expect, it, vi } from 'vitest'
import { addressOf, askGrpc, serviceOf, watchGrpc } from './grpc-support.ts'

export const UNAVAILABLE = { code: grpc.status.UNAVAILABLE }

interface GrpcNode {
  readonly serve: (service: grpc.Server) => Server
  readonly dial: (target: string) => grpc.Client
}

/** Tests how a server of `serveGrpc` follows the shutdown of its service. */
export function grpcShutdownContract(name: string, open: () => Promise<GrpcNode>): void {
  describe(`the gRPC server of ${name}`, () => {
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
}
