// Encrypts and decrypts the lines of a state file. Each record is bound to the file's header and to its own number, so
// a changed, reordered or foreign line is refused. Only an incomplete last line is ignored, because a crash leaves one.

import { randomBytes } from 'node:crypto'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { freeMemory } from '@leastwise/base/node/free-memory.ts'
import { inSlices, offsetsIn } from '@leastwise/base/node/in-slices.ts'
import type { KeyWrapper } from '@leastwise/base/ports.ts'
import { CONVERTED_OR_DAMAGED } from '@leastwise/base/text/typed-text.ts'
import { BOX_KEY_BYTES, openInSlices, sealBox } from '../../block/aes-box.ts'
import type { Block } from '../../block/open-block.ts'
import { sealList } from '../../block/seal-list.ts'
import { MARKER_PROBLEMS, markerIn } from './move-marker.ts'
import { parseRecord } from './parse-record.ts'

// The table defines the file `NAME.state`. A box is data that was encrypted and authenticated by `aes-box.ts`.

// Specification: state file of a block
// - first line: `leastwise-ca`, `leastwise-secrets` or `leastwise-tokens`, the version, `locked` or `clear`, and the
//   file key in base64, separated by spaces
// - version: `2` for a CA, and otherwise `1`. Releases up to 0.16 also wrote `1` for a CA, with the same form
// - file key: 32 random bytes, new whenever the file is replaced. If the file is locked, the key is in a box without
//   associated data. The key of that box is HKDF-SHA-256 of the unlock key, with an empty salt and the info
//   `leastwise block NAME v1`, with `ca`, `secrets` or `tokens` as `NAME`
// - each further line: a JSON list of events in a box under the file key, in base64. The associated data is the first
//   line, a space, and the number of the record from 0. Record 0 holds the whole state
// - box: a nonce of 12 bytes, the AES-256-GCM ciphertext, and the tag of 16 bytes
// - nonce: A reader takes any. A writer takes the first 12 bytes of SHA-256 (32 random bytes ‖ associated data ‖ LF ‖
//   content). For the whole state, the file key stands in place of the content, and that hash is a secret seed. The
//   nonce is then cut from SHA-256 (seed ‖ the GMAC of each 72 KiB of the content). Each GMAC has the seed as its key,
//   and a nonce of zeros
// - closed file: `close` replaces a file that has several records by one with only record 0
// - line end: LF. An incomplete last line is an interrupted write, and is ignored

/** For each block, the version of the format that this release writes. It reads no higher one. */
export const NEWEST_VERSIONS = { ca: 2, identity: 1, journal: 1, secrets: 1, tokens: 1 } as const
const HEADER = /^leastwise-([a-z]+) ([1-9][0-9]*) (.*)$/
const KEY_FIELDS = /^(clear|locked) ([A-Za-z0-9+/=]+)$/
/** A long line is decoded in pieces of this length. It is a multiple of 4, so that only the last piece has padding. */
const BASE64_STEP = 3 * 32 * 1024
/** A long line is written in pieces of at most this length. Each write costs a trip to the thread pool. */
const WRITE_BYTES = 512 * 1024

/** The first line of a state file, and the key that it holds. */
export interface FileHeader {
  readonly line: string
  readonly key: Uint8Array
  readonly version: number
  /** The wrapper that locks the file key, or null. */
  readonly wrapper: KeyWrapper | null
}

/** A state file that was read. */
export interface DecodedStateFile {
  readonly header: FileHeader
  /** The events of each record. */
  readonly records: readonly (readonly unknown[])[]
  /** Whether the file ends with a complete record, so that another record can follow. */
  readonly isComplete: boolean
}

/** Creates the header of a state file, with a new random file key. */
export async function createHeader(block: Block, wrapper: KeyWrapper | null, version: number): Promise<FileHeader> {
  const key = randomBytes(BOX_KEY_BYTES)
  const storedKey = Buffer.from((await wrapper?.wrap(key)) ?? key).toString('base64')
  const line = `leastwise-${block.name} ${version} ${wrapper === null ? 'clear' : 'locked'} ${storedKey}`
  return { line, key, version, wrapper }
}

