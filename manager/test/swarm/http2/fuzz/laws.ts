import { PREFACE } from '../../../../../test/support/broken-frames.ts'
import { HpackDecoder } from '../../../../packages/swarm/src/node/http2/hpack-decoder.ts'
import {
  ACK,
  DATA,
  END_STREAM,
  type Frame,
  GOAWAY,
  HEADERS,
  INITIAL_WINDOW_SIZE,
  RST_STREAM,
  SETTINGS,
  WINDOW_UPDATE,
} from '../raw-peer.ts'
import { MAX_LIST_BYTES, TABLE_BYTES } from './header-blocks.ts'
import { FRAME_BYTES, type Input } from './inputs.ts'
import { MAX_STREAMS, type Played } from './play.ts'

const FIRST_WINDOW = 65_535
/** 1,024 replies of the smallest size. */
const FLOOD_BYTES = 9 * 1024

/** The whole frames in some bytes, each with the position of its end. */
function* framesIn(bytes: Buffer, from: number): Generator<Frame & { readonly end: number }, void> {
  for (let at = from; at + 9 <= bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3)
    if (end > bytes.length) return
    const stream = bytes.readUInt32BE(at + 5) & 0x7fff_ffff
    yield { type: bytes[at + 3]!, flags: bytes[at + 4]!, stream, payload: bytes.subarray(at + 9, end), end }
    at = end
  }
}

/** The flow control of a client, which applies its own settings when the server acknowledges them. */
class Windows {
  #initial = FIRST_WINDOW
  readonly #unacknowledged: Buffer[] = []
  /** Updates less data, by stream; 0 is the connection. */
  readonly #balances = new Map<number, number>()

  send({ type, flags, stream, payload }: Frame): void {
    if (type === SETTINGS && (flags & ACK) === 0) this.#unacknowledged.push(payload)
    if (type === WINDOW_UPDATE && payload.length === 4) this.#add(stream, payload.readUInt32BE(0) & 0x7fff_ffff)
  }

  /** False if the frame is more than the client has allowed. */
  receive({ type, flags, stream, payload }: Frame): boolean {
    if (type === DATA && payload.length > 0)
      return this.#add(0, -payload.length) >= -FIRST_WINDOW && this.#add(stream, -payload.length) >= -this.#initial
    if (type !== SETTINGS || flags !== ACK) return true
    const settings = this.#unacknowledged.shift()
    if (settings === undefined) return false
    for (let at = 0; at < settings.length; at += 6)
      if (settings.readUInt16BE(at) === INITIAL_WINDOW_SIZE) this.#initial = settings.readUInt32BE(at + 2)
    return true
  }

  #add(stream: number, bytes: number): number {
    const balance = (this.#balances.get(stream) ?? 0) + bytes
    this.#balances.set(stream, balance)
    return balance
  }
}

function faultInAnswers(input: Input, { written }: Played): string | null {
  const sent = framesIn(input.bytes, PREFACE.length)
  let next = sent.next()
  const windows = new Windows()
  const ended = new Set<number>()
  let hasFailed = false
  for (const [bytes, arrived] of written) {
    for (; next.done !== true && next.value.end <= arrived; next = sent.next()) windows.send(next.value)
    let end = 0
    for (const frame of framesIn(bytes, 0)) {
      const { type, flags, stream, payload } = frame
      if (hasFailed) return 'a frame follows the GOAWAY of an error'
      if (payload.length > FRAME_BYTES) return 'a frame is too large'
      if (!windows.receive(frame)) return 'a frame breaks flow control'
      if (type <= HEADERS && ended.has(stream)) return 'an answer continues after its end'
      if (type === RST_STREAM || (type <= HEADERS && (flags & END_STREAM) !== 0)) ended.add(stream)
      hasFailed = type === GOAWAY && payload.readUInt32BE(4) !== 0
      end = frame.end
    }
    if (end !== bytes.length) return 'a write ends inside a frame'
  }
  return null
}

function faultInHeaders({ blocks }: Input): string | null {
  const decoder = new HpackDecoder(TABLE_BYTES)
  for (const { bytes, fields } of blocks) {
    const read = decoder.read(bytes, MAX_LIST_BYTES)
    const isSame = (read ?? []).every(({ name, value }, at) => name === fields?.[at]?.[0] && value === fields[at][1])
    if (read?.length !== fields?.length || !isSame) return 'a header block is decoded wrongly'
  }
  return null
}

/** Gives the first law that the server broke, or null. */
export function brokenLaw(input: Input, played: Played): string | null {
  if (played.mostOpenCalls > MAX_STREAMS) return 'too many calls are open'
  // The server catches its own exceptions and cuts the connection. Its only other reason is a flood.
  if (played.wasCut && played.unsentBytes < FLOOD_BYTES) return 'the server threw an exception'
  return faultInAnswers(input, played) ?? faultInHeaders(input)
}
