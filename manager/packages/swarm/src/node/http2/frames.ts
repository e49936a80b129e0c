/** The frame types of RFC 9113. */
export const FRAME_TYPE = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const FLAG = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const

export const SETTING_ID = { maxStreams: 3, initialWindow: 4, maxHeaderBytes: 6 } as const

/** The HTTP/2 error codes, which say why a stream or a connection ends. */
export const ERROR_CODE = {
  none: 0,
  protocol: 1,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refused: 7,
  compression: 9,
  calm: 11,
} as const

export type Http2ErrorCode = (typeof ERROR_CODE)[keyof typeof ERROR_CODE]

export const FRAME_HEADER_BYTES = 9
/** The largest stream id, and the largest window size in bytes. */
export const MAX_UINT31: number = 2 ** 31 - 1
/** The largest frame payload. Larger frames need a setting that is not used here. */
export const MAX_FRAME_BYTES = 16_384

/** The first bytes that a client sends. */
export const CLIENT_PREFACE: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1')

/** Writes a frame header, and returns the offset of the payload. */
function writeFrameHeader(into: Buffer, at: number, length: number, type: number, flags: number, id: number): number {
  into[at] = length >> 16
  into[at + 1] = length >> 8
  into[at + 2] = length
  into[at + 3] = type
  into[at + 4] = flags
  return into.writeUInt32BE(id, at + 5)
}

/** Builds a frame whose payload is these 32-bit numbers. */
export function buildControlFrame(type: number, flags: number, id: number, ...numbers: readonly number[]): Buffer {
  // The buffer does not come from Node's pool, because an unsent frame would keep the whole pool in memory.
  const frame = Buffer.alloc(FRAME_HEADER_BYTES + 4 * numbers.length)
  let at = writeFrameHeader(frame, 0, 4 * numbers.length, type, flags, id)
  for (const number of numbers) at = frame.writeUInt32BE(number, at)
  return frame
}

/** Builds a SETTINGS frame. */
export function buildSettingsFrame(settings: readonly (readonly [id: number, value: number])[]): Buffer {
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + 6 * settings.length)
  let at = writeFrameHeader(frame, 0, 6 * settings.length, FRAME_TYPE.settings, 0, 0)
  for (const [id, value] of settings) at = frame.writeUInt32BE(value, frame.writeUInt16BE(id, at))
  return frame
}

/** Returns the payload of a frame without its padding, or null if the padding is longer than the frame. */
export function removePadding(flags: number, content: Buffer): Buffer | null {
  if ((flags & FLAG.padded) === 0) return content
  const padding = content[0] ?? content.length
  return padding >= content.length ? null : content.subarray(1, content.length - padding)
}

/** One frame of a stream. */
export interface Frame {
  readonly type: number
  readonly flags: number
  readonly content: Uint8Array
}

/** Appends a header block to `frames`, split into as many frames as necessary. */
export function addHeaderFrames(frames: Frame[], block: Uint8Array, endsStream: boolean): void {
  const ends = endsStream ? FLAG.endStream : 0
  let [type, flags, rest]: [number, number, Uint8Array] = [FRAME_TYPE.headers, ends, block]
  for (; rest.length > MAX_FRAME_BYTES; rest = rest.subarray(MAX_FRAME_BYTES)) {
    frames.push({ type, flags, content: rest.subarray(0, MAX_FRAME_BYTES) })
    type = FRAME_TYPE.continuation
    flags = 0
  }
  frames.push({ type, flags: flags | FLAG.endHeaders, content: rest })
}

/** Encodes the frames of one stream into one buffer. */
export function encodeFrames(id: number, frames: readonly Frame[]): Buffer {
  let size = 0
  for (const { content } of frames) size += FRAME_HEADER_BYTES + content.length
  const bytes = Buffer.allocUnsafe(size)
  let at = 0
  for (const { type, flags, content } of frames) {
    at = writeFrameHeader(bytes, at, content.length, type, flags, id)
    bytes.set(content, at)
    at += content.length
  }
  return bytes
}
