// A real worker and its server, over TLS on loopback. Each has a manual clock, so a test decides when a wait ends.
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { ClientRequest, type IncomingMessage, ServerResponse } from 'node:http'
import { createServer, request } from 'node:https'
import type { Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { IDENTITY_LINK, type IdentityLink } from '@leastwise/protocol/links/block-links.ts'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { manualClock } from '../../../support/manual-clock.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { closedAtEnd, listen } from '../../machine/support.ts'
import { addNode, fileOf, linkOf, startReceiver } from '../support.ts'

const WAIT_MS = 10_000
const LIST_LIFETIME_MS = 86_400_000
const SECRETS_PATH = '/.leastwise/v1/secrets'

interface Poll {
  readonly message: Readonly<Record<string, unknown>>
  isOpen: boolean
}

/** A manual clock whose `skip` moves the time, but ends no wait. */
function skippingClock() {
  const clock = manualClock(Date.now())
  let skippedMs = 0
  return { ...clock, now: () => clock.now() + skippedMs, skip: (ms: number) => void (skippedMs += ms) }
}

/** Opens a server, and records what its clients do. */
async function openServer() {
  const [clock, events] = [manualClock(Date.now()), [] as string[]]
  // The CA's time stands still, because its list would change with the hour.
  const caClock = manualClock(Date.now())
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(await openCa({ ...shared, clock: caClock }))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca, clock, onEvent: ({ event }) => events.push(event) }))
  const identity = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  await secrets.put('db', 'one')

  const polls: Poll[] = []
  const { answer } = linkOf(secrets)
  vi.spyOn(linkOf(secrets), 'answer').mockImplementation(async (nodeId, message, ...rest) => {
    const poll = { message, isOpen: true }
    if ('after' in message) polls.push(poll)
    return await answer(nodeId, message, ...rest).finally(() => (poll.isOpen = false))
  })
  const heartbeats = vi.spyOn(ServerResponse.prototype, 'writeProcessing')
  onTestFinished(() => heartbeats.mockRestore())
  const server = identity.serveHttps({ tokens, secrets })
  const url = await listen(server)
  const join = async (urls = [url]) => {
    const { token } = await tokens.create({ role: 'worker' })
    const identityClock = skippingClock()
    const worker = await openIdentity({ store: memoryStore(), url: urls, token, clock: identityClock })
    return { identity: closedAtEnd(worker), identityClock }
  }
  const nextPoll = async (count = polls.length): Promise<Poll> => await until('a poll', () => polls[count] ?? null)
  return { shared, ca, secrets, identity, server, url, clock, events, polls, heartbeats, join, nextPoll }
}
type Server = Awaited<ReturnType<typeof openServer>>

/** Starts a worker with one service, and waits until its poll asks for heartbeats. */
async function startQuietWorker(server: Server, urls?: string[]) {
  const { identity, identityClock } = await server.join(urls)
  const link = Reflect.get(identity, IDENTITY_LINK) as IdentityLink
  const confirmations = vi.spyOn(link, 'confirmList')
  const clock = manualClock(Date.now())
  // The pauses between polls end at once. Only the time limits wait for the manual clock.
  const sleep: typeof clock.sleep = async (ms, options) => await (ms <= 1000 ? undefined : clock.sleep(ms, options))
  await server.secrets.grant({ taskId: 'service', nodeId: identity.nodeId, files: { db: 'db' } })
  const receiver = startReceiver({ identity, clock: { now: clock.now, sleep }, stopGraceMs: 0 })
  const service = await receiver.started(0)
  const quietPoll = await server.nextPoll(1)
  expect(quietPoll.message['heartbeats']).toBe(true)

  /** Ends the server's wait, until the worker has had a heartbeat. */
  const beat = async (count = 1): Promise<void> => {
    for (let left = count; left > 0; left -= 1) {
      const countBefore = confirmations.mock.calls.length
      await server.clock.advance(WAIT_MS)
      await until('a heartbeat', () => confirmations.mock.calls.length > countBefore)
    }
  }
  return { ...receiver, identity, identityClock, link, clock, service, quietPoll, beat }
}

