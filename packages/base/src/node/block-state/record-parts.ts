import { randomFillSync } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { StoredRecord } from '../stores/store.ts'
import type { BlockStore } from './call-store.ts'
import { isSnapshot } from './store-records.ts'

// Table (records of a journal in a store):
// - name | `journal`, or `journal.NAME`
// - record | a line `NUMBER ID PART COUNT` with LF, and one of `COUNT` parts of a whole record. `NUMBER` counts the whole
//   records, and `ID` is random for each attempt. The first attempt that has all its parts counts
// - announcement | an empty part 0 of 2 that is never finished. It follows the claim of a `remove` or a `lock`, because
//   release 0.7 waits only for parts
// - whole record | as for a block, with `NUMBER` as its index. An event is `{ entry }`, or `{ name, snapshot }` in a
//   snapshot. `entry` and `snapshot` are those of a directory, in base64

// Limit (Formats): data in one record that a journal or `openSecrets` writes to a `store` | $ | more goes in parts; in other blocks only if the store refuses it, or above 128 MiB
const PART_BYTES = 256 * 1024
/** A driver reads a record as one string of hex or base64. So a larger record might be stored, and never be read. */
const MAX_WHOLE_BYTES = 128 * 1024 * 1024
/** Each read repeats the last part. So a record above this size ends with an empty part. */
const MAX_LAST_PART_BYTES = 32 * 1024
/** A write waits for the parts of another process, unless they have paused for this long. */
const PATIENCE_MS = 2000
const WAIT_MS = 100
const HEADER = /^(\d{1,15}) ([0-9a-f]{16}) (\d{1,6}) (\d{1,6})\n/
const MAX_HEADER_BYTES = 48

/** Each write draws an id, and a new buffer would cost more than its random bytes. */
const drawn = /* @__PURE__ */ Buffer.alloc(4)
const randomHex = (): string => randomFillSync(drawn).toString('hex')

/** Returns the text that begins each part of a block whose records may also be whole. */
export const partMarkOf = (name: string): string => `leastwise-${name} 3 part `

function split(record: Uint8Array): Uint8Array[] {
  if (record.length > 0 && record.length <= MAX_LAST_PART_BYTES) return [record]
  const count = Math.ceil(record.length / PART_BYTES) + Number(record.length > MAX_LAST_PART_BYTES)
  return Array.from({ length: count }, (_, at) => record.subarray(at * PART_BYTES, (at + 1) * PART_BYTES))
}

/** Returns the header of a part and its fields, or nothing for any other record. */
function headerOf({ record }: StoredRecord, mark: string): readonly string[] {
  const head = Buffer.from(record.subarray(0, mark.length + MAX_HEADER_BYTES)).toString('latin1')
  return HEADER.exec(head.startsWith(mark) ? head.slice(mark.length) : '') ?? []
}

const partAfter = (last: StoredRecord | null, line: string, data: readonly Uint8Array[] = []): StoredRecord => ({
  index: (last?.index ?? -1) + 1,
  record: Buffer.concat([Buffer.from(`${line}\n`), ...data]),
})

/** The index of a whole record, and that of its first part. */
interface Start {
  readonly index: number
  readonly firstPart: number
}
type WholeRecord = Start & StoredRecord

/** A `trim` may come after its record has left `wholes`: if it is repeated, or follows another process's snapshot. */
function trimByParts(
  store: BlockStore,
  wholes: () => readonly WholeRecord[],
): Pick<BlockStore, 'trim'> & { readonly noteSnapshot: () => void } {
  let lastSnapshot: Start | undefined
  let lastTrim: Start | undefined
  return {
    noteSnapshot: () => {
      const snapshot = wholes().findLast(isSnapshot)
      if (snapshot !== undefined) lastSnapshot = { index: snapshot.index, firstPart: snapshot.firstPart }
    },
    trim: async (index) => {
      const firstPart = [...wholes(), lastSnapshot, lastTrim].find((start) => start?.index === index)?.firstPart
      if (firstPart === undefined) return
      lastTrim = { index, firstPart }
      await store.trim(firstPart)
    },
  }
}

/** A store for records of any size. Only one call may run at a time, and `read` must follow a lost `append` at once. */
export interface PartedStore extends BlockStore {
  /** Whether a record would be stored whole, although it is larger than a part. */
  readonly isOversized: (record: Uint8Array) => boolean
  /** Stores all further records in parts. */
  readonly useParts: () => void
  /** Asks the writers of release 0.7 to wait for the next record, if the records are in parts. */
  readonly announce: () => Promise<void>
}

