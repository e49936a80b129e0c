import { once } from 'node:events'
import { connect as connectTcp, createServer, Socket } from 'node:net'
import { join } from 'node:path'
import { Duplex, PassThrough, Transform } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { type Manager, type ManagerEvent, type NodeEvent, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import { joinCluster } from 'leastwise/swarm/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { duplexOf } from '../../../../test/support/duplex-of.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { STREAM_ADDRESS } from '../../../packages/swarm/src/client/address.ts'
import { openStreamLink } from '../../../packages/swarm/src/node/client/manager-link.ts'
import { listenForTest, ORIGIN, proveRequest, verdictOf } from '../support/proof-support.ts'

const PATIENT = { timeout: 30_000 }

function streamTo(manager: Manager, options: { readonly address?: string } = {}): Duplex {
  const [up, down] = [new PassThrough(), new PassThrough()]
  manager.accept(duplexOf({ readable: up, writable: down }), options)
  return duplexOf({ readable: down, writable: up }).on('error', () => undefined)
}

async function start(given: object = {}) {
  const events: ManagerEvent[] = []
  const home = join(tempDir(), 'manager')
  const open = async () => {
    const opened = await openManager({
      directory: home,
      listen: 'none',
      onEvent: (event) => void events.push(event),
      ...given,
    })
    onTestFinished(opened.close)
    return opened
  }
  const manager = await open()
  const { token, managers } = await manager.tokens.create({ role: 'worker' })
  const options = { directory: join(tempDir(), 'agent'), token }
  return { manager, managers, events, open, options, connect: () => streamTo(manager) }
}

describe("an agent on the application's streams", { timeout: 60_000 }, () => {
  it('gets tasks from a manager without a port, also after a root rotation and a restart, until its eviction', async () => {
    const { open, options, managers, ...first } = await start()
    let { manager } = first
    expect([manager.address, managers]).toEqual(['', []])
    const streams: Duplex[] = []
    const connect = () => streams[streams.push(streamTo(manager)) - 1]!
    await using agent = await openAgent({ ...options, connect })
    agent.run((task) => ({ message: String(task.secret('large').length) }))
    await manager.secrets.create({ name: 'large', value: new Uint8Array(400_000) })
    await manager.root.rotate()
    await manager.root.rotated()
    await manager.close()
    manager = await open()
    const task = await manager.tasks.create({ nodeId: agent.id, spec: {}, secrets: { large: 'large' } })
    expect(await manager.tasks.ended(task.id)).toMatchObject({ message: '400000' })
    await manager.nodes.evict(agent.id)
    expect(await agent.closed).toBe('evicted')
    await expect.poll(() => streams.every(({ destroyed }) => destroyed), PATIENT).toBe(true)
  })

  it('dials no stored or announced address, and refuses a stream to another cluster', async () => {
    const [own, other] = await Promise.all([start({ listen: '127.0.0.1:0' }), start()])
    await expect(openAgent({ ...own.options, connect: other.connect })).rejects.toMatchObject({
      code: 'CA_DIGEST_MISMATCH',
    })
    await (await openAgent({ ...own.options, managers: [own.manager.address] })).close()
    using dial = vi.spyOn(Socket.prototype, 'connect')
    const events: NodeEvent[] = []
    let { connect } = own
    await using _agent = await openAgent({
      ...own.options,
      connect: () => connect(),
      onEvent: (event) => void events.push(event),
    })
    await expect.poll(() => events.map(({ event }) => event), PATIENT).toContain('session')
    connect = other.connect
    await own.manager.close()
    const refusals = () =>
      events.filter((event) => event.event === 'disconnected' && event.code === 'MANAGER_UNTRUSTED')
    await expect.poll(() => refusals().length, PATIENT).toBeGreaterThan(2)
    expect(dial).not.toHaveBeenCalled()
  })

  it('works over sockets of TCP, and shows them neither token nor secret', async () => {
    const { manager, options } = await start()
    let seen = ''
    const watch = (socket: Socket) => socket.on('data', (bytes) => (seen += bytes.toString('latin1')))
    const port = await listenForTest(createServer((socket) => manager.accept(watch(socket))))
    await using agent = await openAgent({ ...options, connect: () => watch(connectTcp(port, '127.0.0.1')) })
    await manager.secrets.import('PIN=correct-horse', { grant: { nodeId: agent.id } })
    expect(await agent.secrets.env()).toEqual({ PIN: 'correct-horse' })
    expect(seen.length).toBeGreaterThan(1000)
    expect([seen.includes(options.token), seen.includes('correct-horse')]).toEqual([false, false])
  })

  it('tries again after connect has thrown, or has returned no stream, a closed one, or one of text', async () => {
    const { options, connect } = await start()
    await (await openAgent({ ...options, connect })).close()
    const faults = [
      () => {
        throw new Error('no channel')
      },
      () => ({}) as never,
      () => new PassThrough().destroy(),
      () => connect().setEncoding('utf8'),
    ]
    const seen: string[] = []
    const onEvent = (event: NodeEvent): void => {
      if (event.event === 'disconnected') seen.push(event.code)
      if (event.event === 'session') seen.push('session')
    }
    await using _agent = await openAgent({ ...options, onEvent, connect: () => (faults.shift() ?? connect)() })
    await expect
      .poll(() => seen, PATIENT)
      .toEqual([...Array.from({ length: 4 }, () => 'MANAGER_UNREACHABLE'), 'session'])
  })

  it('aborts the signal of connect when it closes, and destroys a stream that comes too late', async () => {
    const { options } = await start()
    const [late, stop] = [new PassThrough(), new AbortController()]
    const connect = async ({ signal }: { readonly signal: AbortSignal }) => {
      setImmediate(() => stop.abort(new Error('enough')))
      await once(signal, 'abort')
      return late
    }
    await expect(openAgent({ ...options, connect, signal: stop.signal })).rejects.toThrow('enough')
    await expect.poll(() => late.destroyed, PATIENT).toBe(true)
  })

  it("reports the error of the application's stream, and a stream that ends without an answer", async () => {
    const failure = Object.assign(new Error('channel refused'), { code: 'EHOSTDOWN' })
    const causesOf = (error: unknown): unknown[] => (error instanceof Error ? [error, ...causesOf(error.cause)] : [])
    const failureOf = async (connect: () => Duplex) => {
      using link = openStreamLink(connect, { kind: 'unverified' })
      return causesOf(await link.open?.().catch((error: unknown) => error))
    }
    const silent = () => new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() })
    const afterByte = () => {
      const stream = silent().once('data', () => setImmediate(() => stream.destroy(failure)))
      stream.push(Buffer.of(22))
      return stream
    }
    for (const connect of [() => silent().destroy(failure), afterByte]) {
      const causes = await failureOf(connect)
      expect(causes).toContain(failure)
      expect(causes[0]).toMatchObject({
        code: 'MANAGER_UNREACHABLE',
        message: expect.stringContaining('EHOSTDOWN') as string,
      })
    }
    expect(String((await failureOf(() => silent().destroy()))[0])).toContain('ended without an answer')
  })

  it('has its stream destroyed by the manager after a minute of silence, but not while it answers pings', async () => {
    const { manager, options } = await start()
    const streams: Duplex[] = []
    let isCut = false
    let received = 0
    const connect = () => {
      const wire = () =>
        new Transform({ transform: (chunk: Buffer, _encoding, done) => done(null, isCut ? undefined : chunk) })
      const [up, down] = [wire().on('data', () => (received += 1)), wire()]
      manager.accept(streams[streams.push(duplexOf({ readable: up, writable: down })) - 1]!)
      return duplexOf({ readable: down, writable: up })
    }
    const signal = AbortSignal.timeout(30_000)
    const parts = { addresses: [STREAM_ADDRESS] as const, clock: systemClock, random: systemRandom, signal }
    const credentials = await joinCluster({ ...parts, ...options, openLink: (_, by) => openStreamLink(connect, by) })
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onTestFinished(() => void vi.useRealTimers())
    using link = openStreamLink(connect, { kind: 'identity', credentials })
    await link.ca.getRootCACertificate({})
    // The streams are in memory, so their bytes need a number of turns, and no time.
    const deliver = async (): Promise<void> => {
      for (let count = 0; count < 100; count += 1) await turn()
    }
    for (let round = 0; round < 4; round += 1) {
      await deliver()
      const before = received
      vi.advanceTimersByTime(30_000)
      await deliver()
      expect(received).toBeGreaterThan(before)
    }
    await deliver()
    isCut = true
    vi.advanceTimersByTime(45_000)
    await deliver()
    expect(streams.at(-1)?.destroyed).toBe(false)
    vi.advanceTimersByTime(15_000)
    vi.useRealTimers()
    await expect.poll(() => streams.at(-1)?.destroyed, PATIENT).toBe(true)
  })

  it('refuses wrong arguments', async () => {
    const { manager, options, connect } = await start()
    await expect(openAgent({ ...options, connect, managers: ['127.0.0.1:1'] })).rejects.toThrow(
      /connect replaces managers/,
    )
    expect(() => manager.accept({} as never)).toThrow(/not a stream/)
    const stream = new PassThrough()
    await manager.close()
    manager.accept(stream)
    expect(stream.destroyed).toBe(true)
    expect(() => manager.accept(stream)).toThrow(/accepted before/)
  })
})