describe('a quiet worker', requires('tmpfs'), () => {
  it('gets eleven heartbeats and then a response, and neither side runs out of time', async () => {
    const allWarnings = collectWarnings('')
    const warnings = (): string[] => allWarnings().filter((warning) => warning.includes('serveHttps'))
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const server = await openServer()
    const worker = await startQuietWorker(server)
    for (let count = 1; count <= 11; count += 1) {
      vi.advanceTimersByTime(WAIT_MS)
      await worker.clock.advance(WAIT_MS)
      await worker.beat()
    }
    expect([server.polls.length, warnings()]).toEqual([2, []])

    await server.clock.advance(WAIT_MS)
    expect((await server.nextPoll(2)).message['heartbeats']).toBe(true)
    expect([server.heartbeats.mock.calls.length, worker.errors]).toEqual([11, []])

    // A poll that hangs after a heartbeat still causes the warning.
    await worker.beat()
    vi.advanceTimersByTime(60_000)
    expect(warnings()).toEqual([expect.stringContaining('no result for a minute')])
  })

  it('gets a value, a task, a release and its eviction without a wait', async () => {
    const server = await openServer()
    const { identity, service, beat, started, ended } = await startQuietWorker(server)
    const afterHeartbeat = async (change: () => Promise<unknown>): Promise<void> => {
      await beat()
      const pollCount = server.polls.length
      await change()
      await server.nextPoll(pollCount)
    }
    await afterHeartbeat(async () => await server.secrets.put('db', 'two'))
    expect(fileOf(service, 'db')).toBe('two')
    await until('both receipts', () => server.events.filter((event) => event === 'secrets-received').length === 2)
    await afterHeartbeat(async () => await server.secrets.grant({ taskId: 'job', nodeId: identity.nodeId, files: {} }))
    const job = await started(1)
    await afterHeartbeat(async () => await server.secrets.release('job'))
    expect(job.signal.aborted).toBe(true)
    await beat()
    await server.ca.evict(identity.nodeId)
    expect([await ended, existsSync(service.directory)]).toEqual(['evicted', false])
  })

  it('repairs its files at a heartbeat', async () => {
    const server = await openServer()
    const { service, beat } = await startQuietWorker(server)
    rmSync(`${service.directory}/db`)
    await beat()
    await until('the file', () => existsSync(`${service.directory}/db`))
    expect(fileOf(service, 'db')).toBe('one')
  })

  it('gives up 30 seconds after the last heartbeat, and then wants a whole response', async () => {
    const server = await openServer()
    const worker = await startQuietWorker(server)
    await worker.clock.advance(20_000)
    await worker.beat()
    await worker.clock.advance(29_999)
    expect(worker.errors).toEqual([])
    // Another request leaves an open connection, which the next poll reuses.
    await worker.link.askSecrets?.({ ended: [] }, new AbortController().signal)
    await worker.clock.advance(1)
    expect((await server.nextPoll(2)).message).not.toHaveProperty('heartbeats')
    expect(worker.errors.map(({ name }) => name)).toEqual(['TimeoutError'])
  })

  it('sees no error if its connection is reset, and asks for no heartbeats on the new one', async () => {
    const server = await openServer()
    const sockets: Socket[] = []
    server.server.on('connection', (socket: Socket) => sockets.push(socket))
    const worker = await startQuietWorker(server)
    await worker.beat()
    for (const socket of sockets) socket.destroy()
    expect((await server.nextPoll(2)).message).not.toHaveProperty('heartbeats')
    expect(worker.errors).toEqual([])
  })

  it('cuts its poll after a renewal, and stays with its server', async () => {
    const [server, secondServer] = [await openServer(), createServer()]
    const calls = vi.fn<() => void>()
    const worker = await startQuietWorker(server, [server.url, await listen(secondServer.on('connection', calls))])
    await worker.identity.renewNow()
    await worker.beat()
    await server.nextPoll(2)
    await until('the end of the former poll', () => !worker.quietPoll.isOpen)
    expect([calls.mock.calls, worker.errors]).toEqual([[], []])
  })

  it('cuts its poll after the eviction of a server, and asks for all its tasks', async () => {
    const server = await openServer()
    const { identity } = await server.join()
    let evictedServers = 0
    Object.assign(Reflect.get(identity, IDENTITY_LINK) as IdentityLink, { countEvictedServers: () => evictedServers })
    startReceiver({ identity })
    await server.nextPoll(1)
    evictedServers += 1
    await server.clock.advance(WAIT_MS)
    expect((await server.nextPoll(2)).message).toMatchObject({ after: '', cursor: '' })
    expect(server.heartbeats).toHaveBeenCalledOnce()
  })

  it('follows another request to the next server', async () => {
    const server = await openServer()
    const calls = vi.fn<() => void>()
    const secondUrl = await listen(server.identity.serveHttps({ secrets: server.secrets }).on('connection', calls))
    const worker = await startQuietWorker(server, [server.url, secondUrl])
    // A request that runs out of time leaves its server.
    await expect(worker.link.askSecrets?.({ ended: [] }, AbortSignal.abort())).rejects.toThrowCode(
      'MANAGER_UNREACHABLE',
    )
    await worker.beat()
    await server.nextPoll(2)
    expect([calls.mock.calls.length, worker.errors]).toEqual([1, []])
  })

  it('leaves a server that sends a twelfth heartbeat', async () => {
    const server = await openServer()
    const worker = await startQuietWorker(server)
    await worker.beat(11)
    ;(server.heartbeats.mock.contexts[0] as ServerResponse).writeProcessing()
    await until('the error', () => worker.errors.length > 0)
    expect(worker.errors[0]?.message).toContain('it sends only heartbeats')
  })

  it('needs no request for the evictions, until its list has expired', async () => {
    const server = await openServer()
    const { identityClock, beat } = await startQuietWorker(server)
    const sent = vi.spyOn(ClientRequest.prototype, 'end')
    onTestFinished(() => sent.mockRestore())
    const pathsInAMinute = async (): Promise<readonly string[]> => {
      sent.mockClear()
      for (let count = 1; count <= 3; count += 1) {
        await beat()
        await identityClock.advance(20_000)
      }
      return (sent.mock.contexts as ClientRequest[]).map(({ path }) => path)
    }
    expect(await pathsInAMinute()).toEqual([])

    identityClock.skip(LIST_LIFETIME_MS)
    collectWarnings()
    expect(await pathsInAMinute()).toContain('/.leastwise/v1/evictions')
  })
})

