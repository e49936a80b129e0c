// `moveBlocks` copies the state of a block between two sides. Each is a directory or a store, and both have this
// interface. A marker on each side records how far the move has come.

import type { MoveMarker } from '../block-state/move-marker.ts'

/** The decrypted state of a block. */
export interface Content {
  /** The events of the last snapshot, and of each record after it. */
  readonly records: readonly (readonly unknown[])[]
  /** The authenticated id of a state in a store. A file has none. */
  readonly id: string | null
}

/** The source or the target of one block in a move. A write that loses a race only updates `status`. */
export interface Side {
  /** The size limit for the JSON of a snapshot. Release 0.12 could not read a larger one. */
  readonly maxSnapshotBytes: number
  /** What the storage had at the last read or write: a marker, nothing (`empty`), or a state that opens (`live`). */
  readonly status: () => MoveMarker | { readonly kind: 'empty' | 'live' }
  /** Updates `status`, if other processes can write the storage. */
  readonly refresh?: () => Promise<void>
  /** Decrypts what the storage really has, also beside the marker `moved`. */
  readonly read: () => Promise<Content>
  readonly mark: (marker: MoveMarker) => Promise<void>
  /** Puts a state in the place of the marker, in one atomic step. */
  readonly fill: (events: readonly unknown[], id: string) => Promise<void>
  /**
   * Only in a store: writes a record that changes nothing. It takes the next index, so that a delayed write cannot
   * change `status`. In a live state, it must follow `read`.
   */
  readonly fence?: () => Promise<void>
  /**
   * Only in a store: adds a small record after the snapshot of a `fill`, also of an earlier call. It must follow
   * `read`.
   */
  readonly finish?: () => Promise<void>
}
