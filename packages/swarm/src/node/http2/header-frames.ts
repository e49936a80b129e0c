import { FLAG, FRAME, REASON, type Reason, unpadded } from './frames.ts'

/** The largest number of frames in a header block. Empty frames count, too. */
const MAX_PARTS = 16

/** The header block of one call, or its trailers. */
export interface HeaderList {
  readonly id: number
  readonly endsStream: boolean
  readonly block: Buffer
}

interface Begun {
  readonly id: number
  readonly endsStream: boolean
  readonly parts: Buffer[]
  size: number
}

/** Assembles header blocks that arrive in several frames. */
export class HeaderFrames {
  readonly #maxBytes: number
  #begun: Begun | null = null

  /** @param maxBytes - The largest size of an encoded block. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Whether this frame is allowed now. No other frame may come between the parts of a block. */
  expects(type: number, id: number): boolean {
    return this.#begun === null ? type !== FRAME.continuation : type === FRAME.continuation && id === this.#begun.id
  }

  /**
   * Handles a HEADERS frame. Returns the block, null if parts are missing, or the error code that ends the connection.
   */
  begin(flags: number, id: number, content: Buffer): HeaderList | Reason | null {
    const whole = unpadded(flags, content)
    if (whole === null || id % 2 === 0) return REASON.protocol
    const hasPriority = (flags & FLAG.priority) !== 0
    if (hasPriority && whole.length < 5) return REASON.frameSize
    const block = hasPriority ? whole.subarray(5) : whole
    const endsStream = (flags & FLAG.endStream) !== 0
    if ((flags & FLAG.endHeaders) !== 0) return { id, endsStream, block }
    this.#begun = { id, endsStream, parts: [Buffer.from(block)], size: block.length }
    return null
  }

  /** Handles a CONTINUATION frame, with the same results as {@link begin}. */
  goOn(flags: number, content: Buffer): HeaderList | Reason | null {
    const begun = this.#begun
    if (begun === null) return REASON.protocol
    begun.size += content.length
    if (begun.size > this.#maxBytes || begun.parts.push(Buffer.from(content)) > MAX_PARTS) return REASON.calm
    if ((flags & FLAG.endHeaders) === 0) return null
    this.#begun = null
    return { id: begun.id, endsStream: begun.endsStream, block: Buffer.concat(begun.parts) }
  }
}