describe('strangers on accepted streams', { timeout: 60_000 }, () => {
  it('are limited for each address, and are cut off for garbage or silence, while an agent stays', async () => {
    const { manager, options, connect, events } = await start({ maxConnectionsPerAddress: 4 })
    const open = (address: string) => streamTo(manager, { address }).resume()
    const countOpen = (streams: readonly Duplex[]) => streams.filter(({ readable }) => readable).length
    const seen: string[] = []
    await using _agent = await openAgent({ ...options, connect, onEvent: ({ event }) => void seen.push(event) })
    const silent = Array.from({ length: 40 }, () => open('flood'))
    const [garbage, large] = [open('other'), open('other')]
    garbage.write('GET / HTTP/1.1\r\n\r\n')
    large.write(Buffer.alloc(200_000, 22))
    const idle = connectTls({ socket: streamTo(manager), rejectUnauthorized: false, ALPNProtocols: ['h2'] })
    await once(idle.on('error', () => undefined).resume(), 'secureConnect')
    await expect.poll(() => [countOpen(silent), countOpen([garbage, large])], PATIENT).toEqual([4, 0])
    expect(events).toContainEqual(expect.objectContaining({ from: 'flood', code: 'CONNECTIONS_TOO_MANY' }))
    await expect.poll(() => countOpen([...silent, idle]), PATIENT).toBe(0)
    expect(seen).not.toContain('disconnected')
  })
})

it('peerOf takes the origin for each request, and compares it again in a second call', PATIENT, async () => {
  const { manager, options, connect } = await start({ origin: 'https://default.example' })
  await using agent = await openAgent({ ...options, connect })
  const request = (await proveRequest(agent))()
  const verdicts: string[] = []
  for (const given of [{}, { origin: ORIGIN }, { origin: 'https://other.example' }, {}, { origin: [`${ORIGIN}/`] }])
    verdicts.push(await verdictOf(manager, request, given))
  expect(verdicts).toEqual(['PROOF_MISMATCH', agent.id, 'PROOF_MISMATCH', 'PROOF_MISMATCH', agent.id])
  for (const origin of ['app.example', []])
    await expect(manager.http.peerOf(request, { origin })).rejects.toThrow(TypeError)
})
