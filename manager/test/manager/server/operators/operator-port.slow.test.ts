import { once } from 'node:events'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { serverContextOptions } from 'leastwise/identity/node/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { until } from '../../../../../test/support/until.ts'
import { ClusterError } from '../../../../packages/contract/src/errors.ts'
import {
  createOperatorPort,
  type OperatorPortOptions,
} from '../../../../packages/manager/src/server/operators/operator-port.ts'
import { clientHello } from '../../../support/client-hello.ts'
import { rawTls } from '../../../support/swarm-raw.ts'

const HOUR_MS = 3_600_000
const REQUEST = 'POST /status HTTP/1.1\r\nhost: manager\r\n'

interface Port {
  readonly port: number
  readonly refusals: readonly string[]
  readonly started: readonly string[]
  /** Completes the handshake as an operator, or as a caller that is none. */
  readonly dial: (name: 'operator' | 'stranger') => Promise<TLSSocket>
}

/** Each time that is not given is an hour. */
async function openPort(
  times: Partial<NonNullable<OperatorPortOptions['times']>> = {},
  more: Pick<OperatorPortOptions, 'login'> = {},
): Promise<Port> {
  const refusals: string[] = []
  const started: string[] = []
  const server = createOperatorPort(serverContextOptions(await (await testCluster()).issue({ role: 'manager' })), {
    ...more,
    times: { handshakeMs: HOUR_MS, firstCallMs: HOUR_MS, requestMs: HOUR_MS, ...times },
    identify: (socket) => {
      if (socket instanceof TLSSocket && socket.servername === 'operator') return 'alice'
      throw new ClusterError('OPERATOR_REFUSED', 'no operator')
    },
    onRefused: (_address, code) => refusals.push(code),
    onRequest: (id, request, response) => {
      started.push(id)
      if (request.url !== '/endless') request.resume().once('end', () => response.end(id))
    },
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close().closeAllConnections()
  })
  const { port } = server.address() as AddressInfo
  return { port, refusals, started, dial: async (servername) => await rawTls(port, { servername }) }
}

/** All that arrives until the connection closes. */
async function heardUntilClosed(socket: Socket): Promise<string> {
  let heard = ''
  socket.on('data', (chunk: Buffer) => (heard += chunk.toString('latin1'))).on('error', () => undefined)
  await new Promise((resolve) => socket.once('close', resolve))
  return heard
}

/** Sends `start`, and then a byte of `rest` every 20 ms for as long as the connection is open. */
async function trickle(socket: Socket, start: Buffer | string, rest = 'x'): Promise<string> {
  socket.write(start)
  const timer = setInterval(() => socket.write(rest), 20)
  const heard = await heardUntilClosed(socket)
  clearInterval(timer)
  return heard
}

