import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import * as fc from 'fast-check'
import { clientContextOptions, systemRandom } from 'leastwise/identity/node/parts'
import { createSessionRegistry, SwarmError } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../test/support/manual-clock.ts'
import { seededRandom } from '../../../test/support/seeded-random.ts'
import {
  SessionMessageSchema,
  SessionRequestSchema,
} from '../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { HEARTBEAT_PERIOD_MS } from '../../packages/swarm/src/manager/sessions.ts'
import { field, openCall, rawCall, rawHttp2 } from '../support/swarm-raw.ts'
import { startManager } from '../support/swarm-server.ts'

const registry = () => createSessionRegistry({ random: seededRandom(3) })
const over = new SwarmError('SESSION_UNKNOWN', 'over')

describe('the session registry', () => {
  it('allows a node at most three registrations in eight seconds', () => {
    const sessions = registry()
    for (let at = 0; at < 3; at += 1) sessions.register('a', 1000 + at)
    expect(() => sessions.register('a', 8999)).toThrowCode('REGISTRATION_LIMIT')
    expect(sessions.register('b', 8999).nodeId).toBe('b')
    expect(sessions.register('a', 9000).nodeId).toBe('a')
  })

  it("keeps a node's current session when a new registration is refused", () => {
    const sessions = registry()
    const live = [sessions.register('a', 0), sessions.register('a', 0), sessions.register('a', 0)][2]!
    expect(() => sessions.register('a', 1)).toThrowCode('REGISTRATION_LIMIT')
    expect(sessions.find('a', live.sessionId)).toBe(live)
    expect(live.signal.aborted).toBe(false)
  })

  it("ends a node's old session when the node registers again", () => {
    const sessions = registry()
    const first = sessions.register('a', 0)
    const second = sessions.register('a', 1)
    expect(first.signal.reason).toMatchObject({ code: 'SESSION_REPLACED' })
    expect(second.signal.aborted).toBe(false)
    expect(() => sessions.find('a', first.sessionId)).toThrowCode('SESSION_UNKNOWN')
    expect(sessions.end(first, over)).toBe(false)
    expect(sessions.end(second, over)).toBe(true)
    expect(sessions.list()).toEqual([])
  })

  it('refuses a session id that belongs to another node', () => {
    const sessions = registry()
    const { sessionId } = sessions.register('a', 0)
    sessions.register('b', 0)
    expect(() => sessions.find('b', sessionId)).toThrowCode('SESSION_UNKNOWN')
    expect(() => sessions.beat('b', sessionId, 1)).toThrowCode('SESSION_UNKNOWN')
    expect(() => sessions.beat('c', sessionId, 1)).toThrowCode('SESSION_UNKNOWN')
  })

  it('requests heartbeats every 4.5 to 5.5 s, and expires a session after three heartbeat periods', async () => {
    await fc.assert(
      fc.property(fc.integer(), fc.nat(1e9), (seed, now) => {
        const sessions = createSessionRegistry({ random: seededRandom(seed) })
        const session = sessions.register('a', now)
        const period = sessions.beat('a', session.sessionId, now + 10)
        expect(Math.abs(period - HEARTBEAT_PERIOD_MS)).toBeLessThanOrEqual(500)
        expect(sessions.deadline(session)).toBe(now + 10 + 3 * period)
      }),
    )
  })

  it('doubles the heartbeat period for 20,000 nodes, so that the total heartbeat rate is the same as for 10,000 nodes', () => {
    const sessions = registry()
    const [first] = Array.from({ length: 20_000 }, (_, node) => sessions.register(`${node}`, 0))
    const period = sessions.beat('0', first!.sessionId, 0)
    expect(Math.abs(period / 2 - HEARTBEAT_PERIOD_MS)).toBeLessThanOrEqual(500)
  })
})

