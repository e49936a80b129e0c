// The events that the CA adds to each commit by itself: it stores the time, drops expired evictions, and ends a root
// rotation that waits for nobody.

import { evictionBook, evictionsIn, MAX_EVICTIONS } from '../../../eviction/eviction-book.ts'
import { type CaEvent, type CaState, type CaTimes, evolveCa, isNeedless } from './ca-events.ts'
import { decideRotationEnd } from './ca-rotation.ts'
import { decideShorterLead, decideStoredTime, STORE_TIME_EVERY_MS } from './ca-time.ts'

/** Returns the events of one commit, or throws to refuse it. It runs again if another process has written first. */
export type Decide = (state: CaState, times: CaTimes) => readonly CaEvent[]

/** The book is searched for needless entries, which revoke expired certificates, whenever it grows by this many. */
const CLEANUP_STEP = MAX_EVICTIONS / 16

/** Returns a decision that drops the needless entries of a large book, such as release 0.7 may have left. */
function createCleanup(): Decide {
  let cleanSize = 0
  return ({ book }, { trustedTime }) => {
    cleanSize = Math.min(cleanSize, book.size)
    if (book.size < cleanSize + CLEANUP_STEP) return []
    for (const eviction of evictionsIn(book))
      if (isNeedless(eviction)) return [{ type: 'ended-forgotten', now: trustedTime, dropsNeedless: true }]
    cleanSize = book.size
    return []
  }
}

/** Returns a function that adds the due housekeeping to a decision. */
export function createHousekeeping(
  openedAt: number,
  readTimes: () => CaTimes,
): (decide: Decide) => (state: CaState) => readonly CaEvent[] {
  const decideCleanup = createCleanup()
  const decideChores: Decide = (state, times) => {
    const events: CaEvent[] = []
    // A restored state has lower numbers than the lists that machines have seen. The time of this start is higher.
    if (state.listNumber < openedAt) events.push({ type: 'counters-raised', listNumber: openedAt })
    if (state.crlNumber < openedAt) events.push({ type: 'counters-raised', crlNumber: openedAt })
    if (times.trustedTime - state.storedTime >= STORE_TIME_EVERY_MS) {
      events.push(decideStoredTime(state, times))
      events.push(...evictionBook.decide(state.book, { type: 'forget-ended', now: times.trustedTime }))
    }
    return [...events, ...decideShorterLead(state, times), ...decideCleanup(state, times)]
  }
  return (decide) => (storedState) => {
    const times = readTimes()
    const chores = decideChores(storedState, times)
    const state = chores.reduce(evolveCa, storedState)
    const events = decide(state, times)
    const isRotating = state.authority.phase === 'rotating' || events.some(({ type }) => type === 'rotation-started')
    const rotationEnd = isRotating ? decideRotationEnd(events.reduce(evolveCa, state), times) : []
    return [...chores, ...events, ...rotationEnd]
  }
}
