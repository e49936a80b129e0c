/** The index and term of a log entry. Indices start at 1 and have no gaps. Terms never decrease. */
export interface Position {
  readonly index: bigint
  readonly term: bigint
}

/**
 * One entry of the log. `data` shares its buffer with the other entries of the same write. Copy it if you keep the
 * entry, so that the rest of the buffer can be freed.
 */
export interface Entry extends Position {
  readonly data: Uint8Array<ArrayBuffer>
}

/** The serialized state of the application after all entries up to and including `index`. */
export interface Snapshot extends Position {
  readonly data: Uint8Array
}

/** It holds for all entries of one append together. An append is one frame, which must fit in memory. */
// Limit: what one command writes on disk, or in a journal's `store`. Beyond it: `ENTRY_TOO_LARGE`.
export const MAX_ENTRY_BYTES: number = 16 * 1024 * 1024

/** It also holds for one frame, and so limits how long a write can delay other appends. */
// Limit: entries of one append. Beyond it: `RangeError`.
export const MAX_FRAME_ENTRIES = 1024

/** Concurrent appends share one write up to this size. A larger write would add latency, and no throughput. */
export const GROUP_COMMIT_BYTES: number = 1024 * 1024

// Limit: snapshot, which is in memory. Beyond it: `RangeError`.
export const MAX_SNAPSHOT_BYTES: number = 1024 * 1024 * 1024

/** The largest index, and the largest term, that the file format can store. */
export const MAX_INDEX: bigint = (1n << 63n) - 1n
