import { ERROR_CODE, FLAG, FRAME_TYPE, type Http2ErrorCode, removePadding } from './frames.ts'

/** The largest number of frames in a header block. Empty frames count, too. */
const MAX_FRAMES_PER_HEADER_BLOCK = 16

/** The header block of one call, or its trailers. */
export interface HeaderBlock {
  readonly id: number
  readonly endsStream: boolean
  readonly block: Buffer
}

interface PartialHeaderBlock {
  readonly id: number
  readonly endsStream: boolean
  readonly parts: Buffer[]
  size: number
}

/** Assembles header blocks that arrive in several frames. */
export class HeaderBlockAssembler {
  readonly #maxBytes: number
  #partial: PartialHeaderBlock | null = null

  /** @param maxBytes - The largest size of an encoded block. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Whether this frame is allowed now. No other frame may come between the parts of a block. */
  expects(type: number, id: number): boolean {
    return this.#partial === null
      ? type !== FRAME_TYPE.continuation
      : type === FRAME_TYPE.continuation && id === this.#partial.id
  }

  /**
   * Handles a HEADERS frame. Returns the block, null if parts are missing, or the error code that ends the connection.
   */
  begin(flags: number, id: number, content: Buffer): HeaderBlock | Http2ErrorCode | null {
    const whole = removePadding(flags, content)
    if (whole === null || id % 2 === 0) return ERROR_CODE.protocol
    const hasPriority = (flags & FLAG.priority) !== 0
    if (hasPriority && whole.length < 5) return ERROR_CODE.frameSize
    const block = hasPriority ? whole.subarray(5) : whole
    const endsStream = (flags & FLAG.endStream) !== 0
    if ((flags & FLAG.endHeaders) !== 0) return { id, endsStream, block }
    this.#partial = { id, endsStream, parts: [Buffer.from(block)], size: block.length }
    return null
  }

  /** Handles a CONTINUATION frame, with the same results as {@link begin}. */
  append(flags: number, content: Buffer): HeaderBlock | Http2ErrorCode | null {
    const partial = this.#partial
    if (partial === null) return ERROR_CODE.protocol
    partial.size += content.length
    if (partial.size > this.#maxBytes || partial.parts.push(Buffer.from(content)) > MAX_FRAMES_PER_HEADER_BLOCK)
      return ERROR_CODE.calm
    if ((flags & FLAG.endHeaders) === 0) return null
    this.#partial = null
    return { id: partial.id, endsStream: partial.endsStream, block: Buffer.concat(partial.parts) }
  }
}
