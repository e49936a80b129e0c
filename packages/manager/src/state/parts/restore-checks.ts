import { emptyImmutableMap, type ImmutableMap, lookUpEntry, valuesOfMap, withEntry } from '@leastwise/base'
import type { StatePart } from '../state-part.ts'

/**
 * Says that reported copies are not adopted any more, until the next restore. The subject is `node ID` for a node that
 * has been compared with the restored log, or `service NAME` for a service that was removed after the restore.
 */
export interface RestoreCheck {
  readonly type: 'restore-checked'
  readonly subject: string
  readonly at: number
}

export type RestoreChecks = ImmutableMap<RestoreCheck>

export const RESTORE_CHECKS_GENERATION = 5
const CHECK_SIZE_BYTES = 192

export const isCheckedSince = (checks: RestoreChecks, subject: string, since: number): boolean =>
  (lookUpEntry(checks, subject)?.at ?? 0) >= since

export const restoreChecksStatePart: StatePart<RestoreChecks, RestoreCheck, RestoreCheck> = {
  initial: emptyImmutableMap(),
  decide: (checks, command) => (isCheckedSince(checks, command.subject, command.at) ? [] : [command]),
  evolve: (checks, event) => withEntry(checks, event.subject, event),
  history: (checks) => valuesOfMap(checks),
  readers: { none: 'A check after a restore gives no access.' },
  incidents: {
    breakIn: { unaffected: 'A check gives no right.' },
    restore: { unaffected: 'A check counts only if it is later than the last restore.' },
    retirement: { unaffected: 'Checks do not depend on the manager that made them.' },
  },
  kinds: { 'restore-checked': { effect: 'gives', generation: RESTORE_CHECKS_GENERATION } },
  sizeChange: (checks, { subject }) => (lookUpEntry(checks, subject) === null ? CHECK_SIZE_BYTES : 0),
}
