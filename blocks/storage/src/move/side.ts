// `moveBlocks` copies the state of a block between two sides. Each is a directory or a store, and both have this
// interface. A marker on each side records how far the move has come: `reserved` in a target that waits for its state,
// and `moved` in a source that no server may open any more.

import type { MoveMarker } from '../state/records/move-marker.ts'

/** The decrypted state of a block. */
export interface Content {
  /** The events of the last snapshot, and of each record after it. */
  readonly records: readonly (readonly unknown[])[]
  /** The authenticated id of a state in a store. A file has none. */
  readonly id: string | null
  /** The unlock key that no opening may bring back to the target. Only a store has one. See `change-unlock-key.ts`. */
  readonly retiredKey?: string | undefined
}

/**
 * The source or the target of one block in a move. If another process has written to a store first, a write does not
 * throw. `status` then shows what the other process has written.
 */
export interface Side {
  /** The size limit for the JSON of a snapshot. A move holds the whole snapshot in memory. */
  readonly maxSnapshotBytes: number
  /** What the storage had at the last read or write: a marker, nothing (`empty`), or a state that opens (`live`). */
  readonly status: () => MoveMarker | { readonly kind: 'empty' | 'live' }
  /** Updates `status`, if other processes can write the storage. */
  readonly refresh?: () => Promise<void>
  /** Decrypts the stored state. That also works in a source with the marker `moved`, which keeps its state. */
  readonly read: () => Promise<Content>
  /** Stores a marker. */
  readonly mark: (marker: MoveMarker) => Promise<void>
  /** Puts a state in the place of the marker, in one atomic step. */
  readonly fill: (content: Content, id: string) => Promise<void>
  /**
   * Only in a store. A write that an earlier call has sent may still arrive, and change `status`. A store accepts
   * only one record for each index. So this appends a record that changes nothing, and the late write is refused.
   *
   * If the side is `live`, call `read` first, because the new record is chained to the last one that was read.
   */
  readonly fence?: () => Promise<void>
  /**
   * Only in a store. Each poll of a server fetches the last record again, so that record should be small. If the last
   * record is a snapshot, as after `fill`, this appends an empty one.
   *
   * Call `read` first, because the new record is chained to the last one that was read.
   */
  readonly finish?: () => Promise<void>
}
