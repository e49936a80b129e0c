import { byteCursor, checkStringOrNumber, concatBytes, shortText, u8, u16, u32, u64 } from '@leastwise/base'
import { RaftLogError, type RecordPlace } from '../errors.ts'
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

/**
 * The newest version of the log's file format. This release writes version 3 for a new file, and version 4 for a file
 * that overwrites an older one. It reads versions 1 to 4.
 */
export const FORMAT_VERSION = 4
/** The length of an authentication tag, in bytes. */
export const TAG_BYTES = 16
/** The maximum length of a cluster id or log id, in characters. */
export const MAX_ID_LENGTH = 64
/**
 * The maximum length of a file header, in bytes: the fixed fields, the generation of the overwritten file, both ids,
 * the tag and the checksum.
 */
export const MAX_HEADER_BYTES: number = 96 + 4 + 2 * (1 + MAX_ID_LENGTH) + TAG_BYTES + 4

/**
 * The codes for the kinds of log files. A `segment` holds entries, and a `snapshot` holds the application's state. A
 * `restart` is the first segment after a snapshot that was installed from another node.
 */
export const FILE_KIND: { readonly segment: 1; readonly snapshot: 2; readonly restart: 3 } = {
  segment: 1,
  snapshot: 2,
  restart: 3,
}

/** The kind of a log file: one of the values of {@link FILE_KIND}. */
export type FileKind = 1 | 2 | 3

/** The unencrypted header at the start of each segment file and snapshot file. */
export interface FileHeader {
  readonly kind: FileKind
  /** In a segment, its sequence number. In a snapshot, the number of the segment that was started just before it. */
  readonly sequence: bigint
  /**
   * In a segment, the index of its first entry. The segment replaces the entries of earlier segments from this index
   * on. In a snapshot, the last index that it covers.
   */
  readonly index: bigint
  /** In a segment, the term of the entry before its first one. In a snapshot, the term of the entry at `index`. */
  readonly term: bigint
  readonly keyId: Uint8Array<ArrayBuffer>
  readonly salt: Uint8Array<ArrayBuffer>
  /**
   * The authentication tag that chains this file to the log. In a segment, it is the last tag of the previous segment,
   * or zeros in the first segment. In a snapshot, it is the header tag of the segment `sequence`.
   */
  readonly previous: Uint8Array<ArrayBuffer>
  /** True in format versions 1 and 2, where a frame's nonce is a counter. These versions are read but not written. */
  readonly isCounted?: true
  /**
   * If this file overwrites an older one (format versions 2 and 4), the generation number of the older file. That
   * number identifies the old frames that may follow the new ones. Otherwise null, and only zeros can follow the
   * frames.
   */
  readonly over: number | null
  readonly clusterId: string
  readonly logId: string
}

/** A decoded file header, with its length and its authentication tag. {@link verifyHeader} checks the tag. */
export interface DecodedHeader extends FileHeader {
  readonly tag: Uint8Array<ArrayBuffer>
  readonly lengthBytes: number
}

const MAGIC = 0x4c574c47 // "LWLG"
const ID = /^[\x21-\x7e]{1,64}$/
// The nonce of the header is all zeros. Counted frame nonces start at 1, so no frame repeats this nonce.
const HEADER_NONCE = new Uint8Array(12)
const NOTHING = new Uint8Array(0)

/** Whether a string is a valid cluster id or log id: 1 to 64 visible ASCII characters. */
export function isLogId(text: string): boolean {
  checkStringOrNumber('the id of a cluster, log or node', text)
  return ID.test(text)
}

/**
 * Returns the generation number of a file. Each frame carries it, so that the frames of a reused file differ from its
 * old content. It is the first 24 bits of the salt in a reused file, and 0 in other files.
 */
export const generationOf = ({ over, salt: [a = 0, b = 0, c = 0] }: Pick<FileHeader, 'over' | 'salt'>): number =>
  over === null ? 0 : (a << 16) | (b << 8) | c

// Specification: versions of files
//   version | file | written by | nonces of frames | samples in `test/vectors/raftlog`
// - 1 | fresh | release 0.1 | counted | `0.1/`
// - 2 | reused | release 0.1 | counted | `0.1/`
// - 3 | fresh | this release | in the frame | `directory.json`, `follower.json`, `ahead.json`
// - 4 | reused | this release | in the frame | `over.json`
/** Returns the format version of a file with this header. */
export const versionOf = ({ over, isCounted }: Pick<FileHeader, 'over' | 'isCounted'>): 1 | 2 | 3 | 4 => {
  if (isCounted === true) return over === null ? 1 : 2
  return over === null ? 3 : 4
}

