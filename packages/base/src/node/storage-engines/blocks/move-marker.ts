// Table (marker of a move):
// - target | `leastwise-NAME 4 reserved ID` and LF, as the whole file or as record 0. `ID` is random
// - source | `leastwise-NAME 4 moved ID.PROOF` and LF, before the file's content or as the last record
// - `PROOF` | random for each source. In a store, `ID.PROOF` becomes the `id` of the state that has arrived
// - version | With `4`, release 0.10 reports a later version, and advises no restore

const MARKER = /^leastwise-[a-z]+ 4 (moved|reserved) ([0-9a-f.-]{36,73})\n/
const MAX_MARKER_BYTES = 128

export interface MoveMarker {
  readonly kind: 'moved' | 'reserved'
  readonly id: string
}

export const MARKER_PROBLEMS = {
  moved: 'has moved; open the target of moveBlocks, or see its option targetIsLost',
  reserved: 'has not arrived yet; wait for moveBlocks, or repeat it',
} as const

export const encodeMarker = (name: string, { kind, id }: MoveMarker): Buffer =>
  Buffer.from(`leastwise-${name} 4 ${kind} ${id}\n`)

export function markerIn(bytes: Uint8Array): MoveMarker | null {
  const found = MARKER.exec(Buffer.from(bytes.subarray(0, MAX_MARKER_BYTES)).toString('latin1'))
  return found && ({ kind: found[1], id: found[2] } as MoveMarker)
}