/** Encrypts the JSON of events as one line of a state file, including the line end. */
export const encodeRecord = ({ line, key }: FileHeader, number: number, json: string): string =>
  `${sealBox(key, Buffer.from(json), `${line} ${number}`).toString('base64')}\n`

/** A state file that is encoded while it is written. */
export interface EncodedStateFile {
  readonly bytes: number
  /** It can be read once, and each piece is valid only until the next one. */
  readonly pieces: Iterable<Buffer>
}

/** Returns a state file whose only record has these events. */
export async function encodeStateFile(
  { line, key }: FileHeader,
  events: readonly unknown[],
): Promise<EncodedStateFile> {
  // The record is only the list, with no text before or after it.
  const box = await sealList(key, ['', events, ''], `${line} 0`)
  const bytes = `${line}\n\n`.length + 4 * Math.ceil(box.bytes / 3)

  function* texts(): Generator<string, void, void> {
    yield `${line}\n`
    for (const piece of box.pieces) yield piece.toBase64()
    yield '\n'
  }
  return { bytes, pieces: inWrites(texts(), Math.min(bytes, WRITE_BYTES)) }
}

/** Joins ASCII texts in one buffer of `bufferBytes`, and yields it whenever it is full. No text may be longer. */
function* inWrites(texts: Iterable<string>, bufferBytes: number): Generator<Buffer, void, void> {
  const buffer = Buffer.allocUnsafeSlow(bufferBytes)
  let filled = 0
  for (const text of texts) {
    if (filled + text.length > buffer.length) {
      yield buffer.subarray(0, filled)
      filled = 0
    }
    filled += buffer.write(text, filled, 'latin1')
  }
  yield buffer.subarray(0, filled)
  freeMemory(buffer)
}

/** Decodes in pieces, because a snapshot may be longer than the longest string. Returns null for any other text. */
async function decodeBase64(encoded: Buffer): Promise<Buffer | null> {
  const decoded = Buffer.allocUnsafe(Math.ceil(encoded.length / 4) * 3)
  let end = 0
  let isCanonical = true as boolean
  await inSlices(offsetsIn(encoded, BASE64_STEP), (offset) => {
    const piece = encoded.toString('latin1', offset, offset + BASE64_STEP)
    const start = end
    end += decoded.write(piece, start, 'base64')
    // Node's decoder ignores all text after the padding. That text could be the next record.
    const followsPadding = start % 3 !== 0
    if (followsPadding || decoded.toString('base64', start, end) !== piece) isCanonical = false
  })
  return isCanonical ? decoded.subarray(0, end) : null
}

/** Returns the events of a line, or null if it is not the authentic record with this number. */
async function decodeRecord(header: FileHeader, number: number, encoded: Buffer): Promise<readonly unknown[] | null> {
  const box = await decodeBase64(encoded)
  const plain = box && (await openInSlices(header.key, box, `${header.line} ${number}`))
  return plain === null ? null : ((await parseRecord(plain)) as readonly unknown[])
}

function trimSpaces(bytes: Buffer): Buffer {
  const isText = (byte: number): boolean => String.fromCharCode(byte).trim() !== ''
  return bytes.subarray(bytes.findIndex(isText), bytes.findLastIndex(isText) + 1)
}

const labelOf = ({ name, store }: Block): string =>
  store === null ? `${name}.state` : `the state "${name}" in the store`

export function damaged(block: Block): Error {
  const problem = `${labelOf(block)} is damaged or was changed`
  const message =
    block.store === null
      ? `the file ${problem}; ${CONVERTED_OR_DAMAGED}`
      : `${problem}, perhaps by a driver that changes bytes or a column that cuts long records; run checkStore, and then follow docs/operations/outages.md#repair-a-damaged-state or restore it from a backup`
  return new block.Refusal('STATE_FILE_DAMAGED', message)
}

