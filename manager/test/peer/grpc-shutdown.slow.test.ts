import { once } from 'node:events'
import * as grpc from '@grpc/grpc-js'
import { openManager, openNode } from 'leastwise'
import { expect, it, vi } from 'vitest'
import { grpcShutdownContract, UNAVAILABLE } from '../../../test/blocks/machine/grpc-shutdown-contract.ts'
import { addressOf, askGrpc, clientOn, serviceOf } from '../../../test/blocks/machine/grpc-support.ts'
import { closedAtEnd } from '../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

async function withAgent(admit = (): boolean => true) {
  const manager = closedAtEnd(await openManager({ directory: tempDir(), listen: '127.0.0.1:0' }))
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
  const { tls } = closedAtEnd(await openNode({ directory: tempDir(), managers: [manager.address], token }))
  return {
    serve: (service: grpc.Server) => tls.serveGrpc(grpc, service, { admit }),
    dial: (target: string) => clientOn(tls.grpcChannel(grpc, { target, zone: 'api' })),
  }
}

grpcShutdownContract('an agent', withAgent)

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
