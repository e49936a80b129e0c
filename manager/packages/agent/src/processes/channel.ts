import type { Socket } from 'node:net'
import { isUint8Array } from 'node:util/types'
import { MAX_EVICTION_VIEW_BYTES } from '@leastwise/membership/eviction/view-codec.ts'

// The size of a frame header. A frame consists of the length of its JSON (4 bytes), the length of its binary data (4
// bytes), the JSON, and the binary data. Keys and secrets are sent only in the binary data, because a string cannot be
// wiped. The keys and JWTs of services are the exception, because programs get them as strings.
const FRAME_HEADER_BYTES = 8
/** The size limit of a frame. The largest message is the one with a list of evictions. */
const MAX_FRAME_BYTES = MAX_EVICTION_VIEW_BYTES + 1024 * 1024
/**
 * The limit on unsent bytes for one process. At this limit, the process is assumed to have stopped reading, and is
 * disconnected. The process gets the current state when it reconnects.
 */
const MAX_UNSENT_BYTES = 2 * MAX_FRAME_BYTES

function encodeFrame(message: object): Buffer {
  const parts: Uint8Array[] = []
  let size = 0
  const text = JSON.stringify(message, function (this: Readonly<Record<string, unknown>>, key, value: unknown) {
    const original = this[key]
    if (typeof original === 'bigint') return { $integer: String(original) }
    if (!isUint8Array(original)) return value
    parts.push(original)
    size += original.length
    return { $from: size - original.length, $to: size }
  })
  const textBytes = Buffer.byteLength(text)
  const frame = Buffer.alloc(FRAME_HEADER_BYTES + textBytes + size)
  frame.writeUInt32BE(textBytes, 0)
  frame.writeUInt32BE(size, 4)
  let at = FRAME_HEADER_BYTES + frame.write(text, FRAME_HEADER_BYTES)
  for (const part of parts) {
    frame.set(part, at)
    at += part.length
  }
  return frame
}

function decodeFrame(frame: Buffer): unknown {
  const bytesAt = FRAME_HEADER_BYTES + frame.readUInt32BE(0)
  return JSON.parse(frame.toString('utf8', FRAME_HEADER_BYTES, bytesAt), (_key, value: unknown) => {
    if (typeof value !== 'object' || value === null) return value
    if ('$integer' in value) return BigInt(String(value.$integer))
    if (!('$from' in value && '$to' in value)) return value
    return new Uint8Array(frame.subarray(bytesAt + Number(value.$from), bytesAt + Number(value.$to)))
  })
}

/**
 * Returns a function that takes the chunks of a stream, and passes on each complete frame. Chunks and frames are wiped
 * after use.
 */
function createFrameReader(onFrame: (frame: Buffer) => void): (chunk: Buffer) => void {
  let frame = Buffer.alloc(FRAME_HEADER_BYTES)
  let filled = 0
  return (chunk) => {
    for (let at = 0; at < chunk.length;) {
      const copied = chunk.copy(frame, filled, at)
      at += copied
      filled += copied
      if (filled < frame.length) continue
      if (frame.length === FRAME_HEADER_BYTES) {
        const size = frame.readUInt32BE(0) + frame.readUInt32BE(4)
        if (size === 0 || size > MAX_FRAME_BYTES) throw new RangeError('the frame is empty or too large')
        const head = frame
        frame = Buffer.alloc(FRAME_HEADER_BYTES + size)
        head.copy(frame)
        continue
      }
      onFrame(frame)
      frame.fill(0)
      frame = Buffer.alloc(FRAME_HEADER_BYTES)
      filled = 0
    }
    chunk.fill(0)
  }
}

/**
 * Exchanges messages with another process of the same node. A message that cannot be read or applied closes the socket.
 *
 * @returns the function that sends a message. It copies the message's bytes.
 */
export function openChannel<Messages extends { readonly sent: object; readonly received: object }>(
  socket: Socket,
  onMessage: (message: Messages['received']) => void,
): (message: Messages['sent']) => void {
  const read = createFrameReader((frame) => {
    if (!socket.destroyed) onMessage(decodeFrame(frame) as Messages['received'])
  })
  // The error is ignored, because the socket emits `close` after each error.
  socket.on('error', () => undefined)
  socket.on('data', (chunk: Buffer) => {
    try {
      read(chunk)
    } catch {
      socket.destroy()
    }
  })
  return (message) => {
    if (socket.writableLength > MAX_UNSENT_BYTES) socket.destroy()
    if (!socket.writable) return
    const frame = encodeFrame(message)
    socket.write(frame, () => frame.fill(0))
  }
}
