import { once } from 'node:events'
import type { RequestPeer } from 'leastwise/agent'
import type { Socket } from 'socket.io'
import { io } from 'socket.io-client'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type CheckedSocket, onOwnEvent } from '../../packages/peer/src/sockets/event-socket.ts'
import { startMachine, startManager, startSocketServer } from './support/dialed-machine.ts'

const PATIENT = { timeout: 30_000 }

/** The guard of socket.io's manual: it refuses each event, and then disconnects. */
function guard(socket: Socket): void {
  socket.use((_event, next) => next(new Error('unauthorized'))).on('error', () => socket.disconnect())
}

describe('the middleware of socket.io', { timeout: 60_000 }, () => {
  it("in socket.use blocks neither a join nor a login after a restart, and still gets the application's events", async () => {
    const [manager, { server, dialed, open, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    server.on('connection', guard)
    const { agent } = await enrol(manager)
    await dialed.close()
    const [restarted, { client, socket }] = [await open(), await dial(manager)]
    expect((await restarted.managerOf(socket))?.nodeId).toBe(manager.id)
    expect((await manager.nodeOf(client))?.nodeId).toBe(agent.id)
    client.emit('login')
    await expect.poll(() => socket.connected, PATIENT).toBe(false)
  })

  it('in io.use gets null from managerOf, with a warning that names the cause', async () => {
    const [manager, { server, dialed, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    await enrol(manager)
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const verdicts: unknown[] = []
    server.use(
      (socket, next) =>
        void dialed
          .managerOf(socket)
          .then((peer) => verdicts.push(peer))
          .then(() => next()),
    )
    expect(await dialed.managerOf((await dial(manager)).socket)).not.toBeNull()
    expect(verdicts).toEqual([null])
    expect(warn.mock.calls).toEqual([[expect.stringContaining('io.use'), { code: 'LEASTWISE_SOCKET' }]])
  })
})

describe('an application that removes its own listeners from a socket', { timeout: 60_000 }, () => {
  it.each(['offAny', 'removeAllListeners'] as const)('with %s cuts neither end off', async (method) => {
    const [manager, { enrol, dialed }] = await Promise.all([startManager(), startMachine()])
    const { agent, client, socket } = await enrol(manager)
    expect((await manager.nodeOf(client))?.nodeId).toBe(agent.id)
    for (const end of [client, socket]) (end as Record<typeof method, () => unknown>)[method]()
    guard(socket)
    await manager.secrets.import('db=heron', { grant: { nodeId: agent.id } })
    expect(String(await agent.secrets.get('db'))).toBe('heron')
    expect((await dialed.managerOf(socket))?.nodeId).toBe(manager.id)
  })

  it('during an event of Leastwise does not make that event arrive twice', async () => {
    const { client, socket } = await (await startMachine()).dial()
    for (const [from, to] of [
      [client, socket],
      [socket, client],
    ] as unknown as [CheckedSocket, Socket][]) {
      const got: unknown[] = []
      onOwnEvent(to, 'own', (value) => got.push(value))
      to.onAny(() => to.offAny())
      for (const value of [1, 2, 3]) from.emit('own', value)
      await expect.poll(() => got.at(-1), PATIENT).toBe(3)
      expect(got).toEqual([1, 2, 3])
    }
  })
})

describe('an agent that dials with a client of socket.io', { timeout: 60_000 }, () => {
  it.each([{}, { ackTimeout: 60_000 }])(
    'joins, checks its server at each reconnect, and is evicted, with %j',
    async (options) => {
      const [manager, { dialed }, { server, url }] = await Promise.all([
        startManager(),
        startMachine(),
        startSocketServer(),
      ])
      const labels = { machine: 'one' }
      let accepted: Socket | undefined
      let isGenuine = true
      server.on('connection', (socket: Socket) => {
        accepted = socket
        if (!isGenuine) socket.on('leastwise:prove', (_id, _challenge, answer: (proof: null) => void) => answer(null))
        else {
          guard(socket)
          manager.acceptSocket(socket, { labels })
        }
      })
      const client = io(url, { transports: ['websocket'], reconnectionDelay: 20, ...options })
      onTestFinished(() => void client.close())
      const { token } = await manager.tokens.create({ role: 'worker', labels })
      const agent = await dialed.join(client.disconnect().connect(), token)
      const reconnect = async (): Promise<RequestPeer | null> => {
        client.io.engine.close()
        await once(client as never, 'connect')
        return await dialed.managerOf(client)
      }
      expect((await dialed.managerOf(client))?.nodeId).toBe(manager.id)
      isGenuine = false
      expect(await reconnect()).toBeNull()
      isGenuine = true
      expect((await reconnect())?.nodeId).toBe(manager.id)
      expect((await manager.nodeOf(accepted!))?.nodeId).toBe(agent.id)
      await manager.secrets.import('db=heron', { grant: { nodeId: agent.id } })
      expect(String(await agent.secrets.get('db'))).toBe('heron')

      const connectedAgain = once(client as never, 'connect')
      await manager.nodes.evict(agent.id)
      await connectedAgain
      expect([await dialed.managerOf(client), await agent.closed]).toEqual([null, 'evicted'])
    },
  )
})
