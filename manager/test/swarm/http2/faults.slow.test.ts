import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { block, brokenConversation, frame, PREFACE } from '../../../../test/support/broken-frames.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { until } from '../../../../test/support/until.ts'
import { field } from '../../support/swarm-raw.ts'
import { close, FORMS, open } from './forms.ts'
import { BUNDLE, CALLERS, FETCH, openManager, PUBLISH } from './open-manager.ts'
import {
  ACK,
  CANCEL,
  CONTINUATION,
  callOf,
  DATA,
  END_HEADERS,
  END_STREAM,
  type Fields,
  farewellOf,
  GOAWAY,
  greetedPeer,
  HEADERS,
  headOf,
  INITIAL_WINDOW_SIZE,
  messageOf,
  numbers,
  PADDED,
  PING,
  PRIORITY,
  PUSH_PROMISE,
  type RawPeer,
  RST_STREAM,
  rawPeer,
  SETTINGS,
  setting,
  WINDOW_UPDATE,
  WITH_PRIORITY,
} from './raw-peer.ts'

const MAX_WINDOW = 2 ** 31 - 1
const LAST = 101
/** How `node:http2` ends a connection for most faults, whatever RFC 9113 calls them. */
const UNNAMED = 'GOAWAY INTERNAL_ERROR'

const HEAD = block(headOf(FETCH))
const withFields = (fields: Fields): Buffer => frame(HEADERS, END_HEADERS, 1, block(fields))
const and = (...more: Fields): Buffer => withFields([...headOf(FETCH), ...more])
const without = (name: string): Buffer => withFields(headOf(FETCH).filter(([each]) => each !== name))

/**
 * What a peer sends after a good beginning, and what the server makes of it by RFC 9113: the connection ends, or the stream 1, or neither. What follows is what `node:http2`
 * makes of it instead, which is not the same in each version of Node.
 */
