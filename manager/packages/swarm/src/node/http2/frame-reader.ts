import {
  CLIENT_PREFACE,
  ERROR_CODE,
  FRAME_HEADER_BYTES,
  type Http2ErrorCode,
  MAX_FRAME_BYTES,
  MAX_UINT31,
} from './frames.ts'

/** Receives one frame. `content` is a view of the received data, so copy what must be kept. */
export type OnFrame = (type: number, flags: number, id: number, content: Buffer) => void

/** Splits a client's data into frames, regardless of how the data is divided into chunks. */
export class FrameReader {
  readonly #onFrame: OnFrame
  #hasPreface = false
  /**
   * The buffer for an incomplete frame. `#size` is the number of bytes that have arrived of that frame, or of the
   * client preface.
   */
  #partial: Buffer | null = null
  #size = 0

  constructor(onFrame: OnFrame) {
    this.#onFrame = onFrame
  }

  /** Reads a chunk. Returns the error code that stops the reading, or null. */
  read(chunk: Buffer): Http2ErrorCode | null {
    let at = 0
    if (!this.#hasPreface) {
      at = Math.min(CLIENT_PREFACE.length - this.#size, chunk.length)
      if (CLIENT_PREFACE.compare(chunk, 0, at, this.#size, this.#size + at) !== 0) return ERROR_CODE.protocol
      this.#size += at
      this.#hasPreface = this.#size === CLIENT_PREFACE.length
    }
    while (at < chunk.length) {
      const next = this.#partial === null ? this.#readFrame(chunk, at) : this.#collect(chunk, at, this.#partial)
      if (next === null) return ERROR_CODE.frameSize
      at = next
    }
    return null
  }

  /**
   * Delivers a complete frame, or starts to collect an incomplete one. Returns the offset of the next frame, or null if
   * the frame is too large.
   */
  #readFrame(chunk: Buffer, at: number): number | null {
    if (chunk.length - at >= FRAME_HEADER_BYTES) {
      const length = chunk.readUIntBE(at, 3)
      if (length > MAX_FRAME_BYTES) return null
      const end = at + FRAME_HEADER_BYTES + length
      if (end <= chunk.length) {
        this.#deliver(chunk.subarray(at, end))
        return end
      }
    }
    this.#size = 0
    return this.#collect(chunk, at, Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES))
  }

  #collect(chunk: Buffer, at: number, partial: Buffer): number | null {
    this.#partial = partial
    const copied = chunk.copy(partial, this.#size, at)
    this.#size += copied
    if (this.#size < partial.length) return at + copied
    const length = partial.readUIntBE(0, 3)
    if (length > MAX_FRAME_BYTES) return null
    if (this.#size < FRAME_HEADER_BYTES + length) {
      this.#partial = Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES + length)
      partial.copy(this.#partial)
    } else {
      this.#partial = null
      this.#deliver(partial)
    }
    return at + copied
  }

  #deliver(frame: Buffer): void {
    const id = frame.readUInt32BE(5) & MAX_UINT31
    this.#onFrame(frame.readUInt8(3), frame.readUInt8(4), id, frame.subarray(FRAME_HEADER_BYTES))
  }
}
