import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { describe, expect, it } from 'vitest'
import {
  createEventStream,
  MAX_BUFFERED_CHARS,
  MAX_BUFFERED_EVENTS,
} from '../../packages/contract/src/events/event-stream.ts'

interface Told {
  readonly event: 'told'
  readonly number: number
  readonly [fact: string]: unknown
}
const told = (number: number, more: object = {}): Told => ({ event: 'told', number, ...more })

describe('a stream of events', () => {
  it('yields recent events first and then new events, until the stream is closed', async () => {
    const stream = createEventStream<Told>('node')
    stream.announce(told(1))
    const seen: unknown[] = []
    const reading = (async () => {
      for await (const { at, ...event } of stream.read()) {
        expect(Math.abs(Date.now() - at)).toBeLessThan(60_000)
        seen.push(event)
      }
    })()
    await new Promise((done) => setImmediate(done))
    expect(seen).toEqual([told(1)])
    stream.announce(told(2))
    stream.announce(told(3))
    stream.close()
    await reading
    expect(seen).toEqual([told(1), told(2), told(3)])
  })

  it('tells a slow consumer how many events were dropped, instead of buffering more events', async () => {
    const stream = createEventStream<Told>('node')
    stream.announce(told(0))
    const slow = stream.read()
    expect((await slow.next()).value).toMatchObject(told(0))
    for (let number = 1; number <= MAX_BUFFERED_EVENTS + 5; number += 1) stream.announce(told(number))
    expect(stream.recent()).toHaveLength(MAX_BUFFERED_EVENTS)
    expect((await slow.next()).value).toMatchObject({ event: 'missed', count: 5 })
    expect((await slow.next()).value).toMatchObject(told(6))
    // Whoever begins now has missed nothing.
    expect((await stream.read().next()).value).toMatchObject(told(6))
  })

  it('keeps a rare event in the buffer during a flood of connection-refused events', async () => {
    const stream = createEventStream<{ readonly event: string; readonly number: number }>('manager')
    stream.announce({ event: 'log-failed', number: 0 })
    const reader = stream.read()
    await reader.next()
    for (let number = 1; number <= 3 * MAX_BUFFERED_EVENTS; number += 1)
      stream.announce({ event: 'connection-refused', number })
    expect(stream.recent()).toHaveLength(MAX_BUFFERED_EVENTS)
    expect(stream.recent()[0]).toMatchObject({ event: 'log-failed' })
    const firstKept = 2 * MAX_BUFFERED_EVENTS + 2
    expect((await reader.next()).value).toMatchObject({ event: 'missed', count: firstKept - 1 })
    expect((await reader.next()).value).toMatchObject({ event: 'connection-refused', number: firstKept })
  })

  it('limits the total size of the buffered events, even if one event is very large', async () => {
    const stream = createEventStream<Told>('node')
    const long = 'x'.repeat(MAX_BUFFERED_CHARS / 4)
    const reader = stream.read()
    for (let number = 0; number < 10; number += 1) stream.announce(told(number, { long }))
    expect(stream.recent()).toHaveLength(3)
    stream.announce(told(10, { long: long.repeat(5) }))
    expect(stream.recent()).toEqual([])
    stream.announce(told(11))
    expect((await reader.next()).value).toMatchObject(told(11))
  })

  it('read() rejects with the abort reason when its abort signal fires, and throws for an unknown option', async () => {
    const stream = createEventStream<Told>('node')
    const stop = new AbortController()
    const next = stream.read({ signal: stop.signal }).next()
    stop.abort(new Error('enough'))
    await expect(next).rejects.toThrow('enough')
    expect(() => stream.read({ follow: true } as never)).toThrow(/no option "follow"/)
  })

  it("publishes events on a diagnostics channel, and reports a listener's error as an uncaught exception", async () => {
    const heard: unknown[] = []
    const listen = (event: unknown): void => {
      heard.push(event)
    }
    const errors: unknown[] = []
    const before = process.listeners('uncaughtException')
    process.removeAllListeners('uncaughtException')
    process.once('uncaughtException', (error) => errors.push(error))
    subscribe('leastwise:manager', listen)
    try {
      const stream = createEventStream<Told>('manager', () => {
        throw new Error('the bug of a host')
      })
      stream.announce(told(1))
      expect(heard).toEqual(stream.recent())
      expect(heard).toMatchObject([told(1)])
      await new Promise((done) => setImmediate(done))
      expect(errors).toMatchObject([{ message: 'the bug of a host' }])
    } finally {
      unsubscribe('leastwise:manager', listen)
      for (const listener of before) process.on('uncaughtException', listener)
    }
  })
})
