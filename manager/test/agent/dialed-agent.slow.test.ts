import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openDialedAgent } from 'leastwise/agent'
import { systemClock } from 'leastwise/identity/node'
import type { Socket } from 'socket.io'
import { io } from 'socket.io-client'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { challengeUrlOf, PROVE_EVENT } from '../../packages/peer/src/sockets/event-socket.ts'
import { startMachine, startManager } from './support/dialed-machine.ts'

const PATIENT = { timeout: 30_000 }

/** Sets the clock of managers and agents ahead. TLS keeps the machine's clock. */
function stepClock(ms: number): void {
  const now = Date.now() + ms
  vi.useRealTimers().useFakeTimers({ toFake: ['Date'], now, shouldAdvanceTime: true })
  onTestFinished(() => void vi.useRealTimers())
}

describe('an agent that its server dials with socket.io', { timeout: 60_000 }, () => {
  it.each(['websocket', 'polling'])('joins, gets large secrets and is evicted, by %s', async (transport) => {
    const [manager, { dialed, dial, enrol }] = await Promise.all([startManager(), startMachine(transport)])
    expect([dialed.agent, await dialed.managerOf((await dial(manager)).socket)]).toEqual([null, null])
    const { agent, socket } = await enrol(manager)
    expect(await dialed.managerOf(socket)).toMatchObject({ nodeId: manager.id, role: 'manager' })
    agent.run((task) => ({ message: String(task.secret('a').length + task.secret('b').length) }))
    for (const name of ['a', 'b']) await manager.secrets.create({ name, value: new Uint8Array(400_000) })
    const task = await manager.tasks.create({ nodeId: agent.id, spec: {}, secrets: { a: 'a', b: 'b' } })
    expect(await manager.tasks.ended(task.id)).toMatchObject({ message: '800000' })
    await manager.nodes.evict(agent.id)
    await expect.poll(() => [dialed.agent, socket.connected], PATIENT).toEqual([null, false])
    expect(await dialed.managerOf((await enrol(manager)).socket)).not.toBeNull()
  })

  it.each(['running', 'stopped'])('learns at the next login that it was evicted while it was %s', async (state) => {
    const [manager, machine] = await Promise.all([startManager(), startMachine()])
    const { agent, client } = await machine.enrol(manager)
    await manager.secrets.import('db=heron', { grant: { nodeId: agent.id } })
    expect(String(await agent.secrets.get('db'))).toBe('heron')
    client.close()
    if (state === 'stopped') await machine.dialed.close()
    await manager.nodes.evict(agent.id)
    const dialed = state === 'stopped' ? await machine.open() : machine.dialed
    const evicted = dialed.agent!
    const start = performance.now()
    expect(await dialed.managerOf((await machine.dial(manager)).socket)).toBeNull()
    expect(performance.now() - start).toBeLessThan(29_000)
    expect(dialed.agent).toBeNull()
    expect(await evicted.closed).toBe('evicted')
    await expect(evicted.secrets.get('db')).rejects.toThrowCode('NODE_EVICTED')
    expect((await machine.open()).agent).toBeNull()
  })

  it('refuses a login of a worker that relays the proof for a removed node', async () => {
    const [manager, own, other] = await Promise.all([startManager(), startMachine(), startMachine()])
    const [{ agent, client }, worker] = await Promise.all([own.enrol(manager), other.enrol(manager)])
    client.close()
    await manager.nodes.evict(agent.id)
    const obtain = async (id: string, challenge: string) =>
      (await (worker.socket as Socket).emitWithAck(PROVE_EVENT, id, challenge)) as { readonly removed: string }
    const unwrapped = await own.dialWith(async (id, challenge) => (await obtain(id, challenge)).removed)
    expect(await own.dialed.managerOf(unwrapped)).toBeNull()
    let asked = 0
    const passedOn = await own.dialWith(async (id, challenge) => (++asked < 3 ? await obtain(id, challenge) : null))
    expect([await own.dialed.managerOf(passedOn), asked]).toEqual([null, 3])
  })

  it('accepts its manager after a worker has relayed a challenge with the id in upper case', async () => {
    const [manager, own, other] = await Promise.all([startManager(), startMachine(), startMachine()])
    const [, worker] = await Promise.all([own.enrol(manager), other.enrol(manager)])
    await own.dialed.close()
    const restarted = await own.open()
    const relay = await own.dialWith(
      async (id, challenge): Promise<unknown> =>
        await (worker.socket as Socket).emitWithAck(PROVE_EVENT, id.toUpperCase(), challenge),
    )
    expect(await restarted.managerOf(relay)).toBeNull()
    expect(await restarted.managerOf((await own.dial(manager)).socket)).not.toBeNull()
  })

  it('refuses a socket with other labels, and the manager emits peer-refused', async () => {
    const [manager, { dialed, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    await enrol(manager)
    const { client, socket } = await dial()
    manager.acceptSocket(client, { labels: { url: 'other' } })
    expect(await dialed.managerOf(socket)).toBeNull()
    await manager.close()
    const events = []
    for await (const event of manager.events()) if (event.event === 'peer-refused') events.push(event)
    expect(events).toMatchObject([{ code: 'PEER_WRONG_NODE', from: 'url=other' }])
  })

  it('moves its session to another socket, and follows a root rotation', async () => {
    const [manager, { dialed, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    const { client } = await enrol(manager)
    expect(await dialed.managerOf((await dial(manager)).socket)).not.toBeNull()
    client.close()
    await manager.root.rotate()
    await manager.root.rotated()
    expect(await dialed.managerOf((await dial(manager)).socket)).not.toBeNull()
  })

  it('ends the pause after a lost session when its manager dials', async () => {
    const [manager, { dialed, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    const { agent, client } = await enrol(manager)
    const { sleep } = systemClock
    // The first pause is a random time below 100 ms. Here it lasts an hour.
    const isPause = (ms: number): boolean => ms < 100 && !Number.isInteger(ms)
    const spy = vi.spyOn(systemClock, 'sleep')
    spy.mockImplementation(async (ms, options) => await sleep(isPause(ms) ? 3_600_000 : ms, options))
    onTestFinished(() => spy.mockRestore())
    const state = () => manager.nodes.list({ id: agent.id })[0]?.state
    client.close()
    await expect.poll(() => state() !== 'ready' && spy.mock.calls.some(([ms]) => isPause(ms)), PATIENT).toBe(true)
    spy.mockRestore()
    await dialed.managerOf((await dial(manager)).socket)
    await expect.poll(state, PATIENT).toBe('ready')
  })

  it('opens at once after an enrolment that ended before the first list of evictions', async () => {
    const [manager, { dialed, directory, open, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    await enrol(manager)
    await dialed.close()
    const [list] = readdirSync(directory).filter((name) => name.includes('evictions'))
    rmSync(join(directory, list!))
    const start = performance.now()
    const restarted = await open()
    expect(performance.now() - start).toBeLessThan(9000)
    expect(await restarted.managerOf((await dial(manager)).socket)).not.toBeNull()
  })

  it('knows its manager after a restart during a root rotation', async () => {
    const [manager, { dialed, open, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    await enrol(manager)
    await dialed.close()
    await manager.root.rotate()
    expect(await (await open()).managerOf((await dial(manager)).socket)).not.toBeNull()
    await manager.root.rotated()
  })

  it('refuses strangers, workers, other clusters, and proofs that are passed on or repeated', async () => {
    const [manager, foreign, own, other] = await Promise.all([
      startManager(),
      startManager(),
      startMachine(),
      startMachine(),
    ])
    const [{ agent, socket }, worker] = await Promise.all([own.enrol(manager), other.enrol(manager)])
    const ask = async (through: Socket, id: string, challenge: string): Promise<unknown> =>
      await through.emitWithAck(PROVE_EVENT, id, challenge)
    const signedBy =
      ({ http }: Pick<typeof agent, 'http'>) =>
      async (id: string, challenge: string) =>
        (await http.headers({ method: 'GET', url: challengeUrlOf(id, challenge) }))['dpop']
    const earlier = await ask(socket, agent.id, 'a'.repeat(32))
    expect(earlier).toBeTypeOf('string')
    const attempts: Parameters<typeof own.dialWith>[0][] = [
      ...[{}, 'a.b.c', 'line\nbreak', 'x'.repeat(500_000), earlier].map((proof) => () => proof),
      signedBy(worker.agent),
      signedBy(foreign),
      async (id, challenge) => await ask(worker.socket, id, challenge),
      async (_id, challenge) => await ask(worker.socket, worker.agent.id, challenge),
    ]
    for (const prove of attempts) expect(await own.dialed.managerOf(await own.dialWith(prove))).toBeNull()
    expect(await own.dialed.managerOf(await own.dialWith(signedBy(manager)))).not.toBeNull()

    // After a restart, the same callers come first, and carry no stream.
    await own.dialed.close()
    const restarted = await own.open()
    const verdicts = []
    for (const prove of attempts.slice(0, -1)) verdicts.push(restarted.managerOf(await own.dialWith(prove)))
    expect(await restarted.managerOf((await own.dial(manager)).socket)).not.toBeNull()
    expect(new Set(await Promise.all(verdicts))).toEqual(new Set([null]))
  })

  it('keeps its identity if a join fails, and cuts the former manager off if it succeeds', async () => {
    const [first, second, { dialed, dial, enrol }] = await Promise.all([startManager(), startManager(), startMachine()])
    const { agent, socket, token } = await enrol(first)
    await dialed.managerOf(socket)
    await expect(dialed.join(socket, token.slice(0, 30))).rejects.toMatchObject({ code: 'TOKEN_MALFORMED' })
    expect(dialed.agent).toBe(agent)
    await expect(dialed.join(socket, token)).rejects.toMatchObject({ code: 'JOIN_TOKEN_REJECTED' })
    expect(dialed.agent?.id).toBe(agent.id)
    expect(await dialed.managerOf(socket)).toMatchObject({ nodeId: first.id })

    expect(await dialed.managerOf((await enrol(second)).socket)).toMatchObject({ nodeId: second.id })
    await expect.poll(() => socket.connected, PATIENT).toBe(false)
    expect(await dialed.managerOf((await dial(first)).socket)).toBeNull()
    await expect(dialed.join(socket, token)).rejects.toMatchObject({ code: 'MANAGER_UNREACHABLE' })
    expect(dialed.agent?.clusterId).toBe(second.clusterId)
    await dialed.close()
    await expect(dialed.join(socket, token)).rejects.toMatchObject({ code: 'NODE_CLOSED' })
  })

  it('answers a login that overlaps with joins for the last identity, and keeps the connection', async () => {
    const [manager, { dialed, dial, enrol, tokenOf }] = await Promise.all([startManager(), startMachine()])
    await enrol(manager)
    const { socket } = await dial(manager)
    for (const count of [1, 2, 1]) {
      const tokens = await Promise.all(Array.from({ length: count }, async () => await tokenOf(manager)))
      const login = dialed.managerOf(socket)
      await Promise.all(tokens.map(async (token) => await dialed.join(socket, token)))
      expect(await login).toMatchObject({ nodeId: manager.id })
      expect([(await dialed.managerOf(socket))?.signal.aborted, socket.connected]).toEqual([false, true])
    }
    await dialed.close()
    await expect.poll(() => socket.connected, PATIENT).toBe(false)
  })

  it('leaves no listener on a socket for a former or failed join', async () => {
    const [manager, { dialed, enrol, tokenOf }] = await Promise.all([startManager(), startMachine()])
    const { socket, token } = await enrol(manager)
    await dialed.managerOf(socket)
    const before = socket.listenerCount('disconnect')
    await expect(dialed.join(socket, token)).rejects.toMatchObject({ code: 'JOIN_TOKEN_REJECTED' })
    await dialed.join(socket, await tokenOf(manager))
    await dialed.managerOf(socket)
    expect(socket.listenerCount('disconnect')).toBe(before)
  })

  it('refuses a login without the full wait while it needs an approval', async () => {
    const directory = join(tempDir(), 'manager')
    const [first, { dialed, open, dial, enrol }] = await Promise.all([startManager(directory), startMachine()])
    await first.settings.update({ nodeCertificateLifetimeMs: 3_600_000, recoveryGraceMs: 0 })
    const { agent } = await enrol(first)
    await dialed.close()
    await first.settings.update({ nodeCertificateLifetimeMs: 86_400_000 })
    await first.close()
    // The manager renews within the hour by which certificates are dated back, so TLS accepts the new one.
    stepClock(55 * 60_000)
    const second = await startManager(directory)
    for await (const { event } of second.events()) if (event === 'renewed') break
    await second.close()
    stepClock(30 * 60_000)
    const [manager, restarted] = await Promise.all([startManager(directory), open()])
    const { socket } = await dial(manager)
    const start = performance.now()
    expect(await restarted.managerOf(socket)).toBeNull()
    expect(performance.now() - start).toBeLessThan(29_000)
    expect(manager.nodes.waiting()).toMatchObject([{ id: agent.id }])
  })

  it('gets a valid proof from a manager that has just started with an expired certificate', async () => {
    const directory = join(tempDir(), 'manager')
    await (await startManager(directory)).close()
    stepClock(400 * 86_400_000)
    const { http } = await startManager(directory)
    const url = challengeUrlOf('node', 'challenge')
    const request = new Request(url, { headers: await http.headers({ method: 'GET', url }) })
    const onRefused = vi.fn<() => void>()
    const peer = await http.peerOf(request, { origin: url.origin, onRefused })
    expect([peer?.role, onRefused.mock.calls]).toEqual(['manager', []])
  })

  it('refuses wrong arguments', async () => {
    const [manager, { dialed, dial }] = await Promise.all([startManager(), startMachine()])
    const { client, socket } = await dial(manager)
    expect(() => manager.acceptSocket(client, { labels: {} })).toThrow(/labels is empty/)
    expect(() => manager.acceptSocket(client, { labels: { url: 'a' } })).toThrow(/accepted before/)
    const queueing = io('http://127.0.0.1', { autoConnect: false, retries: 3 })
    expect(() => manager.acceptSocket(queueing, { labels: { url: 'a' } })).toThrow(/option retries/)
    await expect(openDialedAgent({ directory: tempDir(), onEvent: 7 as never })).rejects.toThrow(
      /onEvent must be a function/,
    )
    await expect(dialed.managerOf(null as never)).rejects.toThrow(/no socket/)
    await expect(dialed.join(socket, 7 as never)).rejects.toThrow(/join: token must be a string/)
    await expect(openDialedAgent({ token: '' } as never)).rejects.toThrow(/has no option "token"/)
  })
})
