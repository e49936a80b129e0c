// Revokes single certificates of a node that stays a member: after a change of its role, when a join withholds one, and
// when its record has no room for a further one. So each valid certificate is either in the record or revoked.
//
// `evolveCa` also revokes certificates when it applies a stored event, as release 0.7 does. But it cannot refuse when
// the book of evictions is full, and knows only the stored time. So these decisions come first.
// `past` is a time that has certainly passed, even if the clock is ahead.

import { IdentityError } from '../../../errors.ts'
import type { EvictionReason } from '../../../eviction/eviction.ts'
import { evictionBook, evictionsIn, MAX_EVICTIONS } from '../../../eviction/eviction-book.ts'
import { ofCertificates } from '../../../eviction/evictions-from.ts'
import { hasFullRecord, hasOutlived, lifetimesPassed } from '../../../membership/lifetimes-passed.ts'
import { EVICTION_MARGIN_MS } from '../../../membership/membership.ts'
import { nodeOf } from '../../../membership/membership-state.ts'
import type { LiveCertificate } from '../../../membership/node-record.ts'
import { type CaEvent, type CaState, type CaTimes, isNeedless } from './ca-events.ts'

/** The last sixteenth of the list stays free for `evict` and `setRole`. */
// Limit (Members): evictions at which no renewal may replace a valid certificate | $ | `EVICTIONS_FULL`
const MAX_BEFORE_RENEWAL: number = 15 * 2 ** 16

/** The book is searched for needless entries, which revoke expired certificates, whenever it grows by this many. */
const CLEANUP_STEP = MAX_EVICTIONS / 16

/**
 * Evicts certificates. This includes those that have just expired, because the clock may be some hours ahead.
 *
 * @throws IdentityError `EVICTIONS_FULL`
 */
export function decideWithdrawal(
  { book }: CaState,
  certificates: readonly LiveCertificate[],
  reason: EvictionReason,
  { now, past }: CaTimes,
): readonly CaEvent[] {
  const evictions = certificates
    .filter(({ notAfter }) => notAfter + EVICTION_MARGIN_MS >= past)
    .flatMap((certificate) => {
      const revokedAt = Math.floor(Math.min(now, certificate.notAfter) / 1000) * 1000
      return ofCertificates([certificate], reason, revokedAt)
    })
  return evictions.length === 0 ? [] : evictionBook.decide(book, { type: 'add', evictions })
}

/**
 * Makes room for a further certificate in the record of a node. A certificate that may be valid is evicted, because a
 * later demotion could not name it.
 *
 * @throws IdentityError `EVICTIONS_FULL`
 */
export function decideRoom(state: CaState, nodeId: string, times: CaTimes): readonly CaEvent[] {
  const node = nodeOf(state.members, nodeId)
  if (node === null || !hasFullRecord(node)) return []
  const oldest = node.certificates.slice(0, 1)
  // The oldest certificate has not expired yet.
  if (lifetimesPassed(node, 0, times.now) < 1) {
    const events = decideWithdrawal(state, oldest, 'superseded', times)
    if (events.length === 0 || state.book.size < MAX_BEFORE_RENEWAL) return events
    throw new IdentityError(
      'EVICTIONS_FULL',
      'the eviction list has no room to revoke the certificate that this renewal replaces; renew after half of the lifetime',
    )
  }
  // `evolveCa` evicts the oldest certificate, unless it has expired by the stored time. That time may be behind.
  const hasExpiredByStoredTime = oldest.every(({ notAfter }) => notAfter < state.past)
  if (hasExpiredByStoredTime || !hasOutlived(node, 0, times.now)) return []
  // Storing the node without its long-expired certificates avoids that needless eviction.
  const { accepted: _derived, ...facts } = node
  const certificates = node.certificates.filter((_, index) => !hasOutlived(node, index, times.now))
  return [{ type: 'node-restored', node: { ...facts, certificates } }]
}

/** Returns a decision that drops the needless entries of a large book, such as release 0.7 may have left. */
export function createCleanup(): (state: CaState, times: CaTimes) => readonly CaEvent[] {
  let cleanSize = 0
  return ({ book }, { past }) => {
    cleanSize = Math.min(cleanSize, book.size)
    if (book.size < cleanSize + CLEANUP_STEP) return []
    for (const eviction of evictionsIn(book))
      if (isNeedless(eviction)) return [{ type: 'ended-forgotten', now: past, dropsNeedless: true }]
    cleanSize = book.size
    return []
  }
}
