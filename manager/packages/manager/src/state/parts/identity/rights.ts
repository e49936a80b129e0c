import { createHash } from 'node:crypto'
import { emptyImmutableMap, type ImmutableMap, lookUpEntry, valuesOfMap, withEntry } from '@leastwise/base'
import { ClusterError, type OperatorRights } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import type { StatePart } from '../../state-part.ts'

/** What a platform's JWT says about a job, for the audit trail. */
export interface JobRun {
  readonly run?: string
  readonly actor?: string
}

/** The limit of one operator. It is stored in the entry that admits the operator, and never changes. */
export interface OperatorLimited {
  readonly type: 'operator-limited'
  readonly operatorId: string
  readonly rights: OperatorRights
  /** For a CI job: its join rule, and the hash that identifies its JWT or its pod. */
  readonly job?: { readonly rule: string; readonly instance: string } & JobRun
}

export type OperatorLimits = ImmutableMap<OperatorLimited>

export const rightsOf = (limits: OperatorLimits, operatorId: string): OperatorRights =>
  lookUpEntry(limits, operatorId)?.rights ?? {}

export const jobOf = (limits: OperatorLimits, operatorId: string): OperatorLimited['job'] =>
  lookUpEntry(limits, operatorId)?.job

export const hasAllRights = ({ zone, readOnly, publishOnly }: OperatorRights): boolean =>
  zone === undefined && readOnly !== true && publishOnly !== true

/** Validated rights. `publishOnly` is always stored with `readOnly`. */
export interface StoredRights {
  readonly zone?: string
  readonly ownZoneOnly?: true
  readonly readOnly?: true
  readonly publishOnly?: true
}

/** Validates rights, and returns them without other members. */
export function parseRights({ zone, ownZoneOnly, readOnly, publishOnly }: OperatorRights): StoredRights {
  if (zone === undefined) {
    if (ownZoneOnly === true)
      throw new ClusterError('USAGE', 'ownZoneOnly (--own-zone-only) hides the other zones; name the own zone too')
    if (publishOnly === true) return { readOnly: true, publishOnly }
    return readOnly === true ? { readOnly } : {}
  }
  if (publishOnly === true)
    throw new ClusterError('USAGE', 'a publication is for all zones; leave out the zone or publish-only')
  if (readOnly === true)
    throw new ClusterError(
      'USAGE',
      'a read-only operator reads the lists of all zones; leave out the zone or read-only',
    )
  return { zone: parseZone(zone), ...(ownZoneOnly === true ? { ownZoneOnly } : {}) }
}

/**
 * Returns the fingerprint under which a certificate is recorded. With `ownZoneOnly` it is a derived one, so that a
 * reader that ignores this limit finds no certificate, and refuses the identity.
 */
export const recordedFingerprintOf = ({ ownZoneOnly }: OperatorRights, fingerprint: string): string =>
  ownZoneOnly === true ? createHash('sha256').update(`own zone only ${fingerprint}`).digest('hex') : fingerprint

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
  kinds: { 'operator-limited': { effect: 'gives' } },
}