/**
 * Reads the first line of a state file, and decrypts its file key.
 *
 * @param offeredWrapper - The key of a call of `lock`. Another process may have set it already.
 */
export async function decodeHeader(
  block: Block,
  line: string,
  offeredWrapper: KeyWrapper | null = null,
): Promise<FileHeader> {
  const { Refusal } = block
  const marker = markerIn(block.name, Buffer.from(`${line}\n`))
  if (marker !== null) throw new Refusal('STATE_MOVED', `${labelOf(block)} ${MARKER_PROBLEMS[marker.kind]}`)
  const [, name, versionText, keyFields = ''] = HEADER.exec(line) ?? []
  if (name !== block.name) throw damaged(block)
  const version = Number(versionText)
  if (version > NEWEST_VERSIONS[block.name])
    throw new Refusal('STATE_FILE_UNSUPPORTED_VERSION', `a later release wrote ${labelOf(block)}; use that release`)
  const [, lock, keyText] = KEY_FIELDS.exec(keyFields) ?? []
  if (keyText === undefined) throw damaged(block)
  // `checkLocked` throws unless the application has given a key exactly for a locked state. An offered key counts as
  // one.
  if (lock === 'clear' || offeredWrapper === null) block.checkLocked(lock === 'locked')
  const storedKey = Buffer.from(keyText, 'base64')
  if (lock === 'clear') return { line, key: storedKey, version, wrapper: null }
  for (const wrapper of [block.wrapper(), block.formerWrapper(), offeredWrapper]) {
    const key = (await wrapper?.unwrap(storedKey)) ?? null
    if (key !== null) return { line, key, version, wrapper }
  }
  throw new Refusal(
    'KEY_FILE_WRONG_KEY',
    `this unlock key does not open ${labelOf(block)}; use the key that was set last, or give [next, previous] if this state has missed a change of the key`,
  )
}

/** Splits bytes at each LF. A whole file may be longer than the longest string. */
function* linesOf(bytes: Buffer): Generator<Buffer, void, void> {
  for (let start = 0, end = 0; end >= 0; start = end + 1) {
    end = bytes.indexOf('\n', start)
    yield bytes.subarray(start, end < 0 ? bytes.length : end)
  }
}

async function decodeLines(block: Block, bytes: Buffer): Promise<DecodedStateFile> {
  const [headerLine, ...lines] = linesOf(bytes)
  const header = await decodeHeader(block, headerLine?.toString('latin1') ?? '')
  // The tail is what follows the last LF. It is empty if the file ends with a complete record.
  const tail = lines.pop() ?? Buffer.of()
  const records: (readonly unknown[])[] = []
  await inSlices(lines, async (line) => {
    const events = await decodeRecord(header, records.length, line)
    if (events === null) throw damaged(block)
    records.push(events)
  })
  // A record that is complete except for its line end may have been confirmed, so it is kept.
  // White space or one damaged byte may stand in the place of the line end.
  const tailEvents =
    (await decodeRecord(header, records.length, trimSpaces(tail))) ??
    (await decodeRecord(header, records.length, tail.subarray(0, -1)))
  if (tailEvents !== null) records.push(tailEvents)
  if (records.length === 0) throw damaged(block)
  return { header, records, isComplete: tail.length === 0 }
}

/** Reads and authenticates a state file. If the file is empty, the error says so. */
export const decodeStateFile = async (block: Block, bytes: Buffer): Promise<DecodedStateFile> =>
  await decodeLines(block, bytes).catch((error: unknown) => {
    const isEmpty = bytes.length === 0 && errorCodeOf(error) === 'STATE_FILE_DAMAGED'
    if (!isEmpty) throw error
    throw new block.Refusal('STATE_FILE_DAMAGED', `the file ${labelOf(block)} is empty; restore it from a backup`)
  })
