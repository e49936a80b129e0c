// Release 0.7 has stored evictions of certificates that had expired already. A CA with a large book drops them.
import { expect, it } from 'vitest'
import {
  evictionBook,
  evictionsIn,
  withoutEvictions,
} from '../../../../../blocks/membership/src/eviction/eviction-book.ts'
import { createNeedlessSearch, isNeedless } from '../../../../../blocks/server/src/ca/state/older-data.ts'
import type { Eviction } from '../../../../../packages/identity/src/eviction/eviction.ts'
import { EVICTION_MARGIN_MS } from '../../../../../packages/identity/src/eviction/eviction.ts'

const AT = Date.UTC(2026, 0, 1)
const LARGE_BOOK = 65_536

const superseded = (number: number, expiresAt: number): Eviction => ({
  kind: 'certificate',
  serial: (0x1000_0000 + number).toString(16),
  issuerKeyId: null,
  reason: 'superseded',
  at: AT,
  until: expiresAt + EVICTION_MARGIN_MS,
})

const withEvictions = (book: typeof evictionBook.initial, evictions: readonly Eviction[]) =>
  evictionBook.evolve(book, { type: 'evictions-added', evictions, sequence: book.sequence + 1 })

it('finds an eviction of an expired certificate once the book is large, and drops only that', () => {
  const hasNeedless = createNeedlessSearch()
  const needed = Array.from({ length: LARGE_BOOK - 2 }, (_, index) => superseded(index + 2, AT))
  const almostLarge = withEvictions(evictionBook.initial, [superseded(0, AT - 1000), ...needed])
  expect(hasNeedless(almostLarge)).toBe(false)

  const large = withEvictions(almostLarge, [superseded(1, AT)])
  expect(hasNeedless(large)).toBe(true)

  const cleaned = withoutEvictions(large, isNeedless)
  expect(cleaned.size).toBe(LARGE_BOOK - 1)
  expect([...evictionsIn(cleaned)].every(({ until }) => until === AT + EVICTION_MARGIN_MS)).toBe(true)
})
