import { byteCursor, checkStringOrNumber, concatBytes, shortText, u8, u16, u32, u64 } from '@leastwise/base'
import { RaftLogError, type RaftLogErrorCode, unsupportedVersion } from '../errors.ts'
import type { Aead, CipherSuite } from '../ports.ts'
import { type FileKeyContext, KEY_ID_BYTES, SALT_BYTES } from './data-key.ts'

// Specification: rules of a file header
// - ids: Both ids have 1 to 64 visible ASCII characters.
// - generation: It tells the frames of a file from those of the older file below. It is 0 in a fresh file, and the
//   first 3 bytes of the salt in a reused one. A reader refuses the header of a reused file if the file is a snapshot,
//   if its generation is 0 or that of the older file, or if the older one has more than 24 bits. If a writer draws such
//   a salt, it begins a fresh file instead.
// - kind 1: The segment begins at the next index, or at an earlier one. Then it replaces the entries from that index
//   on. So an entry is valid if no later segment begins at or before its index. The first index of the log is the
//   lowest with which any segment begins.
// - kind 3: The segment begins just after the index of a snapshot that came from elsewhere. Segments before it do not
//   count.

const NEWEST_VERSION = 4
export const TAG_BYTES = 16
export const MAX_ID_LENGTH = 64
/** The fixed fields, the generation of the older file, both ids, the tag and the checksum. */
export const MAX_HEADER_BYTES: number = 96 + 4 + 2 * (1 + MAX_ID_LENGTH) + TAG_BYTES + 4

/** A `restart` is the first segment after a snapshot that was installed from another node. */
export const FILE_KIND = { segment: 1, snapshot: 2, restart: 3 } as const

/** The unencrypted start of each segment and snapshot. The table "file header" below explains the fields. */
export interface FileHeader {
  readonly kind: (typeof FILE_KIND)[keyof typeof FILE_KIND]
  readonly sequence: bigint
  readonly index: bigint
  readonly term: bigint
  readonly keyId: Uint8Array<ArrayBuffer>
  readonly salt: Uint8Array<ArrayBuffer>
  /** The tag that chains this file to the log. */
  readonly previous: Uint8Array<ArrayBuffer>
  /** True in versions 1 and 2, where a frame's nonce is a counter. These versions are read but not written. */
  readonly isCounted?: true
  /** The generation of the older file that this one overwrites. If it is null, only zeros can follow the frames. */
  readonly over: number | null
  readonly clusterId: string
  readonly logId: string
}

export interface DecodedHeader extends FileHeader {
  readonly tag: Uint8Array<ArrayBuffer>
  readonly lengthBytes: number
}

const MAGIC = 0x4c574c47 // "LWLG"
const ID = /^[\x21-\x7e]{1,64}$/
// The nonce of the header is all zeros. Counted frame nonces start at 1, so no frame repeats this nonce.
const HEADER_NONCE = new Uint8Array(12)
const NOTHING = new Uint8Array(0)

/** Whether a text can be the id of a cluster, a log or a node. */
export function isLogId(text: string): boolean {
  checkStringOrNumber('the id of a cluster, log or node', text)
  return ID.test(text)
}

/** Each frame carries the generation of its file, so that the frames of a reused file differ from its old content. */
export const generationOf = ({ over, salt: [a = 0, b = 0, c = 0] }: Pick<FileHeader, 'over' | 'salt'>): number =>
  over === null ? 0 : (a << 16) | (b << 8) | c

// Specification: versions of files
//   version | file | written by | nonces of frames | samples in `test/vectors/raftlog`
// - 1 | fresh | release 0.1 | counted | `0.1/`
// - 2 | reused | release 0.1 | counted | `0.1/`
// - 3 | fresh | this release | in the frame | `directory.json`, `follower.json`, `ahead.json`
// - 4 | reused | this release | in the frame | `over.json`
export const versionOf = ({ over, isCounted }: Pick<FileHeader, 'over' | 'isCounted'>): 1 | 2 | 3 | 4 => {
  if (isCounted === true) return over === null ? 1 : 2
  return over === null ? 3 : 4
}

/** The hash of the whole header gives different headers different keys, even if a machine repeats a random salt. */
export const fileKeyContext = (header: FileHeader, suite: CipherSuite): FileKeyContext =>
  header.isCounted === true ? header : { ...header, salt: suite.sha256(encodeUnsealed(header)) }