const FAULTS: Readonly<Record<string, readonly [frames: readonly Buffer[], expected: string, ...orElse: string[]]>> = {
  'a frame above 16,384 bytes': [[open(1), frame(DATA, 0, 1, Buffer.alloc(16_385))], 'GOAWAY FRAME_SIZE_ERROR'],
  'one of an unknown kind': [[frame(99, 0, 0, Buffer.alloc(16_385))], 'GOAWAY FRAME_SIZE_ERROR'],
  'DATA on no stream': [[frame(DATA, 0, 0)], 'GOAWAY PROTOCOL_ERROR'],
  'DATA on an idle stream': [[frame(DATA, 0, 5)], 'GOAWAY PROTOCOL_ERROR'],
  'DATA after the end': [
    [open(1), frame(DATA, END_STREAM, 1), frame(DATA, 0, 1)],
    'RST_STREAM STREAM_CLOSED',
    'GOAWAY STREAM_CLOSED',
  ],
  'DATA after a reset': [
    [open(1), frame(RST_STREAM, 0, 1, numbers(CANCEL)), frame(DATA, 0, 1)],
    'RST_STREAM STREAM_CLOSED',
    'nothing',
  ],
  'HEADERS after the end': [
    [open(1), frame(DATA, END_STREAM, 1), open(1)],
    'RST_STREAM STREAM_CLOSED',
    UNNAMED,
    'GOAWAY STREAM_CLOSED',
  ],
  'HEADERS on no stream': [[open(0)], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'HEADERS on a stream of the server': [[open(2)], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'HEADERS on a stream that was left out': [[open(5), open(3)], 'GOAWAY PROTOCOL_ERROR', 'nothing'],
  'SETTINGS of 5 bytes': [[frame(SETTINGS, 0, 0, Buffer.alloc(5))], 'GOAWAY FRAME_SIZE_ERROR'],
  'SETTINGS on a stream': [[frame(SETTINGS, 0, 1)], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'an acknowledgement with content': [[frame(SETTINGS, ACK, 0, setting(3, 1))], 'GOAWAY FRAME_SIZE_ERROR'],
  'an acknowledgement of nothing': [
    [frame(SETTINGS, ACK, 0), frame(SETTINGS, ACK, 0)],
    'nothing',
    UNNAMED,
    'GOAWAY PROTOCOL_ERROR',
  ],
  'a window that is too large': [
    [frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, 2 ** 31))],
    'GOAWAY FLOW_CONTROL_ERROR',
    UNNAMED,
  ],
  'an unknown setting': [[frame(SETTINGS, 0, 0, setting(77, 2 ** 31))], 'nothing'],
  'no more window for the connection': [[frame(WINDOW_UPDATE, 0, 0, numbers(0))], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'no more window for a stream': [
    [open(1), frame(WINDOW_UPDATE, 0, 1, numbers(0))],
    'RST_STREAM PROTOCOL_ERROR',
    UNNAMED,
    'GOAWAY PROTOCOL_ERROR',
  ],
  'a window for an idle stream': [[frame(WINDOW_UPDATE, 0, 5, numbers(1))], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'a window of 3 bytes': [[frame(WINDOW_UPDATE, 0, 0, Buffer.alloc(3))], 'GOAWAY FRAME_SIZE_ERROR'],
  'too much window for the connection': [
    [frame(WINDOW_UPDATE, 0, 0, numbers(MAX_WINDOW))],
    'GOAWAY FLOW_CONTROL_ERROR',
    UNNAMED,
  ],
  'too much window for a stream': [
    [open(1), frame(WINDOW_UPDATE, 0, 1, numbers(MAX_WINDOW))],
    'RST_STREAM FLOW_CONTROL_ERROR',
    'GOAWAY FLOW_CONTROL_ERROR',
  ],
  'too much window by a setting': [
    [
      open(1),
      frame(WINDOW_UPDATE, 0, 1, numbers(MAX_WINDOW - 65_535)),
      frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, 65_536)),
    ],
    'GOAWAY FLOW_CONTROL_ERROR',
    'RST_STREAM FLOW_CONTROL_ERROR',
  ],
  'more than there is room for': [
    [
      frame(HEADERS, END_HEADERS, 1, block(headOf(PUBLISH))),
      frame(DATA, 0, 1, messageOf(field(1, 'wait'))),
      ...Array.from({ length: 13 }, () => frame(DATA, 0, 1, Buffer.alloc(16_384))),
    ],
    'RST_STREAM FLOW_CONTROL_ERROR',
    'GOAWAY FLOW_CONTROL_ERROR',
  ],
  'CONTINUATION of nothing': [[frame(CONTINUATION, END_HEADERS, 1, HEAD)], 'GOAWAY PROTOCOL_ERROR'],
  'CONTINUATION of another': [
    [frame(HEADERS, 0, 1, HEAD), frame(CONTINUATION, END_HEADERS, 3)],
    'GOAWAY PROTOCOL_ERROR',
  ],
  'PING amidst HEADERS': [[frame(HEADERS, 0, 1, HEAD), frame(PING, 0, 0, Buffer.alloc(8))], 'GOAWAY PROTOCOL_ERROR'],
  'an unknown frame amidst HEADERS': [[frame(HEADERS, 0, 1, HEAD), frame(99, 0, 0)], 'GOAWAY PROTOCOL_ERROR'],
  'half a block': [[frame(HEADERS, END_HEADERS, 1, HEAD.subarray(0, 50))], 'GOAWAY COMPRESSION_ERROR'],
  'a number without end': [[frame(HEADERS, END_HEADERS, 1, Buffer.alloc(20, 255))], 'GOAWAY COMPRESSION_ERROR'],
  'a field that is in no table': [[frame(HEADERS, END_HEADERS, 1, Buffer.of(0xc0))], 'GOAWAY COMPRESSION_ERROR'],
  'a table that is too large': [
    [frame(HEADERS, END_HEADERS, 1, Buffer.of(0x3f, 0xe2, 0x1f))],
    'GOAWAY COMPRESSION_ERROR',
  ],
  'an upper-case name': [[and(['Upper', 'x'])], 'RST_STREAM PROTOCOL_ERROR'],
  'a field of HTTP/1': [[and(['connection', 'x'])], 'RST_STREAM PROTOCOL_ERROR'],
  'another te': [[and(['te', 'gzip'])], 'RST_STREAM PROTOCOL_ERROR'],
  'no method': [[without(':method')], 'RST_STREAM PROTOCOL_ERROR'],
  'no path': [[without(':path')], 'RST_STREAM PROTOCOL_ERROR'],
  'two paths': [[withFields([[':path', '/'], ...headOf(FETCH)])], 'RST_STREAM PROTOCOL_ERROR'],
  'a method that comes late': [[and([':method', 'POST'])], 'RST_STREAM PROTOCOL_ERROR'],
  'an unknown pseudo-header': [[withFields([[':x', 'y'], ...headOf(FETCH)])], 'RST_STREAM PROTOCOL_ERROR'],
  'a path among the trailers': [
    [open(1), frame(HEADERS, END_HEADERS | END_STREAM, 1, block([[':path', '/']]))],
    'RST_STREAM PROTOCOL_ERROR',
  ],
  'trailers that are not the end': [
    [open(1), frame(HEADERS, END_HEADERS, 1, block([['x', 'y']]))],
    'RST_STREAM PROTOCOL_ERROR',
  ],
  'a line break in a value': [[and(['x', 'a\r\nb: c'])], 'RST_STREAM PROTOCOL_ERROR', 'nothing'],
  'more than its length': [
    [and(['content-length', '4']), frame(DATA, END_STREAM, 1, Buffer.alloc(5))],
    'RST_STREAM PROTOCOL_ERROR',
    UNNAMED,
  ],
  'less than its length': [
    [and(['content-length', '6']), frame(DATA, END_STREAM, 1, Buffer.alloc(5))],
    'RST_STREAM PROTOCOL_ERROR',
    UNNAMED,
  ],
  'a list above 16,384 bytes': [
    [
      frame(HEADERS, 0, 1, HEAD),
      frame(CONTINUATION, 0, 1, block([['x', 'y'.repeat(9000)]])),
      frame(CONTINUATION, END_HEADERS, 1, block([['x', 'y'.repeat(9000)]])),
    ],
    'RST_STREAM ENHANCE_YOUR_CALM',
  ],
  'a list that is larger than its block': [
    [and(...Array.from({ length: 600 }, () => ['a', ''] as const))],
    'RST_STREAM ENHANCE_YOUR_CALM',
  ],
  PUSH_PROMISE: [
    [open(1), frame(PUSH_PROMISE, END_HEADERS, 1, Buffer.concat([numbers(2), HEAD]))],
    'GOAWAY PROTOCOL_ERROR',
    UNNAMED,
  ],
  'a reset of an idle stream': [[frame(RST_STREAM, 0, 5, numbers(CANCEL))], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'a reset of no stream': [[frame(RST_STREAM, 0, 0, numbers(CANCEL))], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'a reset of 8 bytes': [[open(1), frame(RST_STREAM, 0, 1, numbers(CANCEL, 0))], 'GOAWAY FRAME_SIZE_ERROR'],
  'PING on a stream': [[frame(PING, 0, 1, Buffer.alloc(8))], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'PING of 7 bytes': [[frame(PING, 0, 0, Buffer.alloc(7))], 'GOAWAY FRAME_SIZE_ERROR'],
  'a priority of 4 bytes': [
    [open(1), frame(PRIORITY, 0, 1, Buffer.alloc(4))],
    'RST_STREAM FRAME_SIZE_ERROR',
    'GOAWAY FRAME_SIZE_ERROR',
  ],
  'a priority for no stream': [[frame(PRIORITY, 0, 0, Buffer.alloc(5))], 'GOAWAY PROTOCOL_ERROR', UNNAMED, 'nothing'],
  'more padding than frame': [[open(1), frame(DATA, PADDED, 1, Buffer.of(3, 0, 0))], 'GOAWAY PROTOCOL_ERROR'],
  'more padding than HEADERS': [[frame(HEADERS, END_HEADERS | PADDED, 1, Buffer.of(255, 0))], 'GOAWAY PROTOCOL_ERROR'],
  'no padding where some is said': [
    [open(1), frame(DATA, PADDED, 1)],
    'GOAWAY PROTOCOL_ERROR',
    'GOAWAY FRAME_SIZE_ERROR',
  ],
  'no priority where one is said': [
    [frame(HEADERS, END_HEADERS | WITH_PRIORITY, 1, Buffer.alloc(4))],
    'GOAWAY PROTOCOL_ERROR',
    'GOAWAY FRAME_SIZE_ERROR',
  ],
  'GOAWAY on a stream': [[frame(GOAWAY, 0, 1, numbers(0, 0))], 'GOAWAY PROTOCOL_ERROR', UNNAMED],
  'GOAWAY of 4 bytes': [[frame(GOAWAY, 0, 0, numbers(0))], 'GOAWAY FRAME_SIZE_ERROR'],
}

/** What a peer may begin with in place of the preface and SETTINGS. */
const BEGINNINGS: Readonly<Record<string, Buffer>> = {
  'another protocol': Buffer.from('GET / HTTP/1.1\r\nHost: manager\r\n\r\n'),
  'no preface': frame(SETTINGS, 0, 0),
  'a call': Buffer.concat([PREFACE, callOf(1, BUNDLE)]),
  'an acknowledgement': Buffer.concat([PREFACE, frame(SETTINGS, ACK, 0), callOf(1, BUNDLE)]),
}

/** Waits until the server has read it all, or reads no more. */
async function whatComesOf(peer: RawPeer, frames: readonly Buffer[]): Promise<string> {
  const last = peer.replyOn(LAST)
  peer.send(...frames, callOf(LAST, BUNDLE))
  await peer.until(() => farewellOf(peer) !== null || last.end !== null)
  const farewell = farewellOf(peer)
  if (farewell !== null) return `GOAWAY ${farewell}`
  const { end } = peer.replyOn(1)
  if (end !== null && end !== 'END_STREAM') return `RST_STREAM ${end}`
  // Where `node:http2` gives no reason, it may be gone before it has said so.
  return last.end === null ? UNNAMED : 'nothing'
}

describe.each(CALLERS)('HTTP/2 protocol violations by %s', (caller) => {
  it('a client that sends invalid frames gets an error, and other clients are not affected', async () => {
    const manager = await openManager(caller)
    const witness = await manager.witness()
    for (const [fault, [frames, ...expected]] of Object.entries(FAULTS)) {
      const peer = await greetedPeer(manager.port, manager.options)
      expect.soft(expected, fault).toContain(await whatComesOf(peer, frames))
      expect(await witness(), fault).toBe('END_STREAM')
      peer.leave()
    }
    for (const [beginning, bytes] of Object.entries(BEGINNINGS)) {
      const peer = await rawPeer(manager.port, manager.options)
      peer.send(bytes)
      await peer.until(() => false)
      expect(peer.replyOn(1).headers, beginning).toEqual([])
      expect(await witness(), beginning).toBe('END_STREAM')
    }
  })

  it('a client that sends corrupt bytes does not affect other clients', async () => {
    const manager = await openManager(caller)
    const witness = await manager.witness()
    const forms = Object.values(FORMS)
    for (let seed = 0; seed < 24; seed += 1) {
      const { bytes } = seededRandom(seed)
      const conversation = Buffer.concat([
        PREFACE,
        frame(SETTINGS, 0, 0),
        ...forms[seed % forms.length]!(1),
        open(3),
        close(3),
      ])
      for (const change of bytes(1 + (seed % 4))) conversation[(change * 7919) % conversation.length] = change
      const peer = await rawPeer(manager.port, manager.options)
      peer.send(seed % 5 === 0 ? brokenConversation({ bytes }) : conversation)
      expect(await witness()).toBe('END_STREAM')
      peer.leave()
    }
  })

  it('a client cannot exceed the limit of concurrent streams', async () => {
    const manager = await openManager(caller)
    // Those of a member count together, on whatever connections they are.
    const [calls, places] = caller === 'a stranger' ? [6, 8] : [40, 64]
    manager.parts = async function* (name, signal) {
      yield Buffer.from(name)
      await once(signal, 'abort')
    }
    const peers = [await greetedPeer(manager.port, manager.options), await greetedPeer(manager.port, manager.options)]
    const ids = Array.from({ length: calls }, (_, at) => 2 * at + 1)
    for (const peer of peers) peer.send(...ids.map((id) => callOf(id, FETCH, field(1, 'x'))))
    const replies = peers.flatMap((peer) => ids.map((id) => peer.replyOn(id)))
    await until('all calls are answered or refused', () => replies.every(({ size, end }) => size > 0 || end !== null))
    const refused = replies.filter(({ end }) => end !== null)
    expect(refused.map(({ end }) => end)).toEqual(Array.from({ length: 2 * calls - places }, () => 'REFUSED_STREAM'))
    for (const peer of peers) peer.send(...ids.map((id) => frame(RST_STREAM, 0, id, numbers(CANCEL))))
    manager.parts = () => []
    for (const peer of peers) {
      peer.send(callOf(LAST, FETCH))
      await peer.until(() => peer.replyOn(LAST).end !== null)
      expect(peer.replyOn(LAST).end).toBe('END_STREAM')
    }
  })
})
