import type { RollbackPlace } from '@leastwise/raftlog/errors.ts'
import { TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'

/** A position in a log's chain of frames. Everything up to this position is durable. */
export interface ChainPlace extends RollbackPlace {
  /** The authentication tag of the last frame. If the segment has no frame, the tag of its header. */
  readonly tag: Uint8Array
}

/** Callbacks that observe the chain of frames while a log is verified. `seen` gets each tag with its segment. */
export interface ChainWatch {
  /** The segment to which the anchor points. */
  readonly sequence: bigint | undefined
  readonly seen: (sequence: bigint, tag: Uint8Array) => void
  /** Gets the end of the chain before the scan changes the directory. It throws to refuse the log. */
  readonly ends: (at: ChainPlace) => void
}

/** The start position of every log, before its first segment. */
export const GENESIS: ChainPlace = { sequence: 0n, offset: 0, index: 0n, term: 0n, tag: new Uint8Array(TAG_BYTES) }
