import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { PassThrough, Readable } from 'node:stream'
import { systemClock } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createAnswers } from '../../../blocks/machine/src/serving/answer-requests.ts'
import type { Route } from '../../../blocks/machine/src/serving/server-routes.ts'
import { trackUnauthenticated } from '../../../blocks/machine/src/serving/unauthenticated-clients.ts'
import { until } from '../../support/until.ts'
import { wrong } from '../machine/support.ts'
import { openServer, send, V1, watchWarnings } from './support.ts'

/** Set `JOINS=2000` for the full size. */
const JOINS = Number(process.env['JOINS'] ?? 34)

const socketFrom = (remoteAddress: string, remotePort?: number): Socket =>
  wrong(Object.assign(new PassThrough(), { remoteAddress, remotePort }))

/** Answers `health` at once, and the route `/` after `finish`. `open` has the signal of each request for that route. */
function slowRoute() {
  const [clients, warnings, statuses] = [trackUnauthenticated(), watchWarnings(), [] as number[]]
  const open: AbortSignal[] = []
  let finish = (): void => undefined
  const store = new Promise<string>((resolve) => {
    finish = () => resolve('{}')
  })
  const route: Route = async (_message, _peerOf, signal) => {
    open.push(signal)
    return await store
  }
  const routes = new Map([['/', route]]).set(`${V1}health`, async () => ({}))
  const parts = { routes, peerOf: wrong(null), clients, clock: systemClock }
  const { answer, endWaits } = createAnswers({ ...parts, isLast: () => false, isClosing: () => false })
  const post = async (isMember = false, url = '/'): Promise<void> => {
    const socket = socketFrom('')
    if (!isMember) clients.keep(socket)
    const head = { socket, url, method: 'POST', headers: { 'content-length': '2' } }
    const response: ServerResponse = wrong({
      req: head,
      once: () => undefined,
      writeHead: (status: number) => ({ end: () => statuses.push(status) }),
    })
    await answer(wrong(Object.assign(Readable.from(['{}']), head)) as IncomingMessage, response)
  }
  return { post, open, statuses, warnings, finish, endWaits }
}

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
    const { post, open, statuses, warnings, finish } = slowRoute()
    const waiting = Array.from({ length: 1024 }, async () => await post())
    await until('the open requests', () => open.length === 1024)
    waiting.push(post(), post(true))
    await until('both further requests', () => open.length + statuses.length === 1026)
    expect([open.length, statuses, warnings()]).toEqual([1025, [503], [expect.stringContaining('check the store')]])
    finish()
    await Promise.all(waiting)
    await post()
    expect(statuses.at(-1)).toBe(200)
  })

  it('never keep health at 503 with requests that hang, and these count for only a minute', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const { post, open, statuses, warnings, finish, endWaits } = slowRoute()
    const waiting = Array.from({ length: 1024 }, async () => await post())
    await vi.waitUntil(() => open.length === 1024, 30_000)
    await post(false, `${V1}health`)
    expect(statuses).toEqual([200])

    vi.advanceTimersByTime(60_000)
    expect(warnings()).toEqual([expect.stringContaining('no result for a minute')])
    waiting.push(post())
    await vi.waitUntil(() => open.length === 1025, 30_000)
    endWaits()
    expect(open.every(({ aborted }) => aborted)).toBe(true)
    finish()
    await Promise.all(waiting)
    expect(statuses).toEqual(Array(1026).fill(200))
  })

  it('add only 8 requests a minute to 4,096 that hang, until one succeeds', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const { post, open, statuses, finish } = slowRoute()
    const waiting: Promise<void>[] = []
    for (const length of [1024, 1024, 1024, 1024, 20, 20]) {
      vi.advanceTimersByTime(60_000)
      waiting.push(...Array.from({ length }, async () => await post()))
      await vi.waitUntil(() => open.length + statuses.length === waiting.length, 30_000)
    }
    await post(false, `${V1}health`)
    expect([open.length, statuses.at(-1)]).toEqual([4096 + 16, 200])
    finish()
    await Promise.all(waiting)
    await Promise.all(Array.from({ length: 20 }, async () => await post()))
    expect(statuses.slice(-20)).toEqual(Array(20).fill(200))
  })
})
