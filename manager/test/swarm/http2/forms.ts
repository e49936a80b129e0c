import { block, frame } from '../../../../test/support/broken-frames.ts'
import { field } from '../../support/swarm-raw.ts'
import { FETCH } from './open-manager.ts'
import {
  CONTINUATION,
  DATA,
  END_HEADERS,
  END_STREAM,
  HEADERS,
  headOf,
  messageOf,
  numbers,
  PADDED,
  PRIORITY,
  WITH_PRIORITY,
} from './raw-peer.ts'

const HEAD = block(headOf(FETCH))
export const HELLO = messageOf(field(1, 'hello'))
export const open = (id: number, path = FETCH): Buffer => frame(HEADERS, END_HEADERS, id, block(headOf(path)))
export const close = (id: number, message: Uint8Array = HELLO): Buffer => frame(DATA, END_STREAM, id, message)
const padded = (padding: number, bytes: Uint8Array, before: Uint8Array = new Uint8Array()): Buffer =>
  Buffer.concat([Buffer.of(padding), before, bytes, Buffer.alloc(padding)])
const dependingOn = (stream: number): Buffer => Buffer.concat([numbers(stream), Buffer.of(15)])

/** The same request in each form that HTTP/2 allows. */
export const FORMS: Readonly<Record<string, (id: number) => readonly Buffer[]>> = {
  'two frames': (id) => [open(id), close(id)],
  'frames of one byte': (id) => [
    open(id),
    ...Array.from(HELLO, (byte) => frame(DATA, 0, id, Buffer.of(byte))),
    frame(DATA, END_STREAM, id),
  ],
  'empty frames': (id) => [
    open(id),
    frame(DATA, 0, id),
    frame(DATA, 0, id, HELLO),
    frame(DATA, 0, id),
    close(id, Buffer.of()),
  ],
  padding: (id) => [
    frame(HEADERS, END_HEADERS | PADDED, id, padded(3, HEAD)),
    frame(DATA, PADDED, id, padded(255, Buffer.of())),
    frame(DATA, PADDED, id, padded(0, HELLO.subarray(0, 4))),
    frame(DATA, END_STREAM | PADDED, id, padded(200, HELLO.subarray(4))),
  ],
  priorities: (id) => [
    frame(PRIORITY, 0, id + 100, dependingOn(3)),
    frame(HEADERS, END_HEADERS | WITH_PRIORITY, id, Buffer.concat([dependingOn(0x8000_0000), HEAD])),
    frame(PRIORITY, 0, id, dependingOn(0)),
    close(id),
  ],
  'padding and a priority': (id) => [
    frame(HEADERS, END_HEADERS | PADDED | WITH_PRIORITY, id, padded(9, HEAD, dependingOn(0))),
    close(id),
  ],
  continuations: (id) => [
    frame(HEADERS, 0, id, HEAD.subarray(0, 1)),
    frame(CONTINUATION, 0, id, HEAD.subarray(1, 40)),
    frame(CONTINUATION, 0, id),
    frame(CONTINUATION, END_HEADERS, id, HEAD.subarray(40)),
    close(id),
  ],
  trailers: (id) => [
    open(id),
    frame(DATA, 0, id, HELLO),
    frame(HEADERS, END_HEADERS | END_STREAM, id, block([['x', 'y']])),
  ],
  'the length of its body': (id) => [
    frame(HEADERS, END_HEADERS, id, block([...headOf(FETCH), ['content-length', String(HELLO.length)]])),
    close(id),
  ],
  'frames of unknown kinds': (id) => [open(id), frame(99, 255, id, HELLO), frame(77, 0, 0), close(id)],
  'unknown flags and the reserved bit': (id) => [
    frame(HEADERS, END_HEADERS | 0x52, 0x8000_0000 + id, HEAD),
    frame(DATA, END_STREAM | 0xf6, 0x8000_0000 + id, HELLO),
  ],
}
