import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer as createHttpsServer, request } from 'node:https'
import { PassThrough } from 'node:stream'
import { connect as connectTls, createServer, TLSSocket } from 'node:tls'
import { type DrainReport, hotAgent, hotTls } from 'leastwise/identity/node/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { endWithCertificate } from '../../../../../blocks/mtls/src/tls/connections/end-with-certificate.ts'
import { manualClock } from '../../../../support/manual-clock.ts'
import { until } from '../../../../support/until.ts'
import { STACKS } from '../../support/hot-tls-stacks.ts'
import { gate, listening, type Pair, pair } from '../../support/hot-tls-support.ts'
import { identityOf } from '../../support/tls-support.ts'

const never = new AbortController().signal
const DEADLINE_MS = 10_000

/** Returns the answer, or `cut` after an error. Some libraries reject an interrupted answer, and others just end it. */
const ended = async (answer: Promise<string>): Promise<string> => await answer.catch(() => 'cut')

describe.each(STACKS)('$name', ({ serve, connect }) => {
  async function start(): Promise<
    Pair & { readonly gate: ReturnType<typeof gate>; readonly stack: ReturnType<typeof connect> }
  > {
    const parts = await pair()
    const held = gate()
    const port = await serve(parts.server.hot, held)
    const stack = connect(parts.client.hot, port)
    onTestFinished(async () => {
      held.open()
      await stack.close()
    })
    return { ...parts, gate: held, stack }
  }
  const last = (serials: readonly string[]): string | undefined => serials.at(-1)

  it('both sides see each other’s certificate, and a renewed client uses its new one at once', async () => {
    const { server, client, manager, worker, stack } = await start()
    expect(await stack.ask()).toBe('ok')
    expect(server.shown).toEqual([worker.certificate.serial])
    expect(client.shown).toEqual([manager.certificate.serial])
    const renewed = await client.renew()
    expect(await stack.ask()).toBe('ok')
    expect(last(server.shown)).toBe(renewed.certificate.serial)
  })

  it('a request in progress finishes after the client renews, and then its connection closes', async () => {
    const { server, client, gate: held, stack } = await start()
    const begun = await stack.begin()
    const renewed = await client.renew()
    const clock = manualClock()
    let drained = false
    const drain = client.hot.drain({ clock, deadlineMs: DEADLINE_MS, signal: never }).then((report) => {
      drained = true
      return report
    })
    expect(await stack.ask()).toBe('ok')
    expect(last(server.shown)).toBe(renewed.certificate.serial)
    expect(drained).toBe(false)
    expect(client.hot.connections().former).toBe(1)
    held.open()
    expect(await begun.finish()).toBe('hello bye')
    expect(await drain).toEqual({ finished: 1, cut: 0 })
    expect(client.hot.connections().former).toBe(0)
    expect(clock.sleepers()).toBe(0)
  })

  it('no request fails when its client renews, at any stage of the request', async () => {
    const { client, stack } = await start()
    const asked: Promise<string>[] = []
    for (let round = 0; round < 5; round += 1) {
      // At the renewal, some requests have no connection yet, some wait for their answer, and some have not started.
      asked.push(stack.ask(), stack.ask())
      await client.renew()
      asked.push(stack.ask())
      if (round % 2 === 1) await asked.at(-1)
    }
    expect(await Promise.all(asked)).toEqual(asked.map(() => 'ok'))
  })

  it('a request that does not finish before the drain deadline is cut', async () => {
    const { client, stack } = await start()
    const begun = await stack.begin()
    await client.renew()
    const clock = manualClock()
    const drain = client.hot.drain({ clock, deadlineMs: DEADLINE_MS, signal: never })
    const broken = ended(begun.finish())
    await clock.advance(DEADLINE_MS - 1)
    expect(client.hot.connections().former).toBe(1)
    await clock.advance(1)
    expect(await drain).toEqual({ finished: 0, cut: 1 })
    expect(await broken).not.toContain('bye')
  })

  it('a draining server finishes its answer, and its clients reconnect to the new identity', async () => {
    const { server, client, gate: held, stack } = await start()
    const begun = await stack.begin()
    const renewed = await server.renew()
    const clock = manualClock()
    const drain = server.hot.drain({ clock, deadlineMs: DEADLINE_MS, signal: never })
    held.open()
    expect(await begun.finish()).toBe('hello bye')
    expect(await drain).toEqual({ finished: 1, cut: 0 })
    expect(await stack.ask()).toBe('ok')
    expect(last(client.shown)).toBe(renewed.certificate.serial)
  })

  it('an evicted client is disconnected during an answer, and cannot connect again', async () => {
    const { server, worker, stack } = await start()
    const begun = await stack.begin()
    const broken = ended(begun.finish())
    expect(server.evict(worker).map(({ nodeId }) => nodeId)).toEqual([worker.nodeId])
    expect(await broken).not.toContain('bye')
    expect(await ended(stack.ask())).not.toBe('ok')
    expect(server.registry.size).toBe(0)
  })

  it('a client disconnects from an evicted server, and sends it no further request', async () => {
    const { client, manager, stack } = await start()
    const begun = await stack.begin()
    const broken = ended(begun.finish())
    expect(client.evict(manager).map(({ nodeId }) => nodeId)).toEqual([manager.nodeId])
    expect(await broken).not.toContain('bye')
    expect(await ended(stack.ask())).not.toBe('ok')
    expect(client.registry.size).toBe(0)
  })
})

