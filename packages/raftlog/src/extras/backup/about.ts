import { concatBytes, readFields, shortText, u8, u16 } from '@leastwise/base'
import { decodeHardState, encodeHardState, type HardState } from '../../format/hard-state.ts'

/** The content of a backup's first part: the log's hard state and key ring. */
export interface BackupAbout {
  readonly state: HardState | null
  /** The log's key ring in its stored, wrapped form. Null if the ring was not locked, or was not given. */
  readonly ring: Uint8Array<ArrayBuffer> | null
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

/** The maximum number of additional files ({@link BackupCompanion}) in one backup. */
export const MAX_COMPANIONS = 16
/** The maximum size of an additional file ({@link BackupCompanion}) in a backup, in bytes. */
export const MAX_COMPANION_BYTES: number = 1024 * 1024

const NAME = /^[\x21-\x7e]{1,64}$/

/** Whether a string is a valid {@link BackupCompanion.name}. */
export const isCompanionName = (name: string): boolean => NAME.test(name)

/** Encodes the body of a backup's first part. A null field is written with the length 0. */
export function encodeAbout({ state, ring }: BackupAbout): Uint8Array<ArrayBuffer> {
  const stateBytes = state === null ? new Uint8Array(0) : encodeHardState(state)
  const ringBytes = ring ?? new Uint8Array(0)
  return concatBytes([u8(stateBytes.length), stateBytes, u16(ringBytes.length), ringBytes])
}

/** Decodes a result of {@link encodeAbout}. Returns null for other bytes. */
export function decodeAbout(bytes: Uint8Array): BackupAbout | null {
  return readFields(bytes, (cursor) => {
    const stateBytes = cursor.bytes(cursor.u8())
    const ring = cursor.bytes(cursor.u16())
    const state = stateBytes.length === 0 ? null : decodeHardState(stateBytes)
    if (cursor.remaining() !== 0 || (state === null && stateBytes.length > 0)) return null
    return { state, ring: ring.length === 0 ? null : ring }
  })
}

/** Encodes an additional file as the body of a backup part. */
export const encodeCompanion = ({ name, bytes }: BackupCompanion): Uint8Array<ArrayBuffer> =>
  concatBytes([shortText(name), bytes])

/** Decodes a result of {@link encodeCompanion}. Returns null for other bytes. */
export function decodeCompanion(body: Uint8Array): BackupCompanion | null {
  const length = body[0] ?? 0
  const name = Array.from(body.subarray(1, 1 + length), (byte) => String.fromCharCode(byte)).join('')
  if (body.length < 1 + length || !isCompanionName(name)) return null
  const bytes = new Uint8Array(body.subarray(1 + length))
  return bytes.length > MAX_COMPANION_BYTES ? null : { name, bytes }
}
