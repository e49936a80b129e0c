// Encrypts and decrypts the records of a block in a store. Each record is bound to its index, and each after a snapshot
// also to the tag before it. So the database cannot change or reorder records, or drop one from the middle, unnoticed.

import { randomUUID } from 'node:crypto'
import type { KeyWrapper } from '@leastwise/base/ports.ts'
import { openInSlices, sealBox } from '../../block/aes-box.ts'
import type { Block } from '../../block/open-block.ts'
import { joinBox, sealList } from '../../block/seal-list.ts'
import type { StoredRecord } from '../../stores/store.ts'
import { MIN_GROWTH_BYTES, warnIfLarge } from '../commits/snapshots.ts'
import { parseRecord } from './parse-record.ts'
import { createHeader, damaged, decodeHeader, type FileHeader } from './state-file-codec.ts'

// The table defines the records of a block in a store. A box is data that `aes-box.ts` has encrypted, and its last 16
// bytes are its authentication tag. `state-file-codec.ts` defines the first line of a state file.

// Specification: records of a store
// - name: `ca`, `tokens` or `identity`
// - snapshot: the first line of a state file, LF, and a box under that line's file key. The box has the JSON
//   `{ id, events }` with the whole state. The associated data is the line, a space, and the index
// - `priorTags`: an optional field of a snapshot, before `events`. It is one string with the tags of up to 64 records
//   that directly precede the snapshot: in hex, the oldest first, and separated by spaces. A snapshot of
//   release 0.16 or older lacks it
// - `retiredKey`: an optional field of a snapshot, before `events`. It is an empty box in base64, under the key that
//   locked the file key until an opening or a move with a pair replaced it. Later snapshots and a move between stores
//   keep the field, and no opening locks with that key again
// - any other record: LF, and a box of the same form with further events. The associated data also has a space and the
//   tag of the previous record in hex
// - `id`: a random id of the state, which only `moveBlocks` changes
// - claim: a record with the further field `claimMs`. While it is the last record, other writers wait for this time at
//   most
// - part: Once the store has refused a record for its size, or a record exceeds 128 MiB, each record is stored in
//   parts, as for a journal. The line of each part then begins with `leastwise-NAME 3 part `

const LF = 0x0a
const LINE_END = /* @__PURE__ */ Uint8Array.of(LF)
const TAG_BYTES = 16
// Limit: records of other processes, from an unanswered append to their last snapshot.
// Beyond it: `STORE_FAILED`, and the change may be stored.
const LISTED_TAGS = 64

/** The last record that a block has read or written. The next record is encrypted for this position. */
export interface Position {
  readonly index: number
  /** The authentication tag of the record, in hex. */
  readonly tag: string
  readonly header: FileHeader
  readonly id: string
  /** The bytes that may be appended before the next snapshot is due. It is negative while that is overdue. */
  readonly roomBytes: number
  readonly snapshotBytes: number
  readonly snapshotIndex: number
  /** The tags of the records that directly precede the last snapshot, as far as it lists them. */
  readonly tagsBeforeSnapshot: readonly string[]
  /** The tags of the last records, up to this one. The next snapshot lists them. */
  readonly recentTags: readonly string[]
  /** Identifies the last unlock key that an opening with a pair has replaced. See `change-unlock-key.ts`. */
  readonly retiredKey: string | undefined
}

/** A record, and the position after it. */
export interface SealedRecord extends StoredRecord {
  readonly position: Position
  /** How long other writers should wait for the next record of this one's writer. */
  readonly claimMs?: number | undefined
}

export interface OpenRecord extends SealedRecord {
  readonly events: readonly unknown[]
}

/** A snapshot begins with its header line. Any other record begins with LF. */
export const isSnapshot = ({ record }: StoredRecord): boolean => record[0] !== LF

export const tagOf = ({ record }: StoredRecord): string => Buffer.from(record.subarray(-TAG_BYTES)).toString('hex')

/** Returns the tag of a record that the last snapshot has replaced, or undefined if the snapshot does not list it. */
export function tagOfTrimmed({ snapshotIndex, tagsBeforeSnapshot }: Position, index: number): string | undefined {
  const firstListedIndex = snapshotIndex - tagsBeforeSnapshot.length
  return tagsBeforeSnapshot[index - firstListedIndex]
}

const withNewTag = (tags: readonly string[], tag: string): readonly string[] => [...tags, tag].slice(-LISTED_TAGS)