describe.each(STACKS.filter(({ name }) => name === 'node:https' || name === 'undici'))(
  'a server of $name that drains',
  ({ serve, connect }) => {
    it('loses no request that is on its way over an idle connection', async () => {
      const { server, client, cluster, manager } = await pair()
      const stack = connect(client.hot, await serve(server.hot, gate()))
      onTestFinished(stack.close)
      const drains: Promise<DrainReport>[] = []
      for (let ticks = 0; ticks < 8; ticks += 1) {
        const renewed = identityOf(await cluster.issue({ role: 'manager', nodeId: manager.nodeId }))
        expect(await stack.ask()).toBe('ok')
        const asked = stack.ask()
        // Waits until the client has written the request, but not until the server can have read it.
        for (let tick = 0; tick < ticks; tick += 1)
          await new Promise<void>((resolve) => {
            process.nextTick(resolve)
          })
        server.hot.update(renewed)
        drains.push(server.hot.drain({ clock: manualClock(), deadlineMs: DEADLINE_MS, signal: never }))
        expect(await asked).toBe('ok')
      }
      for (const { cut } of await Promise.all(drains)) expect(cut).toBe(0)
      expect(server.hot.connections().former).toBe(0)
    })
  },
)

it('a connection ends with its certificate after a test of the host has used fake timers', async () => {
  const [earlier, later] = [new TLSSocket(new PassThrough()), new TLSSocket(new PassThrough())]
  vi.useFakeTimers()
  endWithCertificate(earlier, 0, Date.now)
  vi.useRealTimers()
  endWithCertificate(later, Date.now() + 50, Date.now)
  await expect.poll(() => [earlier.destroyed, later.destroyed]).toEqual([true, true])
})

