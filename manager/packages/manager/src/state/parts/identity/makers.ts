import { isDeepStrictEqual } from 'node:util'
import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { StatePart } from '../../state-part.ts'

/** Who has made a credential. A node has the record of its join token. */
export interface MakerRecord {
  readonly type: 'maker-recorded'
  readonly kind: 'certificate' | 'join-rule' | 'node' | 'token'
  /** For an operator's certificate, its serial number. */
  readonly id: string
  /** The name of the operator, or of the user of `manager.as`. */
  readonly by: string
  /** The maker, and the operators that have made the maker's own certificate or rule, directly or not. */
  readonly operatorIds: readonly string[]
  /** The names of the other makers in that chain. A name outlasts the record of an operator, and a user has no id. */
  readonly names?: readonly string[]
  /** Set if the maker was a CI job of this join rule. */
  readonly rule?: string
  /** Set if the maker was limited to this zone. */
  readonly zone?: string
  /** Set for a certificate that `operator rm --revoke` has ended. */
  readonly isRevoked?: true
}

export type Makers = ImmutableMap<MakerRecord>

export const makerOf = (makers: Makers, kind: MakerRecord['kind'], id: string): MakerRecord | null =>
  makers.size === 0 ? null : lookUpEntry(makers, `${kind} ${id}`)

export const withoutMakers = (makers: Makers, kind: MakerRecord['kind'], ids: readonly string[]): Makers =>
  ids.reduce((left, id) => withoutEntry(left, `${kind} ${id}`), makers)

export function createdByFieldOf(
  makers: Makers,
  kind: MakerRecord['kind'],
  id: string,
): { readonly createdBy?: string } {
  const maker = makerOf(makers, kind, id)
  return maker === null ? {} : { createdBy: maker.by }
}

export const isCertificateRevoked = (makers: Makers, serial: string): boolean =>
  makerOf(makers, 'certificate', serial)?.isRevoked === true

/** Whether the operator of a zone has let the node in. That operator may own the machine. */
export const isNodeOfZoneOperator = (makers: Makers, nodeId: string): boolean =>
  makerOf(makers, 'node', nodeId)?.zone !== undefined

/** The makers of credentials. A record is dropped with its credential, so the limits on those also limit this state. */
export const makersStatePart: StatePart<Makers, MakerRecord, MakerRecord> = {
  initial: emptyImmutableMap(),
  decide: (makers, command) => (isDeepStrictEqual(makerOf(makers, command.kind, command.id), command) ? [] : [command]),
  evolve: (makers, event) => withEntry(makers, `${event.kind} ${event.id}`, event),
  history: (makers) => valuesOfMap(makers),
  readers: { none: 'The record of a maker gives no access.' },
  incidents: {
    breakIn: { unaffected: 'Operators, join tokens and join rules have their own steps.' },
    *restore(makers) {
      if ([...valuesOfMap(makers)].some(({ kind, operatorIds }) => kind === 'certificate' && operatorIds.length > 0))
        yield {
          step: {
            kind: 'operator',
            id: 'certificates',
            why: 'Certificates that operator rm --revoke has ended since work again. Repeat that command',
            command: ['operator', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'The records do not depend on the manager that stored them.' },
  },
  kinds: { 'maker-recorded': { effect: 'takes' } },
}