// Specification: file header
//   offset | bytes | field
// - 0 | 4 | `LWLG`
// - 4 | 1 | version
// - 5 | 1 | kind: 1 segment, 2 snapshot, 3 segment that follows an installed snapshot (a _restart_)
// - 6 | 2 | length of the whole header
// - 8 | 8 | sequence; in a snapshot that of its _base segment_, which was begun just before it
// - 16 | 8 | segment: index of its first entry; snapshot: last index that it covers
// - 24 | 8 | segment: term of the entry before its first, 0 if there is none; snapshot: term at its index
// - 32 | 16 | id of the DEK
// - 48 | 32 | salt
// - 80 | 16 | segment: last tag of the segment before (of its last frame, or of its header if it has none), zeros in
//   segment 1; snapshot: header tag of its base segment
// - 96 | 4 | versions 2 and 4 only: the _generation_ of the older file below
// - | 1 + n | length and bytes of the cluster id
// - | 1 + n | length and bytes of the log id
// - | 16 | tag: GCM of nothing, with everything before as associated data
// - | 4 | CRC-32 (IEEE 802.3) of everything before
/** Encodes the header without its tag and checksum. The tag authenticates these bytes. */
function encodeUnsealed(header: FileHeader): Uint8Array<ArrayBuffer> {
  const { over, kind, sequence, index, term, keyId, salt, previous } = header
  const numbers = [sequence, index, term].map(u64)
  const ids = [header.clusterId, header.logId].map(shortText)
  const rest = concatBytes([...numbers, keyId, salt, previous, ...(over === null ? [] : [u32(over)]), ...ids])
  return concatBytes([u32(MAGIC), u8(versionOf(header)), u8(kind), u16(8 + rest.length + TAG_BYTES + 4), rest])
}

/** `key` must be a new key for this file only. */
export function encodeHeader(
  header: FileHeader,
  key: Aead,
  suite: CipherSuite,
): { readonly bytes: Uint8Array<ArrayBuffer>; readonly tag: Uint8Array<ArrayBuffer> } {
  const unsealed = encodeUnsealed(header)
  const tag = new Uint8Array(key.seal(HEADER_NONCE, unsealed, NOTHING).tag)
  const sealed = concatBytes([unsealed, tag])
  return { bytes: concatBytes([sealed, u32(suite.crc32(sealed))]), tag }
}

/** Whether a file with this salt may overwrite a file of the generation `over`. */
export function hasNewGeneration({ salt }: Pick<FileHeader, 'salt'>, over: number): boolean {
  const generation = generationOf({ over, salt })
  return over <= 0xffffff && generation !== over && generation !== 0
}

/** Ignores the bytes after the header. It does not authenticate the header: {@link verifyHeader} does. */
export function decodeHeader(bytes: Uint8Array, file: string, suite: CipherSuite): DecodedHeader {
  const malformed = (what: string): RaftLogError => damaged('RECORD_MALFORMED', what, file)
  const cursor = byteCursor(bytes, () => damaged('RECORD_TRUNCATED', 'ends too early', file))
  if (cursor.u32() !== MAGIC) throw malformed('does not begin with its magic bytes')
  const version = cursor.u8()
  if (version < 1 || version > NEWEST_VERSION)
    throw unsupportedVersion('the file', version, { place: { file, offset: 0 } })
  const kind = cursor.u8()
  if (kind !== FILE_KIND.segment && kind !== FILE_KIND.snapshot && kind !== FILE_KIND.restart)
    throw malformed('is of no known kind')
  const lengthBytes = cursor.u16()
  const fields = { sequence: cursor.u64(), index: cursor.u64(), term: cursor.u64() }
  const keyId = cursor.bytes(KEY_ID_BYTES)
  const salt = cursor.bytes(SALT_BYTES)
  const previous = cursor.bytes(TAG_BYTES)
  const over = version % 2 === 1 ? null : cursor.u32()
  const readId = (): string => {
    const text = cursor.text()
    if (!ID.test(text)) throw malformed('has an id with invalid characters')
    return text
  }
  const ids = { clusterId: readId(), logId: readId() }
  const tag = cursor.bytes(TAG_BYTES)
  const covered = cursor.offset()
  if (cursor.u32() !== suite.crc32(bytes.subarray(0, covered))) throw malformed('does not match its checksum')
  if (cursor.offset() !== lengthBytes) throw malformed('states a wrong length')
  const counted = version <= 2 ? { isCounted: true as const } : {}
  const header: DecodedHeader = { kind, ...fields, keyId, salt, previous, ...counted, over, ...ids, tag, lengthBytes }
  if (over !== null && (kind === FILE_KIND.snapshot || !hasNewGeneration(header, over)))
    throw malformed('may not be written over another')
  return header
}

export function verifyHeader(header: DecodedHeader, file: string, key: Aead): DecodedHeader {
  if (key.open(HEADER_NONCE, encodeUnsealed(header), NOTHING, header.tag) === null)
    throw damaged('RECORD_NOT_AUTHENTIC', 'is not authentic', file)
  return header
}

const damaged = (code: RaftLogErrorCode, what: string, file: string): RaftLogError =>
  new RaftLogError(code, `the file header ${what}; restore the file from a backup`, { place: { file, offset: 0 } })