describe('when a certificate expires soon', () => {
  const DAY_MS = 86_400_000

  /**
   * Sets the clock, and registers a connection that is about to expire. That makes the watcher check all connections at
   * once.
   */
  function jumpTo(instant: number): void {
    vi.spyOn(Date, 'now').mockReturnValue(instant)
    onTestFinished(() => {
      vi.restoreAllMocks()
    })
    endWithCertificate(new TLSSocket(new PassThrough()), 0, Date.now)
  }

  it.each(STACKS.filter(({ name }) => name !== 'node:tls'))(
    'a client of $name finishes its request, and moves to a new connection',
    async ({ serve, connect }) => {
      const { server, client, cluster, manager, worker } = await pair()
      const longLived = async ({ nodeId }: typeof manager) =>
        await cluster.issue({ role: 'manager', nodeId, lifetimeMs: 9 * DAY_MS })
      client.hot.update(identityOf(await longLived(worker)))
      const held = gate()
      const stack = connect(client.hot, await serve(server.hot, held))
      onTestFinished(stack.close)
      const begun = await stack.begin()
      const renewed = await longLived(manager)
      server.hot.update(identityOf(renewed))
      jumpTo(manager.certificate.notAfter - 60_000)
      await until('a new connection', async () => (await stack.ask()) === 'ok' && client.shown.length > 1)
      expect(client.shown.at(-1)).toBe(renewed.certificate.serial)
      held.open()
      expect(await begun.finish()).toBe('hello bye')
      await until('the former connection to end', () => server.hot.connections().former === 0)
    },
  )

  it('a server with drains: true cuts an anonymous caller when its own certificate expires', async () => {
    const { manager } = await pair()
    const hot = hotTls(identityOf(manager), { drains: true })
    const listener = createServer(hot.serverOptions())
    hot.serve(listener)
    const caller = connectTls({ host: '127.0.0.1', port: await listening(listener), rejectUnauthorized: false })
    const [socket] = (await once(listener, 'secureConnection')) as [TLSSocket]
    const asked = new Promise<void>((resolve) => {
      hot.finishWith(socket, resolve)
    })
    jumpTo(manager.certificate.notAfter)
    await asked
    expect(socket.destroyed).toBe(false)
    jumpTo(manager.certificate.notAfter + 1)
    await once(caller.on('error', () => undefined).resume(), 'close')
  })

  it('a server with drains: true takes no new caller after its own certificate has expired', async () => {
    const { manager } = await pair()
    const hot = hotTls(identityOf(manager), { drains: true })
    const openSockets: TLSSocket[] = []
    const listener = createServer(hot.serverOptions(), (socket) => {
      if (!socket.destroyed) openSockets.push(socket)
    })
    hot.serve(listener)
    jumpTo(manager.certificate.notAfter + 1)
    const caller = connectTls({ host: '127.0.0.1', port: await listening(listener), rejectUnauthorized: false })
    await new Promise((resolve) => caller.on('error', resolve).on('close', resolve).resume())
    expect(openSockets.length).toBe(0)
  })

  it('a client with drains: true takes no new server after its own certificate has expired', async () => {
    const { cluster, worker } = await pair()
    const server = hotTls(identityOf(await cluster.issue({ role: 'manager', lifetimeMs: 9 * DAY_MS })))
    const port = await listening(createServer(server.serverOptions()))
    const hot = hotTls(identityOf(worker), { drains: true })
    jumpTo(worker.certificate.notAfter + 1)
    await expect(once(hot.dial({ host: '127.0.0.1', port }), 'secureConnect')).rejects.toThrowCode('IDENTITY_EXPIRED')
  })
})

it('an agent keeps to maxSockets across an update, and its waiting request gets the new identity', async () => {
  const { server, client } = await pair()
  const held = gate()
  const port = await STACKS[1]!.serve(server.hot, held)
  const { agent, close } = hotAgent(client.hot, { maxSockets: 1 })
  onTestFinished(close)
  const get = async (path: string): Promise<IncomingMessage> =>
    ((await once(request({ host: '127.0.0.1', port, path, agent }).end(), 'response')) as [IncomingMessage])[0].resume()
  await get('/wait')
  const renewed = await client.renew()
  const waiting = get('/now')
  expect(client.hot.connections().open).toBe(1)
  held.open()
  await waiting
  expect(server.shown.slice(1)).toEqual([renewed.certificate.serial])
})

