import { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import type { CheckedSocket } from '../../packages/peer/src/sockets/event-socket.ts'
import { carryStreams } from '../../packages/peer/src/sockets/socket-streams.ts'

function connectPair() {
  const [near, far] = [new EventEmitter(), new EventEmitter()]
  const socketOf = (own: EventEmitter, other: EventEmitter): CheckedSocket => ({
    connected: true,
    on: own.on.bind(own),
    off: own.off.bind(own),
    emit: (...message) => queueMicrotask(() => void other.emit(...message)),
  })
  const accepted: Duplex[] = []
  carryStreams(socketOf(far, near), (stream) => void accepted.push(stream))
  const send = (...message: unknown[]) => far.emit('leastwise:stream', ...message)
  return { open: carryStreams(socketOf(near, far)), accepted, send, far }
}

describe('streams in the events of a socket', () => {
  it('make a writer wait for its reader, and deliver each byte before their end', async () => {
    const { open, accepted } = connectPair()
    const sent = Buffer.alloc(5_000_000, 'abcdefg')
    open().end(sent)
    await nextTurn()
    expect(accepted[0]!.readableLength).toBe(16 * 32_768)
    expect(Buffer.concat((await accepted[0]!.toArray()) as Buffer[]).equals(sent)).toBe(true)
  })

  it.each([
    ['text', ['hello']],
    ['nothing', [undefined]],
    ['a second opening', ['open']],
    ['credit for nothing', ['more']],
    ['a message that is too large', [Buffer.alloc(32_769)]],
    ['more than the window', Array.from({ length: 17 }, () => Buffer.alloc(32_768))],
  ])('close a stream whose peer sends %s', (_title, messages) => {
    const { accepted, send } = connectPair()
    for (const message of ['open', ...messages]) send(1, message)
    expect(accepted.map(({ destroyed }) => destroyed)).toEqual([true])
  })

  it('keep 16 streams at most, and none after the socket has disconnected', () => {
    const { accepted, send, far } = connectPair()
    for (let id = 0; id < 160; id += 1) send(id, 'open')
    expect(accepted.filter(({ destroyed }) => !destroyed)).toHaveLength(16)
    far.emit('disconnect')
    expect(accepted.every(({ destroyed }) => destroyed)).toBe(true)
  })
})
