// The plain bodies of a backup's parts. The table "backup parts" in `backup-part.ts` has their layout.

import { byteCursor, concatBytes, shortText, u8, u16, u32, u64 } from '@leastwise/base'
import type { Entry } from '../entry.ts'
import { decodeHardState, encodeHardState, type HardState } from '../format/hard-state.ts'
import { malformed } from './backup-header.ts'
import { PART_ENTRY_BYTES, type PartHead } from './backup-part.ts'

/** The content of a backup's first part: the log's hard state and key ring. */
export interface BackupAbout {
  readonly state: HardState | null
  /** The log's key ring in its stored, wrapped form. Null if the ring was not locked, or was not given. */
  readonly ring: Uint8Array<ArrayBuffer> | null
}

/** A null field has the length 0. */
export function encodeAbout({ state, ring }: BackupAbout): Uint8Array<ArrayBuffer> {
  const stateBytes = state === null ? new Uint8Array(0) : encodeHardState(state)
  const ringBytes = ring ?? new Uint8Array(0)
  return concatBytes([u8(stateBytes.length), stateBytes, u16(ringBytes.length), ringBytes])
}

export function decodeAbout(body: Uint8Array): BackupAbout {
  const invalid = (): Error => malformed('has no valid metadata')
  const cursor = byteCursor(body, invalid)
  const stateBytes = cursor.bytes(cursor.u8())
  const ring = cursor.bytes(cursor.u16())
  const state = stateBytes.length === 0 ? null : decodeHardState(stateBytes)
  if (cursor.remaining() !== 0 || (state === null && stateBytes.length > 0)) throw invalid()
  return { state, ring: ring.length === 0 ? null : ring }
}

/** An additional file that the application stores in a backup, such as the node's locked key file. */
export interface BackupCompanion {
  /**
   * The name of the file: 1 to 64 visible ASCII characters. It is a label and not a path: the code that restores the
   * file chooses its location.
   */
  readonly name: string
  /**
   * The content of the file, at most 1 MiB. It is encrypted with the rest of the backup. Still, secrets in it should
   * already be encrypted by the application.
   */
  readonly bytes: Uint8Array
}

export const MAX_COMPANIONS = 16
export const MAX_COMPANION_BYTES: number = 1024 * 1024
export const isCompanionName = (name: string): boolean => /^[\x21-\x7e]{1,64}$/.test(name)

export const encodeCompanion = ({ name, bytes }: BackupCompanion): Uint8Array<ArrayBuffer> =>
  concatBytes([shortText(name), bytes])

export function decodeCompanion(body: Uint8Array): BackupCompanion {
  const invalid = (): Error => malformed('has a malformed companion file')
  const cursor = byteCursor(body, invalid)
  const name = cursor.text()
  if (!isCompanionName(name) || cursor.remaining() > MAX_COMPANION_BYTES) throw invalid()
  return { name, bytes: cursor.bytes(cursor.remaining()) }
}

export const encodeEntries = (entries: readonly Entry[]): Uint8Array<ArrayBuffer> =>
  concatBytes(entries.flatMap(({ term, data }) => [u64(term), u32(data.length), data]))

export function decodeEntries(head: PartHead, body: Uint8Array<ArrayBuffer>): readonly Entry[] {
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength)
  const entries: Entry[] = []
  let at = 0
  for (let nth = 0; nth < head.count; nth += 1) {
    if (body.length - at < PART_ENTRY_BYTES) throw malformed('holds fewer entries than it says')
    const from = at + PART_ENTRY_BYTES
    const until = from + view.getUint32(at + 8)
    if (until > body.length) throw malformed('holds an entry longer than its part')
    entries.push({ index: head.index + BigInt(nth), term: view.getBigUint64(at), data: body.subarray(from, until) })
    at = until
  }
  if (at !== body.length) throw malformed('has a part with trailing data after its last entry')
  return entries
}