/**
 * Keeps records in `store` in parts.
 *
 * @param refuse - Creates the error for a damaged record, and for a store that lacks its first records.
 * @param mark - Begins each part. With a mark, records stay whole until `useParts`, or until the store has a part.
 */
export function storeInParts(store: BlockStore, refuse: (fault: 'damage' | 'gap') => Error, mark = ''): PartedStore {
  let hasParts = mark === ''
  let writesParts = mark === ''
  /** The whole records that the caller may still ask for. */
  let wholes: WholeRecord[] = []
  /** The unfinished attempts at the next whole record, by their id. */
  const attempts = new Map<string, { readonly firstPart: number; readonly parts: Uint8Array[]; seenAt: number }>()
  let last: StoredRecord | null = null
  let hasGoneBack = false
  /** A lost `append` has just read the store. With a second read, the next attempt would come too late again. */
  let hasJustRead = false
  /** Begins the id of each attempt of this process, which never waits for itself. */
  const ownId = randomHex()
  const newId = (): string => ownId + randomHex()
  const { noteSnapshot, trim } = trimByParts(store, () => wholes)

  const take = (stored: StoredRecord): void => {
    const [header, number, id = '', part, count] = headerOf(stored, mark)
    if (header === undefined && hasParts) throw refuse('damage')
    last = stored
    if (header === undefined) return void wholes.push({ ...stored, firstPart: stored.index })
    hasParts = writesParts = true
    if (part === '0') attempts.set(id, { firstPart: stored.index, parts: [], seenAt: 0 })
    // The first parts of a lost attempt may be trimmed.
    const attempt = attempts.get(id)
    if (attempt === undefined) return
    attempt.seenAt = performance.now()
    if (attempt.parts.push(stored.record.subarray(mark.length + header.length)) < Number(count)) return
    wholes.push({ index: Number(number), record: Buffer.concat(attempt.parts), firstPart: attempt.firstPart })
    attempts.clear()
  }

  /** Returns whether there were new parts. */
  const pull = async (): Promise<boolean> => {
    const known = last
    const records = await store.read(known?.index ?? 0)
    const [first] = records
    if (known !== null) {
      hasGoneBack ||=
        first === undefined || (first.index === known.index && Buffer.compare(first.record, known.record) !== 0)
      if (hasGoneBack) return false
      if (Number(first?.index) > known.index + 1) attempts.clear()
    }
    for (const stored of records) if (stored.index > (known?.index ?? -1)) take(stored)
    if (last !== null && wholes.length === 0 && (first?.index ?? 0) > 0) throw refuse('gap')
    return last !== known
  }

  const nextNumber = (): number => (wholes.at(-1)?.index ?? -1) + 1
  const appendAndTake = async (stored: StoredRecord): Promise<boolean> => {
    const isStored = await store.append(stored)
    if (isStored) take(stored)
    return isStored
  }
  const isOthersTurn = (): boolean =>
    [...attempts].some(([id, { seenAt }]) => !id.startsWith(ownId) && performance.now() - seenAt < PATIENCE_MS)

  return {
    isOversized: (record) => !writesParts && record.length > PART_BYTES,
    useParts: () => {
      writesParts = true
    },
    announce: async () => {
      if (mark === '') await appendAndTake(partAfter(last, `${nextNumber()} ${newId()} 0 2`))
    },
    read: async (from) => {
      if (!hasJustRead) await pull()
      hasJustRead = false
      if (hasGoneBack) return []
      noteSnapshot()
      // The last record stays, because `append` compares its index.
      wholes = wholes.filter(({ index }, at) => index >= from || at === wholes.length - 1)
      return wholes.filter(({ index }) => index >= from)
    },
    append: async ({ index, record }) => {
      if (record.length > MAX_WHOLE_BYTES) writesParts = true
      if (!writesParts) return await appendAndTake({ index, record })
      const id = newId()
      const parts = split(record)
      while (!hasGoneBack && index === nextNumber()) {
        // Without this wait, a series of small records would keep a large one from ever being finished.
        if (!attempts.has(id) && isOthersTurn()) {
          await pause(WAIT_MS)
          await pull()
          continue
        }
        const part = attempts.get(id)?.parts.length ?? 0
        const line = `${mark}${index} ${id} ${part} ${parts.length}`
        if (await appendAndTake(partAfter(last, line, parts.slice(part, part + 1)))) {
          if (part === parts.length - 1) return true
        } else if (!(await pull())) break
      }
      hasJustRead = true
      return false
    },
    trim,
  }
}
