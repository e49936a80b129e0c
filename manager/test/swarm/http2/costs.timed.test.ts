import { describe, expect, it } from 'vitest'
import { block, frame } from '../../../../test/support/broken-frames.ts'
import { collectGarbage } from '../../../../test/support/garbage.ts'
import { until } from '../../../../test/support/until.ts'
import { open } from './forms.ts'
import { BUNDLE, CALLERS, FETCH, openManager } from './open-manager.ts'
import {
  CANCEL,
  CONTINUATION,
  callOf,
  DATA,
  END_HEADERS,
  greetedPeer,
  HEADERS,
  headOf,
  INITIAL_WINDOW_SIZE,
  numbers,
  PING,
  type RawPeer,
  RST_STREAM,
  SETTINGS,
  setting,
  WINDOW_UPDATE,
} from './raw-peer.ts'

const MAX_WINDOW = 2 ** 31 - 1
const PIECE_BYTES = 65_536
/** The number of pieces in a flood, and in an unread answer. The operating system buffers about 60 pieces. */
const FLOOD_PIECES = 6
const UNREAD_PIECES = 250
/** What all such peers may cost together. It was less than 10 MB. */
const HELD_BYTES = 30_000_000

const HEAD = block(headOf(FETCH))

const hundred = (one: Buffer): Buffer => Buffer.alloc(100 * one.length, one)
const PINGS = hundred(frame(PING, 0, 0, Buffer.alloc(8)))
const EMPTY_SETTINGS = hundred(frame(SETTINGS, 0, 0))
const EMPTY_CONTINUATIONS = hundred(frame(CONTINUATION, 0, 3))
const EMPTY_DATA = hundred(frame(DATA, 0, 3))

/** What a peer may send without end, on streams of these ids where it needs some. */
const FLOODS: Readonly<Record<string, (id: number) => Buffer>> = {
  PING: () => PINGS,
  SETTINGS: () => EMPTY_SETTINGS,
  'large SETTINGS': () =>
    frame(SETTINGS, 0, 0, Buffer.concat(Array.from({ length: 2000 }, () => setting(INITIAL_WINDOW_SIZE, 9)))),
  CONTINUATION: (id) => (id === 3 ? frame(HEADERS, 0, 3, HEAD) : frame(CONTINUATION, 0, 3, Buffer.alloc(10_000))),
  'empty CONTINUATION': (id) => (id === 3 ? frame(HEADERS, 0, 3, HEAD) : EMPTY_CONTINUATIONS),
  'empty DATA': (id) => (id === 3 ? open(3) : EMPTY_DATA),
  'calls that are reset': (id) => Buffer.concat([open(id), frame(RST_STREAM, 0, id, numbers(CANCEL))]),
  'calls that have to be reset': (id) => Buffer.concat([open(id), frame(WINDOW_UPDATE, 0, id, numbers(MAX_WINDOW))]),
  'calls that are no calls': (id) => frame(HEADERS, END_HEADERS, id, block([['X', '']])),
  calls: (id) => callOf(id, BUNDLE),
}

/** Memory in use, in bytes. It includes what the sessions of `node:http2` hold outside buffers. */
async function heldBytes(): Promise<number> {
  await new Promise(setImmediate)
  collectGarbage()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

describe.each(CALLERS)('HTTP/2 resource use of %s', (caller) => {
  it('a client that sends endlessly and never reads uses little server memory, and other clients are still served', async () => {
    const manager = await openManager(caller)
    const witness = await manager.witness()
    const part = Buffer.alloc(PIECE_BYTES)
    let [produced, running] = [0, 0]
    manager.parts = function* () {
      running += 1
      try {
        for (;;) {
          produced += 1
          yield part
        }
      } finally {
        running -= 1
      }
    }
    const heldBefore = await heldBytes()
    const peers: RawPeer[] = []
    for (const [flood, frameOf] of Object.entries(FLOODS)) {
      produced = 0
      const peer = await greetedPeer(manager.port, manager.options, setting(INITIAL_WINDOW_SIZE, MAX_WINDOW))
      peers.push(peer)
      peer.beDeaf(true)
      peer.send(frame(WINDOW_UPDATE, 0, 0, numbers(MAX_WINDOW - 65_535)), callOf(1, FETCH))
      let before = -1
      await until('the answer waits for its reader', () => {
        const isStill = produced > 0 && produced === before
        before = produced
        return isStill
      })
      let id = 3
      for (let sent = 0; sent < FLOOD_PIECES && !peer.isClosed(); sent += 1) {
        const frames: Buffer[] = []
        for (let size = 0; size < PIECE_BYTES; id += 2) size += frames[frames.push(frameOf(id)) - 1]!.length
        peer.send(...frames)
        expect(await witness(), flood).toBe('END_STREAM')
      }
      expect(produced, flood).toBeLessThan(UNREAD_PIECES)
    }
    expect((await heldBytes()) - heldBefore).toBeLessThan(HELD_BYTES)
    for (const peer of peers) peer.leave()
    await until('all calls end', () => running === 0)
  })
})
