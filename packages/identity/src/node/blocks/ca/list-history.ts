// What each recent list of a CA has added, so that a machine gets only the evictions that it lacks.

import { createHash } from 'node:crypto'
import { type EvictionBook, evictionsSince, packedIn } from '../../../eviction/eviction-book.ts'
import { encodeEviction, entriesOf, isCoveredByNode } from '../../../eviction/eviction-codec.ts'
import { encodeListRoots } from '../list-roots.ts'

// Table (mark of the list of a CA):
// - hash | 12 hex digits, from the number, the evictions and the roots of the list. The number alone would not do,
//   because a restored CA can repeat it
// - hour | the hour of signing since 1970, in 6 hex digits. So the mark of an unchanged list changes once an hour

// Limit (Formats): changes of the list of `openCa` that a machine may miss | $ | it gets the whole list, as after each start
const KEPT_LISTS = 1024
// Limit (Formats): evictions of `openCa` that a machine may miss | $ | it gets the whole list
const KEPT_ENTRIES = 4096

const HASH_LENGTH = 12
const HOUR_LENGTH = 6
const HOUR_MS = 3_600_000

/** What a list says. `roots` is the PEM for `encodeListRoots`. */
export interface Listed {
  readonly number: number
  readonly book: EvictionBook
  readonly roots: string
}

/** A recent list, with the encoded entries that it has added to the one before. */
export interface ListStep extends Omit<Listed, 'book'> {
  readonly hash: string
  readonly added: readonly Uint8Array[]
}

export interface ListHistory {
  /** Makes this list the current one, and returns its step. An unchanged list keeps its step. */
  readonly record: (listed: Listed) => ListStep
  /** Returns the step that the current list can continue for the holder of this mark. */
  readonly baseOf: (mark: string, now: number) => ListStep | undefined
  /** Returns the encoded entries of the current list. With a base, these are only the later ones. */
  readonly entries: (base?: ListStep) => readonly Uint8Array[]
}

const hourOf = (ms: number): number => Math.floor(ms / HOUR_MS)

export const markOf = ({ hash }: ListStep, signedAt: number): string =>
  hash.slice(0, HASH_LENGTH) + hourOf(signedAt).toString(16).padStart(HOUR_LENGTH, '0')

/** Whether the list of this mark was signed in the hour of `at`, or later. */
export const isSignedSince = (mark: string, at: number): boolean =>
  Number.parseInt(mark.slice(HASH_LENGTH), 16) >= hourOf(at)

/** A change replaces one row of the book, so only that row is hashed again. */
const rowDigests = new WeakMap<object, Uint8Array>()

function hashOf({ number, book, roots }: Listed): string {
  const whole = createHash('sha256').update(`${number} ${roots}`)
  for (const row of book.details.rows) {
    if (row === null) continue
    const digest =
      rowDigests.get(row) ??
      createHash('sha256')
        .update(Buffer.concat(row.filter(isFilled)))
        .digest()
    rowDigests.set(row, digest)
    whole.update(digest)
  }
  return whole.digest('hex')
}

const isFilled = (bucket: Uint8Array | null): bucket is Uint8Array => bucket !== null
const isListed = (entry: Uint8Array): boolean => !isCoveredByNode(entry)

/** Returns the entries that are new in `after`, or null if they are too many to keep. */
function addedEntries(before: EvictionBook, after: EvictionBook): readonly Uint8Array[] | null {
  const added: Uint8Array[] = []
  for (const eviction of evictionsSince(before, after)) {
    const entry = encodeEviction(eviction)
    if (isListed(entry) && added.push(entry) > KEPT_ENTRIES) return null
  }
  return added
}

/** @param first - The list at the start. The machines still have it if the process was only restarted. */
export function createListHistory(first: Listed): ListHistory {
  let { book } = first
  let current: ListStep = { number: first.number, roots: first.roots, hash: hashOf(first), added: [] }
  let steps = [current]
  return {
    record: (listed) => {
      const before = book
      const { number, roots } = listed
      book = listed.book
      const hash = book === before && number === current.number ? current.hash : hashOf(listed)
      if (hash === current.hash) return current
      // A number that has not risen belongs to another history.
      const added = number > current.number ? addedEntries(before, book) : null
      current = { number, roots, hash, added: added ?? [] }
      let kept = 0
      const tooOld = [...steps, current].findLastIndex((step) => (kept += step.added.length) > KEPT_ENTRIES)
      steps = added === null ? [current] : [...steps.slice(Math.max(0, tooOld)), current].slice(-KEPT_LISTS - 1)
      return current
    },
    baseOf: (mark, now) => {
      // While the clocks were ahead, the machine may have dropped evictions as expired. The whole list returns them.
      if (!(Number.parseInt(mark.slice(HASH_LENGTH), 16) <= hourOf(now) + 1)) return undefined
      const wanted = mark.slice(0, HASH_LENGTH)
      // With the base 0, a part would pass for the whole list.
      return steps.findLast(({ hash, number }) => hash.startsWith(wanted) && number > 0)
    },
    entries: (base) => [
      ...(base === undefined
        ? [...packedIn(book)].flatMap((packed) => [...entriesOf(packed)].filter(isListed))
        : steps.slice(steps.indexOf(base) + 1).flatMap(({ added }) => added)),
      ...(base?.roots === current.roots ? [] : encodeListRoots(current.roots).map(encodeEviction)),
    ],
  }
}
