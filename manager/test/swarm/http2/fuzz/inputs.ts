import { frame, PREFACE } from '../../../../../test/support/broken-frames.ts'
import { Dice } from '../../../../../test/support/dice.ts'
import {
  ACK,
  CONTINUATION,
  DATA,
  END_HEADERS,
  END_STREAM,
  GOAWAY,
  HEADERS,
  INITIAL_WINDOW_SIZE,
  numbers,
  PADDED,
  PING,
  PRIORITY,
  RST_STREAM,
  SETTINGS,
  setting,
  WINDOW_UPDATE,
  WITH_PRIORITY,
} from '../raw-peer.ts'
import { type HeaderBlock, HeaderBlocks } from './header-blocks.ts'

export const FRAME_BYTES = 16_384
const MAX_RUN_BYTES = 65_536
const MAX_WINDOW = 2 ** 31 - 1

/** What the host does with a call. */
const HANDLERS = ['ignore', 'read', 'answer', 'stream', 'refuse', 'reset'] as const
export type Handler = (typeof HANDLERS)[number]

/** All that happens on one connection. */
export interface Input {
  readonly bytes: Buffer
  /** Where each piece that arrives ends. */
  readonly cuts: readonly number[]
  /** The client reads nothing between the arrivals of these two pieces. */
  readonly deaf: readonly [from: number, to: number]
  readonly roomBytes: number
  /** For the calls in turn. */
  readonly handlers: readonly Handler[]
  /** The header blocks before any byte was damaged. */
  readonly blocks: readonly HeaderBlock[]
}

interface Client {
  readonly dice: Dice
  readonly blocks: HeaderBlocks
  lastId: number
}

/** Draws its parameters once, and gives a generator of frames that are alike. */
type Move = (client: Client) => () => Buffer

/** Chooses among the streams that were opened: the newest, or each in turn. */
function streamChooser(client: Client): () => number {
  const span = client.dice.pick([1, 1, 4, 64])
  let turn = 0
  return () => Math.max(1, client.lastId - 2 * (turn++ % span))
}

/** Puts a header block into frames, with or without padding, a priority and continuations. */
function headerFramer(dice: Dice, ends: boolean): (id: number, block: Buffer) => Buffer {
  const padding = dice.oneIn(8) ? dice.size(255) : null
  const priority = Buffer.alloc(dice.oneIn(8) ? 5 : 0)
  const flags = (ends ? END_STREAM : 0) | (padding === null ? 0 : PADDED) | (priority.length > 0 ? WITH_PRIORITY : 0)
  const [before, after] = [padding === null ? Buffer.of() : Buffer.of(padding), Buffer.alloc(padding ?? 0)]
  const parts = dice.oneIn(4) ? 1 + dice.size(16) : 1
  return (id, block) => {
    const count = Math.max(parts, Math.ceil(block.length / (FRAME_BYTES - 261)))
    const size = Math.ceil(block.length / count)
    return Buffer.concat(
      Array.from({ length: count }, (_, at) => {
        const [part, last] = [block.subarray(at * size, (at + 1) * size), at === count - 1 ? END_HEADERS : 0]
        if (at > 0) return frame(CONTINUATION, last, id, part)
        return frame(HEADERS, flags | last, id, Buffer.concat([before, priority, part, after]))
      }),
    )
  }
}

const calls =
  (series: (blocks: HeaderBlocks) => () => Buffer): Move =>
  (client) => {
    const [block, framed] = [series(client.blocks), headerFramer(client.dice, client.dice.oneIn(2))]
    return () => {
      client.lastId += 2
      return framed(client.lastId, block())
    }
  }

const smallCalls = calls((blocks) => blocks.mixed(false, 0))
const largeCalls = calls((blocks) => blocks.mixed(false, 65_000))
const compressedCalls = calls((blocks) => blocks.compressed())

/** Frames of one kind with the same content, on streams that were opened. */
const onStreams =
  (type: number, draw: (dice: Dice) => readonly [flags: number, content: Buffer]): Move =>
  (client) => {
    const [[flags, content], stream] = [draw(client.dice), streamChooser(client)]
    return () => frame(type, flags, stream(), content)
  }

const onConnection =
  (draw: (dice: Dice) => Buffer): Move =>
  ({ dice }) => {
    const bytes = draw(dice)
    return () => bytes
  }

const windowOf = (dice: Dice): number => dice.size(dice.oneIn(16) ? MAX_WINDOW : 100_000)

const data = onStreams(DATA, (dice) => {
  const [content, ends] = [Buffer.alloc(dice.size(FRAME_BYTES)), dice.oneIn(4) ? END_STREAM : 0]
  if (content.length === 0 || !dice.oneIn(4)) return [ends, content]
  content[0] = dice.size(Math.min(255, content.length - 1))
  return [ends | PADDED, content]
})

