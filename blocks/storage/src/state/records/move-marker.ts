// `moveBlocks` leaves a marker in the source and in the target of a move, so that no block opens a state that has moved
// away or has not arrived yet. This file has the form of those markers.

// The table defines the line of each marker. `NAME` is the name of the block.

// Specification: marker of a move
// - target: `leastwise-NAME 4 reserved ID` and LF, as the whole file or as the only record. `ID` is a random UUID
// - source: `leastwise-NAME 4 moved ID.PROOF` and LF, before the file's unchanged content or as the last record
// - `PROOF`: a random UUID for each source. In a store, `ID.PROOF` becomes the `id` of the state that has arrived
// - version: `4`, which no state has. So a release without moves reports a later version, and advises no restore

const MARKER = /^leastwise-(ca|secrets|tokens) 4 (?:reserved ([0-9a-f-]{36})\n$|moved ([0-9a-f-]{36}\.[0-9a-f-]{36})\n)/
const MAX_MARKER_BYTES = 128

/** A line that closes one side of a move. It is not authenticated. */
export interface MoveMarker {
  readonly kind: 'moved' | 'reserved'
  readonly id: string
}

/** For each marker, the end of the error message that a block gives if it finds this marker when it opens. */
export const MARKER_PROBLEMS = {
  moved: 'has moved; open the target of moveBlocks, or see its option targetIsLost',
  reserved: 'has not arrived yet; wait for moveBlocks, or repeat it',
} as const

export const encodeMarker = (name: string, { kind, id }: MoveMarker): Buffer =>
  Buffer.from(`leastwise-${name} 4 ${kind} ${id}\n`)

/** Returns the marker of a file or a record. Nothing may follow `reserved`, because a move replaces that file. */
export function markerIn(name: string, bytes: Uint8Array): MoveMarker | null {
  const head = Buffer.from(bytes.subarray(0, MAX_MARKER_BYTES)).toString('latin1')
  const [, markedName, reservedId, movedId = ''] = MARKER.exec(head) ?? []
  if (markedName !== name) return null
  return reservedId === undefined ? { kind: 'moved', id: movedId } : { kind: 'reserved', id: reservedId }
}
