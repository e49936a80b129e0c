import { byteCursor, concatBytes, shortText, u8, u32, u64 } from '@leastwise/base'
import { MAX_INDEX, type Position } from '../entry.ts'
import { RaftLogError, unsupportedVersion } from '../errors.ts'
import { isLogId } from '../format/file-header.ts'
import { isWrapperId } from '../keys/keyring.ts'
import type { CipherSuite } from '../ports.ts'

/** The unencrypted header of a backup. It can be read without the backup's key, but only that key authenticates it. */
export interface BackupHeader {
  readonly version: number
  /** A random id that distinguishes this backup from all others. */
  readonly backupId: Uint8Array
  /** When the backup was started, in epoch milliseconds. */
  readonly madeAt: number
  readonly clusterId: string
  /** The id of the log that was backed up. */
  readonly logId: string
  /** The index and term of the last entry. Both are 0 for an empty log. */
  readonly last: Position
  /** The index and term of the snapshot in the backup, or null if the backup begins with entry 1. */
  readonly snapshot: Position | null
  /** The id of the key wrapper that encrypted `wrappedKey`, the key of the backup. */
  readonly wrapperId: string
  readonly wrappedKey: Uint8Array
}

export const BACKUP_VERSION = 1
export const BACKUP_ID_BYTES = 16
/** The magic number, the version and the length of the header. */
export const HEADER_START_BYTES = 9
/** It is enough for dozens of post-quantum age recipients. */
const MAX_WRAPPED_KEY_BYTES = 64 * 1024

const MARK = 0x4c57424b // "LWBK"
const FIXED_BYTES = HEADER_START_BYTES + BACKUP_ID_BYTES + 5 * 8 + 3 + 4 + 4
const MAX_HEADER_BYTES = FIXED_BYTES + 64 + 64 + 128 + MAX_WRAPPED_KEY_BYTES
const NOWHERE: Position = { index: 0n, term: 0n }

export const malformed = (what: string): RaftLogError =>
  new RaftLogError('BACKUP_MALFORMED', `the backup ${what}; use another backup`)

const isProper = ({ last, snapshot, madeAt, ...header }: BackupHeader): boolean => {
  const { index, term } = snapshot ?? NOWHERE
  return (
    isLogId(header.clusterId) &&
    isLogId(header.logId) &&
    isWrapperId(header.wrapperId) &&
    Number.isSafeInteger(madeAt) &&
    madeAt >= 0 &&
    [last.index, last.term].every((value) => value >= 0n && value <= MAX_INDEX) &&
    (snapshot === null || (index >= 1n && term >= 1n)) &&
    index <= last.index &&
    term <= last.term &&
    (last.index === 0n) === (last.term === 0n) &&
    header.backupId.length === BACKUP_ID_BYTES &&
    header.wrappedKey.length >= 1 &&
    header.wrappedKey.length <= MAX_WRAPPED_KEY_BYTES
  )
}

// Specification: backup header
// - header: `LWBK` ‖ version(1) ‖ length of the header(4) ‖ backup id(16) ‖ made at, epoch ms(8) ‖ last index(8) ‖ last
//   term(8) ‖ snapshot index(8) ‖ snapshot term(8) ‖ length(1) cluster id ‖ length(1) log id ‖ length(1) wrapper id ‖
//   length(4) wrapped key ‖ CRC-32 of all before(4)
export function encodeBackupHeader(header: BackupHeader, suite: CipherSuite): Uint8Array<ArrayBuffer> {
  if (header.version !== BACKUP_VERSION || !isProper(header))
    throw new RangeError('a field of the header is out of range')
  const { last, snapshot, wrappedKey } = header
  const places = [last.index, last.term, snapshot?.index ?? 0n, snapshot?.term ?? 0n]
  const numbers = [BigInt(header.madeAt), ...places].map(u64)
  const ids = [header.clusterId, header.logId, header.wrapperId].map(shortText)
  const rest = concatBytes([header.backupId, ...numbers, ...ids, u32(wrappedKey.length), wrappedKey])
  const checked = concatBytes([u32(MARK), u8(BACKUP_VERSION), u32(HEADER_START_BYTES + rest.length + 4), rest])
  return concatBytes([checked, u32(suite.crc32(checked))])
}

/** Returns the length of a header, given its first {@link HEADER_START_BYTES} bytes. */
export function headerLength(start: Uint8Array): number {
  const cursor = byteCursor(
    start,
    () => new RaftLogError('BACKUP_TRUNCATED', 'the backup ends in its header; use another backup'),
  )
  if (cursor.u32() !== MARK) throw malformed('header does not begin with its magic bytes')
  const version = cursor.u8()
  if (version !== BACKUP_VERSION) throw unsupportedVersion('the backup', version)
  const length = cursor.u32()
  if (length < FIXED_BYTES || length > MAX_HEADER_BYTES) throw malformed('header states an impossible length')
  return length
}

export function decodeBackupHeader(bytes: Uint8Array, suite: CipherSuite): BackupHeader {
  const length = headerLength(bytes)
  const cursor = byteCursor(bytes, () => malformed('header ends too early'))
  cursor.bytes(HEADER_START_BYTES)
  const backupId = cursor.bytes(BACKUP_ID_BYTES)
  const madeAt = Number(cursor.u64())
  const last = { index: cursor.u64(), term: cursor.u64() }
  const from = { index: cursor.u64(), term: cursor.u64() }
  const ids = { clusterId: cursor.text(), logId: cursor.text(), wrapperId: cursor.text() }
  const wrappedKey = cursor.bytes(cursor.u32())
  const covered = cursor.offset()
  if (cursor.u32() !== suite.crc32(bytes.subarray(0, covered))) throw malformed('header does not match its checksum')
  if (cursor.remaining() !== 0 || cursor.offset() !== length) throw malformed('header states a wrong length')
  const snapshot = from.index === 0n && from.term === 0n ? null : from
  const header: BackupHeader = { version: BACKUP_VERSION, backupId, madeAt, last, snapshot, ...ids, wrappedKey }
  if (!isProper(header)) throw malformed('header has an invalid field')
  return header
}
