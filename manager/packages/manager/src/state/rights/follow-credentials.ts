import { withoutEntry } from '@leastwise/base'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { listOperators, type OperatorRecord, operatorWithId } from '@leastwise/membership/operator/operators.ts'
import type { ClusterEvent, ClusterState } from '../cluster-state.ts'
import { type MakerRecord, makerOf, makersStatePart, withoutMakers } from '../parts/identity/makers.ts'
import { jobOf } from '../parts/identity/rights.ts'

/** Returns the CI jobs among the operators, oldest first. Jobs that an operator has removed are left out. */
export const listJobs = ({ operators, rights }: ClusterState, rule?: string): readonly OperatorRecord[] =>
  listOperators(operators).filter(({ operatorId, eviction }) => {
    const job = jobOf(rights, operatorId)
    return job !== undefined && eviction === null && (rule ?? job.rule) === job.rule
  })

const serialsOf = ({ operators }: ClusterState, operatorId: string): readonly string[] =>
  operatorWithId(operators, operatorId)?.certificates.map(({ serial }) => serial) ?? []

/** Drops the rights and makers of the credentials that an event has dropped. A new node gets the maker of its token. */
export function followCredentials(
  before: ClusterState,
  after: ClusterState,
  { event }: Extract<ClusterEvent, { readonly event: unknown }>,
): ClusterState {
  if (after.makers.size + after.rights.size === 0) return after
  const without = (kind: MakerRecord['kind'], ids: readonly string[]): ClusterState => ({
    ...after,
    makers: withoutMakers(after.makers, kind, ids),
  })
  if (event.type === 'tokens-pruned') return without('token', event.ids)
  if (event.type === 'join-rule-removed') return without('join-rule', [event.name])
  if (event.type === 'node-evicted') return without('node', [event.nodeId])
  if (event.type === 'operator-certificate-recorded') {
    const kept = serialsOf(after, event.operatorId)
    const dropped = serialsOf(before, event.operatorId).filter((serial) => !kept.includes(serial))
    return without('certificate', dropped)
  }
  if (event.type === 'operators-pruned') {
    const dropped = event.operatorIds.flatMap((id) => serialsOf(before, id))
    const rights = event.operatorIds.reduce((left, id) => withoutEntry(left, id), after.rights)
    return { ...without('certificate', dropped), rights }
  }
  if (event.type !== 'node-admitted') return after
  const maker = makerOf(after.makers, 'token', nodeOf(after.membership, event.nodeId)?.tokenId ?? '')
  if (maker === null) return after
  return { ...after, makers: makersStatePart.evolve(after.makers, { ...maker, kind: 'node', id: event.nodeId }) }
}
