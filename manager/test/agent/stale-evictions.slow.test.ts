import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'

const origin = 'https://app.example'
const HOUR_MS = 3_600_000

it('a process of a shared node cuts its open connections when the eviction list expires', async () => {
  vi.useFakeTimers({ toFake: ['Date', 'setInterval', 'clearInterval'], shouldAdvanceTime: true })
  onTestFinished(() => void vi.useRealTimers())
  await using manager = await openManager({ directory: tempDir(), listen: '127.0.0.1:0' })
  const token = async (): Promise<string> => (await manager.tokens.create({ role: 'worker' })).token
  const options = { managers: [manager.address], token, origin }
  await using caller = await openAgent({ ...options, directory: tempDir(), acceptStaleEvictions: true })
  await using shared = await openAgent({ ...options, directory: tempDir(), multiProcess: true })

  const refusals: string[] = []
  const server = createServer(shared.tls.serverOptions(), (_request, response) => response.flushHeaders())
  shared.tls.serve(server, { admit: (peer) => peer !== null, onRefused: ({ code }) => refusals.push(code) })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const request = get({ host: '127.0.0.1', port, agent: caller.tls.agent({ role: 'worker' }) })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  const cut = once(response.resume(), 'error')
  const headers = await caller.http.headers({ method: 'GET', url: origin })
  const { signal } = (await shared.http.peerOf(new Request(origin, { headers })))!
  await manager.close()

  const stateAfter = (ms: number) => {
    vi.setSystemTime(Date.now() + ms)
    vi.advanceTimersByTime(10_000)
    return [signal.aborted, ...refusals]
  }
  expect(stateAfter(23 * HOUR_MS)).toEqual([false])
  expect(stateAfter(2 * HOUR_MS)).toEqual([true, 'EVICTIONS_STALE'])
  await cut
})