describe('a client that asks for heartbeats', () => {
  /** Returns a client with its own HTTP, and the response to its first poll. */
  async function openClient(server: Server) {
    const { identity } = await server.join()
    const poll = async (message: object): Promise<{ status: number | undefined; tag: string; held: string }> => {
      const sent = request(server.url + SECRETS_PATH, { ...identity.clientOptions(), method: 'POST' })
      sent.on('error', () => undefined)
      const [response] = (await once(sent.end(JSON.stringify(message)), 'response')) as [IncomingMessage]
      return { status: response.statusCode, ...(JSON.parse(await text(response)) as { tag: string; held: string }) }
    }
    /** Returns when the server has the poll. */
    const beginPoll = async (message: object) => {
      const [arrival, response] = [server.nextPoll(), poll({ heartbeats: true, ...message })]
      // The end of the test cuts an open poll.
      response.catch(() => undefined)
      await arrival
      return { response }
    }
    return { beginPoll, nodeId: identity.nodeId, ...(await poll({ after: '' })) }
  }

  it.each([
    ['a plain tag', ({ tag }: Record<'held' | 'tag', string>) => ({ after: tag })],
    ['another value than true', ({ held }: Record<'held' | 'tag', string>) => ({ after: held, heartbeats: 'true' })],
  ])('gets a response for %s', async (_name, messageOf) => {
    const server = await openServer()
    const client = await openClient(server)
    const { response } = await client.beginPoll(messageOf(client))
    await server.clock.advance(WAIT_MS)
    expect([(await response).tag, server.heartbeats.mock.calls]).toEqual([client.tag, []])
  })

  it("gets another node's eviction without a wait", async () => {
    const server = await openServer()
    const other = await addNode(server.ca)
    const client = await openClient(server)
    const { response } = await client.beginPoll({ after: client.held })
    await server.clock.advance(WAIT_MS)
    expect(server.heartbeats).toHaveBeenCalledOnce()
    await server.ca.evict(other.nodeId)
    expect((await response).held).not.toBe(client.held)
  })

  it("gets another server's grant in place of the next heartbeat, because the store is read for each", async () => {
    const server = await openServer()
    const otherSecrets = closedAtEnd(await openSecrets({ ...server.shared, ca: server.ca }))
    const client = await openClient(server)
    const { response } = await client.beginPoll({ after: client.held })
    await server.clock.advance(WAIT_MS)
    await otherSecrets.grant({ taskId: 'job', nodeId: client.nodeId, files: {} })
    await server.clock.advance(WAIT_MS)
    expect(await response).toHaveProperty('set')
    expect(server.heartbeats).toHaveBeenCalledOnce()
  })

  it('gets them only for its newest poll, so that lost polls do not take its places', async () => {
    const server = await openServer()
    const client = await openClient(server)
    const lostPoll = await client.beginPoll({ after: client.held })
    await client.beginPoll({ after: client.held })
    await server.clock.advance(WAIT_MS)
    await lostPoll.response
    expect(server.polls.map(({ isOpen }) => isOpen)).toEqual([false, false, true])
  })

  it("gets a response after the server's renewal", async () => {
    const server = await openServer()
    const client = await openClient(server)
    const { response } = await client.beginPoll({ after: client.held })
    await server.identity.renewNow()
    await server.clock.advance(WAIT_MS)
    expect([(await response).status, server.heartbeats.mock.calls]).toEqual([200, []])
  })

  it.each(['server', 'secrets'] as const)('gets no heartbeat when the %s closes', async (part) => {
    const server = await openServer()
    const client = await openClient(server)
    collectWarnings()
    const { response } = await client.beginPoll({ after: client.held })
    await Promise.all([response, server[part].close()])
    expect(server.heartbeats).not.toHaveBeenCalled()
  })
})
