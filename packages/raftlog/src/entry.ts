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

/**
 * The maximum size in bytes of one entry, and of all entries of one append together. An append is written as one frame,
 * which must fit in memory.
 */
// Limit: what one command writes on disk, or in a journal's `store`. Beyond it: `ENTRY_TOO_LARGE`.
export const MAX_ENTRY_BYTES: number = 16 * 1024 * 1024

/**
 * The maximum number of entries in one append, and in one frame (one write to disk). It limits how long a write can
 * delay other appends.
 */
// Limit: entries of one append. Beyond it: `RangeError`.
export const MAX_FRAME_ENTRIES = 1024

/**
 * The size in bytes up to which concurrent appends are combined into one write. Larger writes would add latency, and no
 * throughput.
 */
export const GROUP_COMMIT_BYTES: number = 1024 * 1024

/** The maximum size of a snapshot, in bytes. A snapshot is held in memory as one array. */
// Limit: snapshot, which is in memory. Beyond it: `RangeError`.
export const MAX_SNAPSHOT_BYTES: number = 1024 * 1024 * 1024

/** The largest index, and the largest term, that the file format can store. */
export const MAX_INDEX: bigint = (1n << 63n) - 1n
