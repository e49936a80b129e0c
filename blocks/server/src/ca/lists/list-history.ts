// What each recent list of a CA has added, so that a machine gets only the evictions that it lacks.
// A step is one version of the list. A machine names its version by a mark, and that step is the base of its next list.
// Whenever the base is unknown or in doubt, the machine gets the whole list.

import { createHash } from 'node:crypto'
import { encodeEviction, entriesOf, isCoveredByNode } from '@leastwise/identity/eviction/eviction-codec.ts'
import { encodeListRoots } from '@leastwise/identity/eviction/lists/list-roots.ts'
import { type EvictionBook, evictionsSince, packedIn } from '@leastwise/membership/eviction/eviction-book.ts'

// A mark is a text of two fields, without a separator. The table gives them in their order.

// Specification: mark of the list of a CA
// - hash: 12 hex digits, from the number, the evictions and the roots of the list. The number alone would not do,
//   because a restored CA can repeat it
// - hour: the hour of signing since 1970, in 6 hex digits. So the mark of an unchanged list changes once an hour

// Limit: changes of the list of `openCa` that a machine may miss.
// Beyond it: it gets the whole list, as after each start.
const KEPT_LISTS = 1024
// Limit: evictions of `openCa` that a machine may miss. Beyond it: it gets the whole list.
const KEPT_ENTRIES = 4096

const HASH_LENGTH = 12
const HOUR_LENGTH = 6
const HOUR_MS = 3_600_000

/** What an eviction list says. `number` is its sequence number, and `roots` is the PEM of the roots in it. */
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
/** Returns `NaN` for a malformed mark, so that each comparison with it fails. */
const hourIn = (mark: string): number => Number.parseInt(mark.slice(HASH_LENGTH), 16)

export const markOf = ({ hash }: ListStep, signedAt: number): string =>
  hash.slice(0, HASH_LENGTH) + hourOf(signedAt).toString(16).padStart(HOUR_LENGTH, '0')

/** Whether the list of this mark was signed in the hour of `at`, or later. */
export const isSignedSince = (mark: string, at: number): boolean => hourIn(mark) >= hourOf(at)

/** A change replaces one row of the book, so only that row is hashed again. */
const rowDigests = new WeakMap<object, Uint8Array>()

/** Hashes all that a list says. The book keeps its encoded entries in buckets, which are grouped into rows. */
function hashOf({ number, book, roots }: Listed): string {
  const listHash = createHash('sha256').update(`${number} ${roots}`)
  for (const row of book.details.rows) {
    if (row === null) continue
    const digest =
      rowDigests.get(row) ??
      createHash('sha256')
        .update(Buffer.concat(row.filter(isFilled)))
        .digest()
    rowDigests.set(row, digest)
    listHash.update(digest)
  }
  return listHash.digest('hex')
}

const isFilled = (bucket: Uint8Array | null): bucket is Uint8Array => bucket !== null
/** A list needs no entry for a certificate whose whole node is evicted. */
const isListed = (entry: Uint8Array): boolean => !isCoveredByNode(entry)

/** Returns the entries that are new in `newBook`, or null if they are too many to keep. */
function addedEntries(formerBook: EvictionBook, newBook: EvictionBook): readonly Uint8Array[] | null {
  const added: Uint8Array[] = []
  for (const eviction of evictionsSince(formerBook, newBook)) {
    const entry = encodeEviction(eviction)
    if (isListed(entry)) added.push(entry)
    if (added.length > KEPT_ENTRIES) return null
  }
  return added
}

/** Keeps the newest steps, within both limits. The oldest of them serves only as a base. */
function withoutOldSteps(steps: readonly ListStep[]): ListStep[] {
  let entryCount = 0
  // This counts from the newest step back, and stops at the step that exceeds the limit.
  const oldestIndex = steps.findLastIndex((step) => {
    entryCount += step.added.length
    return entryCount > KEPT_ENTRIES
  })
  // The index is -1 if all steps fit. One step more than `KEPT_LISTS` stays, as the base of the others.
  return steps.slice(Math.max(0, oldestIndex)).slice(-KEPT_LISTS - 1)
}

const allEntriesOf = (book: EvictionBook): readonly Uint8Array[] =>
  [...packedIn(book)].flatMap((packed) => [...entriesOf(packed)].filter(isListed))

/** Returns the encoded entries of a whole list. */
const wholeListOf = ({ book, roots }: Omit<Listed, 'number'>): readonly Uint8Array[] => [
  ...allEntriesOf(book),
  ...encodeListRoots(roots).map(encodeEviction),
]

/** @param first - The list at the start. The machines still have it if the process was only restarted. */
export function createListHistory(first: Listed): ListHistory {
  let { book } = first
  let currentStep: ListStep = { number: first.number, roots: first.roots, hash: hashOf(first), added: [] }
  let steps = [currentStep]
  const entriesAfter = (base: ListStep): readonly Uint8Array[] =>
    steps.slice(steps.indexOf(base) + 1).flatMap(({ added }) => added)
  return {
    record: (listed) => {
      const formerBook = book
      const { number, roots } = listed
      book = listed.book
      // The book is immutable, so the same object with the same number needs no new hash.
      const hash = book === formerBook && number === currentStep.number ? currentStep.hash : hashOf(listed)
      if (hash === currentStep.hash) return currentStep
      // The content has changed. If the number has not risen with it, this list does not continue the last one.
      const added = number > currentStep.number ? addedEntries(formerBook, book) : null
      currentStep = { number, roots, hash, added: added ?? [] }
      // If the difference is unknown or too large, no earlier step can be continued, and the history begins again.
      steps = added === null ? [currentStep] : withoutOldSteps([...steps, currentStep])
      return currentStep
    },
    baseOf: (mark, now) => {
      // A mark from the future shows that the clocks were ahead. The machine may then have dropped evictions as
      // expired, and the whole list brings them back. One hour is allowed for the difference between servers' clocks.
      if (!(hourIn(mark) <= hourOf(now) + 1)) return undefined
      const wantedHash = mark.slice(0, HASH_LENGTH)
      // A step with the number 0 cannot be a base, because a signed list with the base 0 counts as whole.
      return steps.findLast(({ hash, number }) => hash.startsWith(wantedHash) && number > 0)
    },
    entries: (base) => {
      if (base === undefined) return wholeListOf({ book, roots: currentStep.roots })
      // The roots travel as entries too. A machine whose base has the same roots needs none.
      const changedRoots =
        base.roots === currentStep.roots ? [] : encodeListRoots(currentStep.roots).map(encodeEviction)
      return [...entriesAfter(base), ...changedRoots]
    },
  }
}