const trailers: Move = (client) => {
  const [block, stream] = [client.blocks.mixed(true, 1024), streamChooser(client)]
  const framed = headerFramer(client.dice, !client.dice.oneIn(8))
  return () => framed(stream(), block())
}

/** Alternates between two frames, so that each changes something. */
const settings: Move = ({ dice }) => {
  const count = dice.size(Math.floor(FRAME_BYTES / 6))
  const frames = [0, 1].map(() => {
    const one = (): Buffer => setting(dice.oneIn(4) ? dice.below(10) : INITIAL_WINDOW_SIZE, windowOf(dice))
    return frame(SETTINGS, 0, 0, Buffer.alloc(6 * count, Buffer.concat([one(), one()])))
  })
  let turn = 0
  return () => frames[turn++ % 2]!
}

const VALID: readonly Move[] = [
  ...[
    smallCalls,
    smallCalls,
    largeCalls,
    largeCalls,
    compressedCalls,
    compressedCalls,
    compressedCalls,
    data,
    data,
    trailers,
    settings,
  ],
  onStreams(WINDOW_UPDATE, (dice) => [0, numbers(1 + windowOf(dice))]),
  onStreams(RST_STREAM, (dice) => [0, numbers(dice.below(16))]),
  onStreams(PRIORITY, (dice) => [0, dice.bytes(5)]),
  onConnection((dice) => frame(WINDOW_UPDATE, 0, 0, numbers(1 + windowOf(dice)))),
  onConnection((dice) => frame(PING, dice.below(2), 0, dice.bytes(8))),
  onConnection(() => frame(SETTINGS, ACK, 0)),
  onConnection((dice) => frame(10 + dice.below(246), dice.below(256), dice.size(99), dice.bytes(dice.size(99)))),
]

/** These mostly end the connection, so they are rare. */
const FINAL: readonly Move[] = [
  onConnection((dice) => frame(GOAWAY, 0, 0, numbers(0, dice.below(16)))),
  onConnection((dice) => frame(dice.below(10), dice.below(256), dice.size(2 ** 32 - 1), dice.bytes(dice.size(12)))),
  onConnection((dice) => frame(dice.below(10), 0, 1, Buffer.of(), dice.size(2 ** 24 - 1))),
  onStreams(HEADERS, (dice) => [END_HEADERS, dice.bytes(dice.size(256))]),
  onStreams(CONTINUATION, (dice) => [0, dice.bytes(dice.size(8))]),
]

/** Repeats up to three moves in turn, because a cost shows only when it is caused many times. */
function runOf(client: Client): Buffer {
  const { dice } = client
  const moves = Array.from({ length: 1 + dice.size(2) }, () => dice.pick(dice.oneIn(24) ? FINAL : VALID)(client))
  const frames: Buffer[] = []
  let left = dice.oneIn(2) ? MAX_RUN_BYTES : dice.size(MAX_RUN_BYTES)
  do for (const next of moves) left -= frames[frames.push(next()) - 1]!.length
  while (left > 0)
  return Buffer.concat(frames)
}

/** Changes, drops or doubles some bytes. */
function damage(dice: Dice, bytes: Buffer): Buffer {
  const at = dice.size(bytes.length)
  const between = dice.pick([dice.bytes(1), Buffer.of(), bytes.subarray(at, at + dice.size(64))])
  return Buffer.concat([bytes.subarray(0, at), between, bytes.subarray(at + dice.size(2))])
}

/** Generates one input. The same two numbers give the same input. */
export function inputOf(seed: number, number: number): Input {
  const dice = new Dice(seed, number)
  const client = { dice, blocks: new HeaderBlocks(dice), lastId: -1 }
  const greeting = frame(SETTINGS, 0, 0, dice.oneIn(2) ? setting(INITIAL_WINDOW_SIZE, windowOf(dice)) : Buffer.of())
  const opening = Array.from({ length: 1 + dice.size(63) }, calls((blocks) => blocks.plain())(client))
  const runs = Array.from({ length: dice.oneIn(4) ? 2 + dice.below(6) : 1 }, () => runOf(client))
  let bytes: Buffer = Buffer.concat([PREFACE, greeting, ...opening, ...runs])
  if (dice.oneIn(4)) for (let left = dice.size(7); left >= 0; left -= 1) bytes = damage(dice, bytes)
  // No piece is larger than a record of TLS.
  const cuts: number[] = []
  for (let at = 0, small = dice.size(64); at < bytes.length; cuts.push(at))
    at = Math.min(bytes.length, at + (small-- > 0 ? 1 + dice.size(FRAME_BYTES - 1) : FRAME_BYTES))
  const deafFrom = dice.oneIn(3) ? dice.below(cuts.length) : cuts.length
  return {
    ...{ bytes, cuts, blocks: client.blocks.all, roomBytes: dice.pick([16_384, 65_535]) },
    deaf: [deafFrom, deafFrom + 1 + dice.size(cuts.length)],
    handlers: Array.from({ length: 1 + dice.size(3) }, () => dice.pick(HANDLERS)),
  }
}
