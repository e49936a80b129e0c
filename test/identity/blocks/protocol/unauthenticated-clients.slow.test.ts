import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { PassThrough, Readable } from 'node:stream'
import { systemClock } from '@leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createAnswers } from '../../../../packages/identity/src/node/blocks/protocol/answer-requests.ts'
import { trackUnauthenticated } from '../../../../packages/identity/src/node/blocks/protocol/unauthenticated-clients.ts'
import { until } from '../../../support/until.ts'
import { wrong } from '../support.ts'
import { openServer, send, watchWarnings } from './support.ts'

/** Set `JOINS=2000` for the full size. */
const JOINS = Number(process.env['JOINS'] ?? 34)

const socketFrom = (remoteAddress: string, remotePort?: number): Socket =>
  wrong(Object.assign(new PassThrough(), { remoteAddress, remotePort }))

describe('the unauthenticated clients of serveHttps', () => {
  it('are at most 1,024 from their first packet on, while members renew and machines join', async () => {
    const { server, url, join, newToken } = await openServer()
    const [member, flood] = [await join(), [] as Socket[]]
    onTestFinished(() => {
      for (const socket of flood) socket.destroy()
    })
    const accepted: Socket[] = []
    server.on('connection', (socket: Socket) => accepted.push(socket))
    for (const count of [400, 400, 230]) {
      for (let at = 0; at < count; at += 1)
        flood.push(connect(Number(new URL(url).port), '127.0.0.1').on('error', () => undefined))
      await until('the connections', () => accepted.length >= flood.length)
    }
    expect(accepted.slice(0, 6).every(({ destroyed }) => destroyed)).toBe(true)
    expect(accepted.filter(({ destroyed }) => !destroyed).length).toBeLessThanOrEqual(1024)
    await member.renewNow()
    expect(await send(url, member.clientOptions())).toEqual([200, 'host'])

    const token = await newToken({ uses: JOINS })
    const joined = await Promise.all(
      Array.from({ length: JOINS }, async () => await join({ token, onRenewalFailed: () => undefined })),
    )
    expect(new Set(joined.map(({ nodeId }) => nodeId)).size).toBe(JOINS)
  })

  it('lose the oldest connection of the busiest address, and a member no longer counts', async () => {
    const clients = trackUnauthenticated(4)
    const [distant, member] = [socketFrom('10.0.0.1', 1), socketFrom('10.0.0.2', 1)]
    const flood = [1, 2, 3, 4, 5].map((port) => socketFrom('10.0.0.9', port))
    for (const socket of [distant, member]) clients.arrive(socket)
    clients.release(socketFrom('10.0.0.2', 1))
    for (const socket of flood) clients.arrive(socket)
    const destroyed = (): boolean[] => [distant, member, ...flood].map((socket) => socket.destroyed)
    expect(destroyed()).toEqual([false, false, true, true, false, false, false])
    await once(flood[4]!.destroy(), 'close')
    clients.arrive(socketFrom('10.0.0.9', 6))
    expect(destroyed()).toEqual([false, false, true, true, false, false, true])
  })

  it('have ten seconds for their request, also on a socket without an address', () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const clients = trackUnauthenticated()
    const sockets = [socketFrom('10.0.0.1', 1), socketFrom(''), socketFrom('10.0.0.1', 2), socketFrom('')]
    for (const socket of sockets) clients.keep(socket)
    clients.hasSent(sockets[2]!)
    clients.release(sockets[3]!)
    vi.advanceTimersByTime(9999)
    expect(sockets.some(({ destroyed }) => destroyed)).toBe(false)
    vi.advanceTimersByTime(1)
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true, true, false, false])
  })

  it('leave at most 1,024 open requests at a slow store, and a member is still answered', async () => {
    const [clients, warnings, statuses] = [trackUnauthenticated(), watchWarnings(), [] as number[]]
    let [open, finish] = [0, (): void => undefined]
    const store = new Promise<object>((resolve) => {
      finish = () => resolve({})
    })
    const route = async (): Promise<never> => {
      open += 1
      return wrong(await store)
    }
    const parts = { routes: new Map([['/', route]]), peerOf: wrong(null), clients, clock: systemClock }
    const { answer } = createAnswers({ ...parts, isLast: () => false, isClosing: () => false })
    const post = async (isMember = false): Promise<void> => {
      const socket = socketFrom('')
      if (!isMember) clients.keep(socket)
      const head = { socket, url: '/', method: 'POST', headers: { 'content-length': '2' } }
      const response: ServerResponse = wrong({
        once: () => undefined,
        writeHead: (status: number) => ({ end: () => statuses.push(status) }),
      })
      await answer(wrong(Object.assign(Readable.from(['{}']), head)) as IncomingMessage, response)
    }
    const waiting = Array.from({ length: 1024 }, async () => await post())
    await until('the open requests', () => open === 1024)
    waiting.push(post(), post(true))
    await until('both further requests', () => open + statuses.length === 1026)
    expect([open, statuses, warnings()]).toEqual([1025, [503], [expect.stringContaining('check the store')]])
    finish()
    await Promise.all(waiting)
    await post()
    expect(statuses.at(-1)).toBe(200)
  })
})
