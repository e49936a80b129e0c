import { byteCursor, checkOneOf, concatBytes, shortText, u8, u16, u32 } from '@leastwise/base'
import {
  type AnchorHead,
  decodeAnchorHead,
  encodeAnchorHead,
  MAX_HEAD_BYTES,
} from '@leastwise/raftlog/contract/anchor-head.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { isLogId, MAX_ID_LENGTH } from '@leastwise/raftlog/format/file-header.ts'

/**
 * A request to the process that stores a log's head (see `remoteAnchor`). `read` asks for the stored head. `advance`
 * asks to store `head` in place of `after`.
 */
export type AnchorRequest =
  | { readonly kind: 'read'; readonly nonce: Uint8Array; readonly clusterId: string; readonly logId: string }
  | {
      readonly kind: 'advance'
      readonly nonce: Uint8Array
      readonly head: AnchorHead
      readonly after: AnchorHead | null
    }

/**
 * The answer to an {@link AnchorRequest}. `kind` is `kept` on success, `conflict` if another process has advanced the
 * head, and `full` if the store has no room for another log. `stored` is the head that is stored now.
 */
export interface AnchorAnswer {
  readonly kind: 'kept' | 'conflict' | 'full'
  /** The nonce of the request. It prevents the replay of this answer for another request. */
  readonly nonce: Uint8Array
  readonly stored: AnchorHead | null
}

/** The length of a request's nonce, in bytes. */
export const ANCHOR_NONCE_BYTES = 16
/** The maximum length of an encoded {@link AnchorRequest} or {@link AnchorAnswer}, in bytes. */
export const MAX_ANCHOR_MESSAGE_BYTES: number = 4 + 2 + ANCHOR_NONCE_BYTES + 2 * (2 + MAX_HEAD_BYTES)

const REQUEST_MARK = 0x4c574151 // "LWAQ"
const ANSWER_MARK = 0x4c574152 // "LWAR"
const VERSION = 1
const KIND = { read: 1, advance: 2 } as const
const ANSWERS = ['kept', 'conflict', 'full'] as const

const malformed = (what: string): RaftLogError =>
  new RaftLogError('ANCHOR_MALFORMED', `the anchor message ${what}; run the same release on both sides`)

type Cursor = ReturnType<typeof byteCursor>

/** The fields that both messages begin with: mark(4) ‖ version(1) ‖ kind(1) ‖ nonce(16). */
function begin(bytes: Uint8Array, mark: number): { cursor: Cursor; kind: number; nonce: Uint8Array<ArrayBuffer> } {
  if (bytes.length > MAX_ANCHOR_MESSAGE_BYTES) throw malformed(`has ${bytes.length} bytes, which exceeds the limit`)
  const cursor = byteCursor(bytes, () => malformed('ends too early'))
  if (cursor.u32() !== mark) throw malformed('does not begin with its magic bytes')
  const version = cursor.u8()
  if (version !== VERSION) {
    throw new RaftLogError(
      'RECORD_UNSUPPORTED_VERSION',
      `the rollback anchor message has version ${version}; upgrade Leastwise to read it`,
    )
  }
  return { cursor, kind: cursor.u8(), nonce: cursor.bytes(ANCHOR_NONCE_BYTES) }
}

function readHead(cursor: Cursor): AnchorHead | null {
  const length = cursor.u16()
  return length === 0 ? null : decodeAnchorHead(cursor.bytes(length))
}

function encode(mark: number, kind: number, nonce: Uint8Array, fields: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  if (nonce.length !== ANCHOR_NONCE_BYTES) throw new RangeError(`nonce must have ${ANCHOR_NONCE_BYTES} bytes`)
  return concatBytes([u32(mark), u8(VERSION), u8(kind), nonce, ...fields])
}

/** Encodes an optional head as length(2) ‖ head. A null head has the length 0. */
const headField = (head: AnchorHead | null): Uint8Array => {
  const bytes = head === null ? new Uint8Array(0) : encodeAnchorHead(head)
  return concatBytes([u16(bytes.length), bytes])
}

// Specification: anchors
// - request: `LWAQ` ‖ version(1) ‖ 1, to read(1) ‖ nonce(16) ‖ length(1) cluster id ‖ length(1) log id
// - request: `LWAQ` ‖ version(1) ‖ 2, to advance(1) ‖ nonce(16) ‖ length(2) head ‖ length(2) head before, or the length
//   0
/**
 * Encodes an {@link AnchorRequest} as bytes.
 *
 * @throws RangeError if a field is out of range.
 */
export function encodeAnchorRequest(request: AnchorRequest): Uint8Array<ArrayBuffer> {
  const { kind, nonce } = request
  if (kind === 'advance') {
    return encode(REQUEST_MARK, KIND.advance, nonce, [headField(request.head), headField(request.after)])
  }
  const ids = [request.clusterId, request.logId]
  if (!ids.every(isLogId)) throw new RangeError(`ids must be 1 to ${MAX_ID_LENGTH} visible ASCII characters`)
  return encode(REQUEST_MARK, KIND.read, nonce, ids.map(shortText))
}

/**
 * Decodes a result of {@link encodeAnchorRequest}.
 *
 * @throws {@link RaftLogError} `ANCHOR_MALFORMED` for other bytes, `RECORD_UNSUPPORTED_VERSION` for a later format
 *   version.
 */
export function decodeAnchorRequest(bytes: Uint8Array): AnchorRequest {
  const { cursor, kind, nonce } = begin(bytes, REQUEST_MARK)
  const finished = <T extends AnchorRequest>(request: T): T => {
    if (cursor.remaining() !== 0) throw malformed('has trailing data')
    return request
  }
  if (kind === KIND.read) {
    const readId = (): string => {
      const id = cursor.text()
      if (!isLogId(id)) throw malformed('has an id with invalid characters')
      return id
    }
    return finished({ kind: 'read', nonce, clusterId: readId(), logId: readId() })
  }
  if (kind !== KIND.advance) throw malformed('is of no known kind')
  const head = readHead(cursor)
  if (head === null) throw malformed('holds no head')
  return finished({ kind: 'advance', nonce, head, after: readHead(cursor) })
}

// Specification: anchors
// - answer: `LWAR` ‖ version(1) ‖ 1 kept, 2 conflict, 3 full(1) ‖ nonce of the request(16) ‖ length(2) head that is
//   kept, or the length 0
/**
 * Encodes an {@link AnchorAnswer} as bytes.
 *
 * @throws RangeError if a field is out of range.
 */
export function encodeAnchorAnswer({ kind, nonce, stored }: AnchorAnswer): Uint8Array<ArrayBuffer> {
  checkOneOf('kind', kind, ANSWERS)
  return encode(ANSWER_MARK, ANSWERS.indexOf(kind) + 1, nonce, [headField(stored)])
}

/**
 * Decodes a result of {@link encodeAnchorAnswer}.
 *
 * @throws {@link RaftLogError} `ANCHOR_MALFORMED` for other bytes, `RECORD_UNSUPPORTED_VERSION` for a later format
 *   version.
 */
export function decodeAnchorAnswer(bytes: Uint8Array): AnchorAnswer {
  const { cursor, kind: number, nonce } = begin(bytes, ANSWER_MARK)
  const kind = ANSWERS[number - 1]
  if (kind === undefined) throw malformed('is of no known kind')
  const stored = readHead(cursor)
  if (cursor.remaining() !== 0) throw malformed('has trailing data')
  return { kind, nonce, stored }
}