/**
 * Returns the inputs from which a file's key is derived. The salt is a hash of the whole header. So different headers
 * have different keys, even if a machine repeats a random salt. Versions 1 and 2 use only the header's salt, kind,
 * sequence number and ids.
 */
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

/** Encodes a file header, and adds its authentication tag and checksum. `key` must be a new key for this file only. */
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

/**
 * Whether a file with this salt can overwrite a file of the generation `over`. The new generation must differ from
 * `over` and from 0, and `over` must fit in 24 bits.
 */
export function hasNewGeneration({ salt }: Pick<FileHeader, 'salt'>, over: number): boolean {
  const generation = generationOf({ over, salt })
  return over <= 0xffffff && generation !== over && generation !== 0
}

/**
 * Decodes the header at the start of a log file, and ignores the bytes after it. It does not authenticate the header:
 * use {@link verifyHeader} for that.
 *
 * @throws {@link RaftLogError} `RECORD_TRUNCATED` if the header is incomplete, `RECORD_UNSUPPORTED_VERSION` for an
 *   unknown version, `RECORD_MALFORMED` if the bytes are not a header.
 */
export function decodeHeader(bytes: Uint8Array, file: string, suite: CipherSuite): DecodedHeader {
  const place: RecordPlace = { file, offset: 0 }
  const malformed = (what: string): RaftLogError =>
    new RaftLogError('RECORD_MALFORMED', `the file header ${what}; restore the file from a backup`, { place })
  const cursor = byteCursor(
    bytes,
    () =>
      new RaftLogError('RECORD_TRUNCATED', 'the file header ends too early; restore the file from a backup', { place }),
  )
  if (cursor.u32() !== MAGIC) throw malformed('does not begin with its magic bytes')
  const version = cursor.u8()
  if (version < 1 || version > FORMAT_VERSION) {
    throw new RaftLogError(
      'RECORD_UNSUPPORTED_VERSION',
      `the file has version ${version}; upgrade Leastwise to read it`,
      {
        place,
      },
    )
  }
  const kind = cursor.u8()
  if (kind !== FILE_KIND.segment && kind !== FILE_KIND.snapshot && kind !== FILE_KIND.restart)
    throw malformed('is of no known kind')
  const lengthBytes = cursor.u16()
  const fields = { sequence: cursor.u64(), index: cursor.u64(), term: cursor.u64() }
  const secrets = {
    keyId: cursor.bytes(KEY_ID_BYTES),
    salt: cursor.bytes(SALT_BYTES),
    previous: cursor.bytes(TAG_BYTES),
  }
  const over = version % 2 === 1 ? null : cursor.u32()
  const readId = (): string => {
    const text = Array.from(cursor.bytes(cursor.u8()), (byte) => String.fromCharCode(byte)).join('')
    if (!ID.test(text)) throw malformed('has an id with invalid characters')
    return text
  }
  const ids = { clusterId: readId(), logId: readId() }
  const tag = cursor.bytes(TAG_BYTES)
  const covered = cursor.offset()
  if (cursor.u32() !== suite.crc32(bytes.subarray(0, covered))) throw malformed('does not match its checksum')
  if (cursor.offset() !== lengthBytes) throw malformed('states a wrong length')
  const counted = version <= 2 ? { isCounted: true as const } : {}
  const header: DecodedHeader = { kind, ...fields, ...secrets, ...counted, over, ...ids, tag, lengthBytes }
  if (over !== null && (kind === FILE_KIND.snapshot || !hasNewGeneration(header, over)))
    throw malformed('may not be written over another')
  return header
}

/**
 * Checks the authentication tag of a file header with the file's key, and returns the header.
 *
 * @throws {@link RaftLogError} `RECORD_NOT_AUTHENTIC` if the tag is wrong.
 */
export function verifyHeader(header: DecodedHeader, file: string, key: Aead): DecodedHeader {
  if (key.open(HEADER_NONCE, encodeUnsealed(header), NOTHING, header.tag) === null) {
    throw new RaftLogError('RECORD_NOT_AUTHENTIC', 'the file header is not authentic; restore the file from a backup', {
      place: { file, offset: 0 },
    })
  }
  return header
}
