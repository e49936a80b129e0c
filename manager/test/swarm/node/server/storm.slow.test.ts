import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { systemClock } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { seededRandom } from '../../../../../test/support/seeded-random.ts'
import { nextSessionBackoff, randomFraction } from '../../../../packages/swarm/src/client/backoff.ts'
import { createSessionTimeout } from '../../../../packages/swarm/src/client/session-timeout.ts'
import { createHandshakeQueue } from '../../../../packages/swarm/src/node/server/handshakes.ts'
import { probeAgent } from '../../../support/swarm-probe.ts'
import { startManager } from '../../../support/swarm-server.ts'

const GREETING = Buffer.from('hello')

class Connection extends EventEmitter {
  readonly said: Buffer[] = []
  isOpen = true

  destroy(): this {
    this.isOpen = false
    this.emit('close')
    return this
  }

  pause(): this {
    return this
  }

  unshift(chunk: Buffer): void {
    this.said.push(chunk)
  }

  get socket(): Socket {
    return this as unknown as Socket
  }
}

/** Turns of an event loop that the test goes through. */
function turns() {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => {
    vi.useRealTimers()
  })
  const waiting: (() => void)[] = []
  const begun: string[] = []
  const timeLeft: number[] = []
  let nowMs = 0
  const handshakes = createHandshakeQueue({
    greetingMs: 10_000,
    whenIdle: (next) => waiting.push(next),
    now: () => nowMs,
  })
  const come = (name: string, greets = true): Connection => {
    const connection = new Connection()
    handshakes(connection.socket, (leftMs) => {
      begun.push(name)
      timeLeft.push(leftMs)
    })
    if (greets) connection.emit('data', GREETING)
    return connection
  }
  return {
    begun,
    timeLeft,
    come,
    turn: (takesMs = 0) => {
      nowMs += takesMs
      for (const next of waiting.splice(0)) next()
    },
  }
}

describe('a manager with many new connections at once', () => {
  it('starts one TLS handshake per event loop iteration, begins with the oldest connection, and loses no received bytes', () => {
    const { come, turn, begun } = turns()
    const oldest = come('a')
    come('b')
    turn()
    expect(begun).toEqual([])
    turn()
    expect(begun).toEqual(['a'])
    expect(oldest.said).toEqual([GREETING])
    expect(oldest.eventNames()).toEqual([])
    turn()
    expect(begun).toEqual(['a', 'b'])
  })

  it.each([
    { clients: 32, stallMs: 0 },
    { clients: 32, stallMs: 3000 },
    { clients: 150, stallMs: 0 },
  ])('serves $clients clients in turn if each connects again at once, after a stall of $stallMs ms', (load) => {
    const { come, turn, begun } = turns()
    const clients = Array.from({ length: load.clients }, (_, at) => `${at}`)
    for (const name of clients) come(name)
    turn(load.stallMs)
    for (let served = 0; served < 3 * clients.length; served += 1) {
      while (begun.length === served) turn(5)
      come(begun[served]!)
    }
    expect(begun).toEqual([...clients, ...clients, ...clients])
  })

  it('begins with the newest connection while the queue is long and its oldest connection has waited for 2 s', () => {
    const { come, turn, begun } = turns()
    for (let at = 0; at < 67; at += 1) come(`${at}`)
    turn(2000)
    for (let left = 3; left > 0; left -= 1) turn(1)
    expect(begun).toEqual(['0', '66', '65', '1'])
  })

  it("counts a peer's silence against the time for its handshake, but not its wait in the queue", () => {
    const { come, turn, timeLeft } = turns()
    const late = come('late', false)
    turn(3000)
    late.emit('data', GREETING)
    turn(20_000)
    turn()
    expect(timeLeft).toEqual([7000])
  })

  it('closes a connection that has waited in the queue for a minute, even if it keeps sending', () => {
    const waiting = turns().come('waiting')
    vi.advanceTimersByTime(59_999)
    waiting.emit('data', GREETING)
    expect(waiting.isOpen).toBe(true)
    vi.advanceTimersByTime(1)
    expect(waiting.isOpen).toBe(false)
  })

  it('starts only one TLS handshake per 64 new connections while connections keep arriving', () => {
    const { come, turn, begun } = turns()
    const arrivals = Array.from({ length: 70 }, (_, at) => `${at}`)
    for (const name of arrivals) {
      come(name)
      turn()
    }
    expect(begun).toEqual(['0'])
    turn()
    expect(begun).toEqual(['0', '1'])
  })

  it('the handshake queue skips connections that are closed or have sent nothing, without using an event loop iteration for each', () => {
    const { come, turn, begun } = turns()
    come('silent', false)
    come('gone').destroy()
    come('finished').emit('end')
    come('here')
    turn()
    turn()
    expect(begun).toEqual(['here'])
    const silent = come('silent', false)
    vi.advanceTimersByTime(10_000)
    expect(silent.isOpen).toBe(false)
    const talker = come('talker')
    talker.emit('data', Buffer.alloc(20_000))
    expect(talker.isOpen).toBe(false)
  })
})

