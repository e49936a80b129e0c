import { EventEmitter, once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { block, frame } from '../../../../test/support/broken-frames.ts'
import { clientHello } from '../../support/client-hello.ts'
import { field } from '../../support/swarm-raw.ts'
import { HELLO, open } from './forms.ts'
import { BUNDLE, type Caller, FETCH, type OpenManager, openManager, PUBLISH } from './open-manager.ts'
import {
  callOf,
  DATA,
  END_HEADERS,
  greetedPeer,
  HEADERS,
  INITIAL_WINDOW_SIZE,
  isServed,
  numbers,
  type RawPeer,
  SETTINGS,
  setting,
  WINDOW_UPDATE,
} from './raw-peer.ts'

// The limits are the default ones. The sockets are real, and the test moves the timers.
async function managerWithTimers(caller: Caller): Promise<OpenManager> {
  const manager = await openManager(caller)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  return manager
}

afterEach(() => {
  vi.useRealTimers()
})

async function call(peer: RawPeer, id: number): Promise<string | null> {
  peer.send(callOf(id, BUNDLE))
  await peer.until(() => peer.replyOn(id).end !== null)
  return peer.replyOn(id).end
}

describe.each(['a member', 'a member at node:http2'] as const)('the TLS handshake of %s', (caller) => {
  /** Gives both ends of a connection. */
  async function arrive({ port, listener }: OpenManager): Promise<{ client: Socket; served: Socket }> {
    const client = connect(port, '127.0.0.1').on('error', () => undefined)
    onTestFinished(() => {
      client.destroy()
    })
    const [served] = (await once(listener, 'connection')) as [Socket]
    return { client, served }
  }

  it('an unfinished handshake is aborted 10 s after the connection opens, even if the client keeps sending', async () => {
    const hello = await clientHello()
    const manager = await managerWithTimers(caller)
    const ends = [await arrive(manager), await arrive(manager), await arrive(manager), await arrive(manager)] as const
    const [, stalled, late, slow] = ends
    stalled.client.write(hello)
    await once(stalled.client, 'data')
    slow.client.write(hello.subarray(0, 20))
    vi.advanceTimersByTime(9999)
    slow.client.write(hello.subarray(20, 40))
    late.client.write(hello)
    await once(late.client, 'data')
    expect(ends.map(({ served }) => served.destroyed)).toEqual([false, false, false, false])
    vi.advanceTimersByTime(1)
    expect(ends.map(({ served }) => served.destroyed)).toEqual([true, true, true, true])
    await Promise.all(
      ends.map(async ({ client }) => await new Promise((resolve) => client.resume().once('close', resolve))),
    )
  })

  it('the handshake timeout does not close a connection whose handshake is complete', async () => {
    const manager = await managerWithTimers(caller)
    const peer = await greetedPeer(manager.port, manager.options)
    await call(peer, 1)
    vi.advanceTimersByTime(3_600_000)
    expect(await call(peer, 3)).toBe('END_STREAM')
  })
})

const STRANGERS = ['a stranger', 'a stranger at node:http2'] as const

describe.each(['a member', 'a member at node:http2', ...STRANGERS] as const)(
  'the timeout for the first request of %s',
  (caller) => {
    it('closes a connection that sends no valid request within 10 s, even if other frames arrive', async () => {
      const manager = await managerWithTimers(caller)
      const peer = await greetedPeer(manager.port, manager.options)
      vi.advanceTimersByTime(9999)
      peer.send(frame(SETTINGS, 0, 0), frame(HEADERS, END_HEADERS, 1, block([['X', '']])), frame(DATA, 0, 1, HELLO))
      expect(await isServed(peer)).toBe(true)
      vi.advanceTimersByTime(1)
      expect(await isServed(peer)).toBe(false)
    })

    const requestMs = caller.startsWith('a stranger') ? 10_000 : 60_000
    it.each([FETCH, PUBLISH])(
      `for a message of %s is ${requestMs} ms, however slowly its bytes arrive`,
      async (path) => {
        const manager = await managerWithTimers(caller)
        const peer = await greetedPeer(manager.port, manager.options)
        peer.send(open(1, path), frame(DATA, 0, 1, HELLO.subarray(0, 6)))
        // Calls begin in their order, so the first one is being read after this.
        await call(peer, 3)
        vi.advanceTimersByTime(requestMs - 1)
        peer.send(frame(DATA, 0, 1, HELLO.subarray(6, 7)))
        await call(peer, 5)
        const reply = peer.replyOn(1)
        expect(reply.end).toBeNull()
        vi.advanceTimersByTime(1)
        await peer.until(() => reply.end !== null)
        expect(reply.headers.at(-1)).toMatchObject({ 'grpc-status': '4' })
      },
    )
  },
)

describe('the idle timeout for an anonymous client', () => {
  it.each(STRANGERS)(
    'ends the connection of %s a minute after its last request, even if pings, settings or empty frames arrive',
    async (caller) => {
      const manager = await managerWithTimers(caller)
      const peer = await greetedPeer(manager.port, manager.options)
      await call(peer, 1)
      vi.advanceTimersByTime(59_999)
      await call(peer, 3)
      vi.advanceTimersByTime(59_999)
      peer.send(frame(SETTINGS, 0, 0), frame(WINDOW_UPDATE, 0, 0, numbers(1)), frame(DATA, 0, 3), frame(99, 0, 0))
      expect(await isServed(peer)).toBe(true)
      vi.advanceTimersByTime(1)
      expect(await isServed(peer)).toBe(false)
    },
  )

  it.each(STRANGERS)('restarts for %s with each message of a long response', async (caller) => {
    const manager = await managerWithTimers(caller)
    manager.parts = async function* (name) {
      for (;;) {
        yield Buffer.from(name)
        await once(next, 'part')
      }
    }
    const next = new EventEmitter()
    const peer = await greetedPeer(manager.port, manager.options)
    const { parts } = peer.replyOn(1)
    peer.send(callOf(1, FETCH, field(1, 'hello')))
    for (let count = 1; count <= 3; count += 1) {
      expect(await peer.until(() => parts.length === count)).toBe(true)
      expect(await isServed(peer)).toBe(true)
      vi.advanceTimersByTime(59_999)
      if (count < 3) next.emit('part')
    }
    vi.advanceTimersByTime(1)
    expect(await isServed(peer)).toBe(false)
  })

  it('the idle timeout restarts when the client reads part of a response, and expires if the client stops reading', async () => {
    const manager = await managerWithTimers('a stranger')
    const peer = await greetedPeer(manager.port, manager.options, setting(INITIAL_WINDOW_SIZE, 1))
    const reply = peer.replyOn(1)
    peer.send(callOf(1, FETCH, field(1, 'hello')))
    for (let size = 1; size <= 3; size += 1) {
      expect(await peer.until(() => reply.size === size)).toBe(true)
      vi.advanceTimersByTime(59_999)
      if (size < 3) peer.send(frame(WINDOW_UPDATE, 0, 1, numbers(1)))
    }
    vi.advanceTimersByTime(1)
    expect(await isServed(peer)).toBe(false)
  })
})