describe('the operator port', () => {
  it('has the same default timeouts as the node port', () => {
    const server = createOperatorPort(
      {},
      { identify: () => '', onRefused: () => undefined, onRequest: () => undefined },
    )
    const symbol = Object.getOwnPropertySymbols(server).find(({ description }) => description === 'handshake-timeout')!
    expect([Reflect.get(server, symbol), server.requestTimeout]).toEqual([10_000, 60_000])
  })

  it('answers a few pipelined requests, and starts only the first one of a flood', async () => {
    const { dial, started } = await openPort()
    const [few, flood] = [await dial('operator'), await dial('operator')]
    flood.write(`${REQUEST}\r\n`.repeat(100))
    await heardUntilClosed(flood)
    expect(started).toHaveLength(1)
    few.write(`${`${REQUEST}\r\n`.repeat(16)}${REQUEST}connection: close\r\n\r\n`)
    expect((await heardUntilClosed(few)).match(/alice/g)).toHaveLength(17)
  })

  it('with a login cuts an unverified certificate without the call that leaks it, and answers a client without one', async () => {
    using leaking = vi.spyOn(TLSSocket.prototype, 'getPeerX509Certificate')
    const { port, dial } = await openPort({}, { login: { isOpen: () => true, find: () => undefined } })
    const foreign = await rawTls(port, secureContextOptions(await (await testCluster()).issue()))
    expect(await trickle(foreign, `${REQUEST}\r\n`, '')).toBe('')
    expect(await trickle(await dial('stranger'), `${REQUEST}\r\n`, '')).toMatch(/^HTTP\/1.1 403/)
    expect(leaking).not.toHaveBeenCalled()
  })

  it.each([
    ['header', `${REQUEST}x: ${'a'.repeat(100_000)}\r\n\r\n`],
    ['URL', `${REQUEST.replace('status', 'a'.repeat(100_000))}\r\n`],
  ])('closes a connection on which two requests with a long %s wait', async (_, large) => {
    const { dial, started } = await openPort()
    const socket = await dial('operator')
    socket.write(`${REQUEST.replace('status', 'endless')}\r\n${large.repeat(2)}`)
    await heardUntilClosed(socket)
    expect(started).toHaveLength(1)
  })

  it('closes a connection whose TLS handshake never starts, stalls or is very slow', async () => {
    const { port } = await openPort({ handshakeMs: 100 })
    const hello = await clientHello()
    const [silent, stalled, slow] = [0, 1, 2].map(() => connect(port, '127.0.0.1'))
    stalled!.write(hello)
    // The head of a record of 16 KiB.
    await Promise.all([
      heardUntilClosed(silent!),
      heardUntilClosed(stalled!),
      trickle(slow!, Buffer.of(22, 3, 1, 64, 0)),
    ])
    expect(slow!.bytesWritten).toBeLessThan(1000)
  })

  it.each(['operator', 'stranger'] as const)(
    'closes the connection if the %s does not send a complete first request in time',
    async (name) => {
      const { dial } = await openPort({ firstCallMs: 100 })
      expect(await heardUntilClosed(await dial(name))).toBe('')
      expect(await trickle(await dial(name), `${REQUEST}x: `)).toBe('')
    },
  )

  it("closes an operator's connection if the request body does not arrive completely before the request timeout", async () => {
    const { dial } = await openPort({ requestMs: 200 })
    expect(await trickle(await dial('operator'), `${REQUEST}content-length: 100000\r\n\r\n`)).toMatch(/^HTTP\/1.1 408/)
  })

  it('accepts a 1 MiB header from an operator, but at most 16 KiB from any other client', async () => {
    const { dial, refusals } = await openPort()
    const [operator, stranger] = [await dial('operator'), await dial('stranger')]
    operator.write(`${REQUEST}connection: close\r\nx: ${'y'.repeat(1024 * 1024)}\r\n\r\n`)
    stranger.write(`${REQUEST}x: ${'y'.repeat(16_384)}`)
    expect(await heardUntilClosed(operator)).toMatch(/^HTTP\/1.1 200.*alice$/s)
    expect(await heardUntilClosed(stranger)).toMatch(/^HTTP\/1.1 403.*"code":"OPERATOR_REFUSED"/s)
    expect(refusals).toEqual(['OPERATOR_REFUSED'])
  })

  it('a client that is not an operator is told why its oversized request was refused', async () => {
    const { dial } = await openPort()
    const stranger = await dial('stranger')
    stranger.write(`${REQUEST}x: ${'y'.repeat(1024 * 1024)}\r\n\r\n`)
    expect(await heardUntilClosed(stranger)).toMatch(/^HTTP\/1.1 403.*"code":"OPERATOR_REFUSED"/s)
  })

  it('reports a refused connection only once, however many requests the connection has sent', async () => {
    const { dial, refusals } = await openPort()
    const stranger = await dial('stranger')
    stranger.write(`${REQUEST}\r\n`.repeat(100))
    expect((await heardUntilClosed(stranger)).match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 403'])
    expect(refusals).toEqual(['OPERATOR_REFUSED'])
  })

  it("the manager closes an operator's oldest connection when the operator exceeds 64 connections", async () => {
    const { dial } = await openPort()
    const sockets: TLSSocket[] = []
    while (sockets.length < 65) sockets.push((await dial('operator')).resume())
    await until('a connection is closed', () => sockets.some(({ destroyed }) => destroyed))
    expect(sockets.map(({ destroyed }) => destroyed).lastIndexOf(true)).toBe(0)
  })
})

it('a stop of the operator port cuts a client that is in its handshake', async () => {
  const tls = serverContextOptions(await (await testCluster()).issue({ role: 'manager' }))
  const server = createOperatorPort(tls, { identify: () => '', onRefused: vi.fn(), onRequest: vi.fn() })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined)
  onTestFinished(() => void client.destroy())
  const [socket] = (await once(server, 'connection')) as [Socket]
  server.close().closeAllConnections()
  expect(socket.destroyed).toBe(true)
})
