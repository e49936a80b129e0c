import { randomUUID } from 'node:crypto'
import type { KeyWrapper } from '../../../ports.ts'
import { openBox, sealBox } from './aes-box.ts'
import type { Block } from './open-block.ts'
import { createHeader, damaged, decodeHeader, type FileHeader } from './state-file-codec.ts'
import { MIN_GROWTH_BYTES } from './state-types.ts'
import type { StoredRecord } from './store.ts'

// Table (records of a store):
// - name | `ca`, `tokens` or `identity`
// - snapshot | the first line of a state file, LF, and a box under that line's file key. The box has the JSON
//   `{ id, events }` with the whole state. The associated data is the line, a space, and the index
// - any other record | LF, and a box of the same form with further events. The associated data also has a space and
//   the tag of the previous record in hex
// - `id` | a random id of the state, which never changes

const LF = 0x0a
const TAG_BYTES = 16

/** The last record that a block has read or written. The next record is encrypted for this position. */
export interface Position {
  readonly index: number
  /** The authentication tag of the record, in hex. */
  readonly tag: string
  readonly header: FileHeader
  readonly id: string
  /** The bytes that may be appended before the next snapshot. */
  readonly roomBytes: number
}

/** A record with its events, and the position after it. */
export interface OpenRecord extends StoredRecord {
  readonly events: readonly unknown[]
  readonly position: Position
}

export const isSnapshot = ({ record }: StoredRecord): boolean => record[0] !== LF

export const tagOf = ({ record }: StoredRecord): string => Buffer.from(record.subarray(-TAG_BYTES)).toString('hex')

/** An identity keeps few records, because they hold its former private keys. */
const roomAfterSnapshot = ({ name }: Block, { record }: StoredRecord): number =>
  record.length + (name === 'identity' ? 0 : MIN_GROWTH_BYTES)

const positionAfter = (before: Position, stored: StoredRecord): Position => ({
  ...before,
  index: stored.index,
  tag: tagOf(stored),
  roomBytes: before.roomBytes - stored.record.length,
})

/** Encrypts the whole state with a new key. `before` is null for the first record. */
export async function sealSnapshot(
  block: Block,
  before: Position | null,
  events: readonly unknown[],
  wrapper: KeyWrapper | null,
): Promise<OpenRecord> {
  const header = await createHeader(block, wrapper, 1)
  const [index, id] = before === null ? [0, randomUUID()] : [before.index + 1, before.id]
  const box = sealBox(header.key, Buffer.from(JSON.stringify({ id, events })), `${header.line} ${index}`)
  const stored = { index, record: Buffer.concat([Buffer.from(`${header.line}\n`), box]) }
  const position = { index, tag: tagOf(stored), header, id, roomBytes: roomAfterSnapshot(block, stored) }
  return { ...stored, events, position }
}

/** Encrypts events as the record after `before`. */
export function sealEvents(before: Position, events: readonly unknown[]): OpenRecord {
  const { header, id, tag } = before
  const index = before.index + 1
  const box = sealBox(header.key, Buffer.from(JSON.stringify({ id, events })), `${header.line} ${index} ${tag}`)
  const stored = { index, record: Buffer.concat([Buffer.of(LF), box]) }
  return { ...stored, events, position: positionAfter(before, stored) }
}

/** Authenticates and decrypts a snapshot, or the record that follows `before`. */
export async function openRecord(block: Block, before: Position | null, stored: StoredRecord): Promise<OpenRecord> {
  const { index, record } = stored
  const lineEnd = record.indexOf(LF)
  const decrypt = ({ key, line }: FileHeader, place: string): Pick<OpenRecord, 'events'> & Pick<Position, 'id'> => {
    const plain = openBox(key, record.subarray(lineEnd + 1), `${line} ${place}`)
    if (plain === null) throw damaged(block)
    return JSON.parse(plain.toString()) as ReturnType<typeof decrypt>
  }
  if (lineEnd > 0) {
    const header = await decodeHeader(block, Buffer.from(record.subarray(0, lineEnd)).toString('latin1'))
    const { id, events } = decrypt(header, String(index))
    const position = { index, tag: tagOf(stored), header, id, roomBytes: roomAfterSnapshot(block, stored) }
    return { index, record, events, position }
  }
  if (lineEnd < 0 || before === null) throw damaged(block)
  const { events } = decrypt(before.header, `${index} ${before.tag}`)
  return { index, record, events, position: positionAfter(before, stored) }
}
