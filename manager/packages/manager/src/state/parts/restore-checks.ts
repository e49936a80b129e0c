import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import { decodeMark, encodeMark, isPassingMark } from '../restores/mark-codec.ts'
import type { StatePart } from '../state-part.ts'

/** The stored form of a mark. `mark-codec.ts` has the subjects. */
export interface RestoreCheck {
  readonly type: 'restore-checked'
  readonly subject: string
  readonly at: number
}

export type RestoreChecks = ImmutableMap<RestoreCheck>

const PRUNED_SUBJECT = encodeMark({ kind: 'pruned' })

const MIN_CHECK_BYTES = 192
const BYTES_WITHOUT_SUBJECT = 112

export const timeOfSubject = (checks: RestoreChecks, subject: string): number => lookUpEntry(checks, subject)?.at ?? 0

const isPassing = ({ subject }: RestoreCheck): boolean => isPassingMark(decodeMark(subject))

/** A snapshot of an older release can have a pruned mark after the mark that prunes it. */
const isPruned = (checks: RestoreChecks, check: RestoreCheck): boolean =>
  isPassing(check) && timeOfSubject(checks, PRUNED_SUBJECT) >= check.at

const listPrunedBy = (checks: RestoreChecks, { subject, at }: RestoreCheck): readonly RestoreCheck[] =>
  subject === PRUNED_SUBJECT ? [...valuesOfMap(checks)].filter((one) => isPassing(one) && one.at <= at) : []

const sizeOf = ({ subject }: RestoreCheck): number => Math.max(MIN_CHECK_BYTES, BYTES_WITHOUT_SUBJECT + subject.length)

export const restoreChecksStatePart: StatePart<RestoreChecks, RestoreCheck, RestoreCheck> = {
  initial: emptyImmutableMap(),
  decide: (checks, command) => (timeOfSubject(checks, command.subject) >= command.at ? [] : [command]),
  evolve: (checks, event) =>
    isPruned(checks, event)
      ? checks
      : listPrunedBy(checks, event).reduce(
          (rest, { subject }) => withoutEntry(rest, subject),
          withEntry(checks, event.subject, event),
        ),
  history: (checks) => valuesOfMap(checks),
  readers: { none: 'A check after a restore gives no access.' },
  incidents: {
    breakIn: { unaffected: 'A check gives no right.' },
    restore: { unaffected: 'A check counts only if it is later than the last restore. `planRestore` adds the marks.' },
    retirement: { unaffected: 'Checks do not depend on the manager that made them.' },
  },
  kinds: { 'restore-checked': { effect: 'gives' } },
  sizeChange: (checks, event) =>
    listPrunedBy(checks, event).reduce(
      (sum, one) => sum - sizeOf(one),
      isPruned(checks, event) || lookUpEntry(checks, event.subject) !== null ? 0 : sizeOf(event),
    ),
}
