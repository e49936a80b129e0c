// Reads the states of a CA that earlier releases have stored.

import type { Eviction } from '@leastwise/identity/eviction/eviction.ts'
import { EVICTION_MARGIN_MS, MAX_EVICTIONS } from '@leastwise/identity/eviction/eviction.ts'
import { type EvictionBook, evictionsIn } from '@leastwise/membership/eviction/eviction-book.ts'

/**
 * Whether an eviction is needless, because its certificate had expired already when a renewal evicted it. Release 0.7
 * has stored such evictions after an outage. An event with `dropsNeedless` removes them from the book.
 */
export const isNeedless = ({ reason, at, until }: Eviction): boolean =>
  reason === 'superseded' && until - EVICTION_MARGIN_MS < at

/** The book is searched whenever it grows by this many entries. */
const SEARCH_STEP = MAX_EVICTIONS / 16

/** Returns a test of whether a large book has needless evictions. */
export function createNeedlessSearch(): (book: EvictionBook) => boolean {
  // The size of the book when a search last found nothing. It follows a book that shrinks.
  let sizeAtLastSearch = 0
  return (book) => {
    sizeAtLastSearch = Math.min(sizeAtLastSearch, book.size)
    if (book.size < sizeAtLastSearch + SEARCH_STEP) return false
    for (const eviction of evictionsIn(book)) if (isNeedless(eviction)) return true
    sizeAtLastSearch = book.size
    return false
  }
}