describe('sessions over a real connection', () => {
  const start = async () => {
    const clock = manualClock()
    const running = await startManager({ clock, periodMs: 5000 })
    const credentials = await running.member()
    const { privateKey, certificateChain, trustBundle } = credentials
    const session = await rawHttp2(
      running.port,
      clientContextOptions({ privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() }),
    )
    const register = async (resumed = '') => {
      const request = create(SessionRequestSchema, { sessionId: resumed })
      const call = openCall(session, 'Dispatcher/Session', toBinary(SessionRequestSchema, request))
      return { ...call, sessionId: fromBinary(SessionMessageSchema, await call.first).sessionId }
    }
    return { clock, running, credentials, session, register }
  }

  it('a session and its streams stay open while heartbeats arrive, and end when the heartbeats stop', async () => {
    const { clock, running, session, register } = await start()
    const { stream, answer, sessionId } = await register()
    const assignments = openCall(session, 'Dispatcher/Assignments', field(1, sessionId))
    await assignments.first
    await clock.advance(14_000)
    expect(await rawCall(session, 'Dispatcher/Heartbeat', field(1, sessionId))).toMatchObject({ grpcStatus: 0 })
    await clock.advance(14_000)
    expect(stream.closed).toBe(false)
    await clock.advance(3000)
    expect(await answer).toMatchObject({ grpcStatus: 5, code: 'SESSION_UNKNOWN' })
    expect(await assignments.answer).toMatchObject({ grpcStatus: 5, code: 'SESSION_UNKNOWN' })
    expect(running.manager.presences.map(({ presence }) => presence)).toEqual(['ready', 'down'])
    expect(await rawCall(session, 'Dispatcher/Heartbeat', field(1, sessionId))).toMatchObject({
      grpcStatus: 5,
      code: 'SESSION_UNKNOWN',
    })
  })

  it('a new session replaces the old session of the same node', async () => {
    const { session, register, running } = await start()
    const first = await register()
    const second = await register()
    expect(await first.answer).toMatchObject({ grpcStatus: 5, code: 'SESSION_REPLACED' })
    expect(await rawCall(session, 'Dispatcher/Heartbeat', field(1, first.sessionId))).toMatchObject({ grpcStatus: 5 })
    expect(await rawCall(session, 'Dispatcher/Heartbeat', field(1, second.sessionId))).toMatchObject({ grpcStatus: 0 })
    expect(running.manager.presences.map(({ presence }) => presence)).toEqual(['ready', 'ready'])
  })

  it('a node can resume a session by its id any number of times', async () => {
    const { session, register, running } = await start()
    const first = await register()
    const assignments = openCall(session, 'Dispatcher/Assignments', field(1, first.sessionId))
    await assignments.first
    for (let at = 0; at < 4; at += 1) expect((await register(first.sessionId)).sessionId).toBe(first.sessionId)
    expect(await first.answer).toMatchObject({ grpcStatus: 5, code: 'SESSION_REPLACED' })
    expect(await rawCall(session, 'Dispatcher/Heartbeat', field(1, first.sessionId))).toMatchObject({ grpcStatus: 0 })
    expect(assignments.stream.closed).toBe(false)
    expect(running.manager.presences.map(({ presence }) => presence)).not.toContain('disconnected')
  })

  it('a node that tries to resume an ended or unknown session gets a new session', async () => {
    const { register } = await start()
    const { sessionId } = await register('unknown')
    expect(sessionId).not.toBe('unknown')
    await register()
    expect((await register(sessionId)).sessionId).not.toBe(sessionId)
  })

  it('the manager refuses a node that opens sessions too often', async () => {
    const { session, register } = await start()
    for (let at = 0; at < 3; at += 1) await register()
    expect(await rawCall(session, 'Dispatcher/Session')).toMatchObject({ grpcStatus: 14, code: 'REGISTRATION_LIMIT' })
  })

  it('a node cannot use the session of another node', async () => {
    const { running, register } = await start()
    const { sessionId } = await register()
    const other = await running.member()
    const thief = await rawHttp2(
      running.port,
      clientContextOptions({ ...other, trustBundle: Buffer.from(other.trustBundle).toString() }),
    )
    expect(await rawCall(thief, 'Dispatcher/Assignments', field(1, sessionId))).toMatchObject({
      grpcStatus: 5,
      messages: [],
    })
  })

  it('a session leaves no timer behind when the node disconnects', async () => {
    const { clock, register, running } = await start()
    const { stream } = await register()
    expect(clock.sleepers()).toBe(1)
    stream.close()
    while (running.manager.presences.length < 2) await new Promise((resolve) => setImmediate(resolve))
    await clock.advance(0)
    expect(clock.sleepers()).toBe(0)
    expect(running.manager.presences.at(-1)).toMatchObject({ presence: 'disconnected' })
  })
})

it('each session gets a new id', () => {
  const sessions = createSessionRegistry({ random: systemRandom })
  expect(sessions.register('a', 0).sessionId).not.toBe(sessions.register('a', 1).sessionId)
})
