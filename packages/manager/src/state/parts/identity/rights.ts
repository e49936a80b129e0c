import { emptyImmutableMap, type ImmutableMap, lookUpEntry, valuesOfMap, withEntry } from '@leastwise/base'
import { ClusterError, type OperatorRights } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'

/** The limit of one operator. It is stored in the entry that admits the operator, and never changes. */
export interface OperatorLimited {
  readonly type: 'operator-limited'
  readonly operatorId: string
  readonly rights: OperatorRights
  /** For a CI job: its join rule, and the hash that identifies its JWT or its pod. */
  readonly job?: { readonly rule: string; readonly instance: string }
}

export type OperatorLimits = ImmutableMap<OperatorLimited>

/** An older manager would give all rights to every operator. */
export const RIGHTS_GENERATION = 5

export const rightsOf = (limits: OperatorLimits, operatorId: string): OperatorRights =>
  lookUpEntry(limits, operatorId)?.rights ?? {}

export const jobOf = (limits: OperatorLimits, operatorId: string): OperatorLimited['job'] =>
  lookUpEntry(limits, operatorId)?.job

export const hasAllRights = ({ zone, readOnly }: OperatorRights): boolean => zone === undefined && readOnly !== true

/** Validates rights, and returns them without other members. */
export function parseRights({ zone, readOnly }: OperatorRights): { readonly zone?: string; readonly readOnly?: true } {
  if (readOnly !== true) return zone === undefined ? {} : { zone: parseZone(zone) }
  if (zone === undefined) return { readOnly }
  throw new ClusterError('USAGE', 'a read-only operator reads the lists of all zones; leave out the zone or read-only')
}

/** The operators that do not have all rights. The limit on operators also limits this state. */
export const rightsStatePart: StatePart<OperatorLimits, OperatorLimited, OperatorLimited> = {
  initial: emptyImmutableMap(),
  decide: (limits, command) => (lookUpEntry(limits, command.operatorId) === null ? [command] : []),
  evolve: (limits, event) => withEntry(limits, event.operatorId, event),
  history: (limits) => valuesOfMap(limits),
  readers: { none: 'A limit gives no access.' },
  incidents: {
    breakIn: { unaffected: 'The operators have their own steps.' },
    restore: { unaffected: 'A limit is in the same log entry as its operator.' },
    retirement: { unaffected: 'Limits do not depend on the manager that stored them.' },
  },
  kinds: { 'operator-limited': { effect: 'gives', generation: RIGHTS_GENERATION } },
}