/** The fields of a snapshot beside its events. */
interface SnapshotFields {
  readonly id: string
  /** It is no JSON list, because `parseRecord` takes the first list of a long record for its events. */
  readonly priorTags?: string | undefined
  readonly retiredKey?: string | undefined
}

function positionAtSnapshot(
  { name }: Block,
  stored: StoredRecord,
  header: FileHeader,
  { id, priorTags = '', retiredKey }: SnapshotFields,
): Position {
  const { index } = stored
  const tag = tagOf(stored)
  const snapshotBytes = stored.record.length - priorTags.length
  // An identity keeps few records, because they hold its former private keys.
  const roomBytes = snapshotBytes + (name === 'identity' ? 0 : MIN_GROWTH_BYTES)
  const tagsBeforeSnapshot = priorTags === '' ? [] : priorTags.split(' ')
  const recentTags = withNewTag(tagsBeforeSnapshot, tag)
  return {
    index,
    tag,
    header,
    id,
    roomBytes,
    snapshotBytes,
    snapshotIndex: index,
    tagsBeforeSnapshot,
    recentTags,
    retiredKey,
  }
}

function positionAfter(before: Position, stored: StoredRecord): Position {
  const tag = tagOf(stored)
  const roomBytes = before.roomBytes - stored.record.length
  return { ...before, index: stored.index, tag, roomBytes, recentTags: withNewTag(before.recentTags, tag) }
}

/** Encrypts the whole state with a new key. `before` is null for the first record. */
export async function sealSnapshot(
  block: Block,
  before: (Pick<Position, 'id' | 'index'> & Partial<Pick<Position, 'recentTags' | 'retiredKey'>>) | null,
  events: readonly unknown[],
  wrapper: KeyWrapper | null,
): Promise<SealedRecord> {
  const header = await createHeader(block, wrapper, 1)
  const index = before === null ? 0 : before.index + 1
  const { id = randomUUID(), recentTags, retiredKey } = before ?? {}
  const fields: SnapshotFields = { id, priorTags: recentTags?.join(' '), retiredKey }
  const openObject = JSON.stringify(fields).slice(0, -1)
  const box = await sealList(header.key, [`${openObject},"events":`, events, '}'], `${header.line} ${index}`)
  const stored = { index, record: await joinBox(`${header.line}\n`, box) }
  warnIfLarge(block, stored.record.length)
  return { ...stored, position: positionAtSnapshot(block, stored, header, fields) }
}

/** Encrypts the JSON of events as the record after `before`. */
export function sealEvents(before: Position, json: string, claimMs?: number): SealedRecord {
  const { header, id, tag } = before
  const index = before.index + 1
  const claimField = claimMs === undefined ? '' : `,"claimMs":${claimMs}`
  const text = `{"id":${JSON.stringify(id)},"events":${json}${claimField}}`
  const box = sealBox(header.key, Buffer.from(text), `${header.line} ${index} ${tag}`)
  const stored = { index, record: Buffer.concat([LINE_END, box]) }
  return { index, record: stored.record, claimMs, position: positionAfter(before, stored) }
}

/**
 * Authenticates and decrypts a snapshot, or the record that follows `before`.
 *
 * @param offeredWrapper - A further key that may open a snapshot.
 */
export async function openRecord(
  block: Block,
  before: Position | null,
  stored: StoredRecord,
  offeredWrapper: KeyWrapper | null = null,
): Promise<OpenRecord> {
  const { index, record } = stored
  const lineEnd = record.indexOf(LF)
  type Content = Pick<OpenRecord, 'claimMs' | 'events'> & SnapshotFields
  const decrypt = async ({ key, line }: FileHeader, place: string): Promise<Content> => {
    const copyOfBox = Buffer.from(record.subarray(lineEnd + 1))
    const plain = await openInSlices(key, copyOfBox, `${line} ${place}`)
    if (plain === null) throw damaged(block)
    return (await parseRecord(plain)) as Content
  }
  const hasHeaderLine = lineEnd > 0
  if (hasHeaderLine) {
    const headerLine = Buffer.from(record.subarray(0, lineEnd)).toString('latin1')
    const header = await decodeHeader(block, headerLine, offeredWrapper)
    const { events, ...fields } = await decrypt(header, String(index))
    return { index, record, events, position: positionAtSnapshot(block, stored, header, fields) }
  }
  if (lineEnd < 0 || before === null) throw damaged(block)
  const { events, claimMs } = await decrypt(before.header, `${index} ${before.tag}`)
  return { index, record, events, claimMs, position: positionAfter(before, stored) }
}