/** How long it takes until all have a session, in milliseconds, when each costs the manager 10 ms and half of them answer late. */
function storm(nodes: number, patienceOf: () => { readonly next: () => number }): number {
  const random = seededRandom(nodes)
  const agenda = new Map<number, (() => void)[]>()
  let now = 0
  let busyUntil = 0
  let inside = 0
  const at = (time: number, act: () => void): void => {
    const slot = Math.max(now, Math.ceil(time))
    const due = agenda.get(slot)
    if (due === undefined) agenda.set(slot, [act])
    else due.push(act)
  }
  const handshakes = createHandshakeQueue({
    greetingMs: 10_000,
    now: () => now,
    whenIdle: (next) => {
      // What has just begun is not known yet.
      at(now, () => {
        at(busyUntil, next)
      })
    },
  })
  for (let node = 0; node < nodes; node += 1) {
    const delayMs = node % 2 === 0 ? 0 : 500
    const patience = patienceOf()
    let backoffMs = 0
    const come = (): void => {
      const connection = new Connection()
      let isIn = false
      handshakes(connection.socket, () => {
        busyUntil = now + 10
        at(busyUntil + delayMs, () => {
          if (!connection.isOpen) return
          isIn = true
          inside += 1
        })
      })
      at(now + delayMs, () => connection.emit('data', GREETING))
      at(now + patience.next(), () => {
        if (isIn) return
        connection.destroy()
        backoffMs = nextSessionBackoff(backoffMs)
        at(now + backoffMs * randomFraction(random), come)
      })
    }
    at(0, come)
  }
  for (; inside < nodes; now += 1) {
    if (now > 1_000_000) throw new Error(`${nodes - inside} nodes have no session`)
    for (let due = agenda.get(now); due !== undefined; due = agenda.get(now)) {
      agenda.delete(now)
      for (const act of due) act()
    }
  }
  return now
}

describe('reconnection after a manager restart', () => {
  it.each([
    ['nodes of ours', createSessionTimeout],
    ['stock engines', () => ({ next: (): number => 5000 })],
  ])('the time until all %s have reconnected grows linearly with their number', (_, patienceOf) => {
    const [few = 0, many = 0] = [500, 5000].map((nodes) => storm(nodes, patienceOf) / nodes)
    expect(many / few).toBeLessThan(1.3)
  })
})

it("a node keeps its session if a heartbeat times out because the node's own process was stalled", async () => {
  // The manager's clock stands still, because a real stall of 150 ms would end the session.
  const start = systemClock.now()
  const { sessions, address, member } = await startManager({
    periodMs: 100,
    clock: { now: () => start, sleep: systemClock.sleep },
  })
  const { beat } = sessions
  let beats = 0
  let aheadMs = 0
  Object.assign(sessions, {
    beat: (...of: Parameters<typeof beat>) => {
      const [, sessionId] = of
      if (sessionId !== '') beats += 1
      if (sessionId === '' || beats !== 1) return beat(...of)
      aheadMs = 7000
      throw new Error('too late')
    },
  })
  const clock = { now: () => systemClock.now() + aheadMs, sleep: systemClock.sleep }
  const agent = probeAgent({ credentials: await member(), managers: [address], clock })
  await agent.next('session')
  await expect.poll(() => beats, { timeout: 20_000 }).toBeGreaterThan(3)
  expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
})

it('a node doubles its timeout for opening a session after each failed attempt, and resets the timeout when a session starts', () => {
  const { next, reset } = createSessionTimeout()
  expect([next(), next(), next(), next(), next(), next()]).toEqual([5000, 10_000, 20_000, 40_000, 60_000, 60_000])
  reset()
  expect(next()).toBe(5000)
})