describe('draining', () => {
  async function open() {
    const { server, client } = await pair()
    const listener = createServer(server.hot.serverOptions())
    server.hot.serve(listener)
    const port = await listening(listener)
    const dial = async () => {
      const socket = client.hot.dial({ host: '127.0.0.1', port })
      socket.on('error', () => undefined)
      const arrived = once(listener, 'secureConnection')
      await Promise.all([once(socket, 'secureConnect'), arrived])
      return socket
    }
    return { server, client, dial }
  }

  it('ends at once if no connection has a former identity, and leaves current connections open', async () => {
    const { client, dial } = await open()
    const socket = await dial()
    expect(await client.hot.drain({ clock: manualClock(), deadlineMs: DEADLINE_MS, signal: never })).toEqual({
      finished: 0,
      cut: 0,
    })
    expect(socket.destroyed).toBe(false)
    expect(client.hot.isCurrent(socket)).toBe(true)
    await client.renew()
    expect(client.hot.isCurrent(socket)).toBe(false)
    expect(client.hot.connections()).toEqual({ open: 1, former: 1 })
  })

  it('waits for connections that are being opened under the former identity, and ends or cuts them too', async () => {
    const { server, client, manager, worker } = await pair()
    const listener = createServer(server.hot.serverOptions())
    server.hot.serve(listener)
    const port = await listening(listener)
    const renewed = identityOf(worker)
    const dial = () => {
      const socket = client.hot.dial({ host: '127.0.0.1', port })
      socket.on('error', () => undefined)
      return socket
    }
    const told = dial()
    dial()
    client.hot.update(renewed)
    expect(client.hot.connections()).toEqual({ open: 2, former: 2 })
    const clock = manualClock()
    let drained = false
    const drain = client.hot.drain({ clock, deadlineMs: DEADLINE_MS, signal: never }).finally(() => {
      drained = true
    })
    await once(told, 'secureConnect')
    expect(client.shown[0]).toBe(manager.certificate.serial)
    expect(drained).toBe(false)
    client.hot.finishWith(told, () => {
      told.end()
    })
    await once(told, 'close')
    expect(drained).toBe(false)
    await clock.advance(DEADLINE_MS)
    expect(await drain).toEqual({ finished: 1, cut: 1 })
    expect(client.hot.connections()).toEqual({ open: 0, former: 0 })
  })

  it('does not wait for a connection that was refused', async () => {
    const { client } = await pair()
    const closed = createServer()
    const port = await listening(closed)
    closed.close()
    const socket = client.hot.dial({ host: '127.0.0.1', port })
    const failed = once(socket, 'error')
    await client.renew()
    const drain = client.hot.drain({ clock: manualClock(), deadlineMs: DEADLINE_MS, signal: never })
    await failed
    expect(await drain).toEqual({ finished: 1, cut: 0 })
  })

  it('ends a connection of any protocol with the function that was given to finishWith', async () => {
    const { client, dial } = await open()
    const [told, untold] = [await dial(), await dial()]
    client.hot.finishWith(told, () => {
      told.end()
    })
    await client.renew()
    const clock = manualClock()
    const drain = client.hot.drain({ clock, deadlineMs: DEADLINE_MS, signal: never })
    await once(told, 'close')
    expect(untold.destroyed).toBe(false)
    await clock.advance(DEADLINE_MS)
    expect(await drain).toEqual({ finished: 1, cut: 1 })
  })

  it('stops waiting with the reason of the signal', async () => {
    const { client, dial } = await open()
    const socket = await dial()
    await client.renew()
    const stop = new AbortController()
    const options = { clock: manualClock(), deadlineMs: DEADLINE_MS, signal: stop.signal }
    const reason = new Error('the host stops')
    const drain = client.hot.drain(options)
    stop.abort(reason)
    await expect(drain).rejects.toBe(reason)
    await expect(client.hot.drain(options)).rejects.toBe(reason)
    expect(socket.destroyed).toBe(false)
  })

  it('closes a connection that was accepted before the update after its first answer', async () => {
    const { server, client, cluster, manager } = await pair()
    const listener = createHttpsServer(server.hot.serverOptions(['http/1.1']), (_, response) => {
      response.end('ok')
    })
    server.hot.serve(listener)
    const port = await listening(listener)
    const renewed = identityOf(await cluster.issue({ role: 'manager', nodeId: manager.nodeId }))
    const drains: Promise<DrainReport>[] = []
    // At this event, the TLS context of the connection is chosen already, and no data has been exchanged.
    listener.once('connection', () => {
      server.hot.update(renewed)
      drains.push(server.hot.drain({ clock: manualClock(), deadlineMs: DEADLINE_MS, signal: never }))
    })
    const { agent, close } = hotAgent(client.hot)
    onTestFinished(close)
    const get = request({ host: '127.0.0.1', port, agent })
    get.end()
    const [response] = (await once(get, 'response')) as [IncomingMessage]
    expect(client.shown).toEqual([manager.certificate.serial])
    const gone = once(response.socket, 'close')
    response.resume()
    await gone
    expect(await Promise.all(drains)).toEqual([{ finished: 0, cut: 0 }])
  })
})

it('serve refuses a server that is not a tls.Server if the option admit is set', async () => {
  const { manager } = await pair()
  const blind = { setSecureContext: () => undefined }
  const strict = hotTls(identityOf(manager), { admit: () => undefined })
  expect(() => strict.serve(blind)).toThrow(TypeError)
  hotTls(identityOf(manager)).serve(blind)()
})
