import { isDeepStrictEqual } from 'node:util'
import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import { ClusterError, defaultIdentityLifetimeMs, type IdentityGrant } from '@leastwise/contract'
import type { StatePart } from '../../state-part.ts'
import type { IdentityUsePeriod } from './past-identities.ts'

export interface StoredIdentityGrant extends IdentityGrant {
  readonly audiences: readonly string[]
  readonly createdAt: number
  /** Set if the service belonged to the zone, or its name was free, when the grant was made. */
  readonly isOwned?: true
}

type GrantName = Pick<IdentityGrant, 'service' | 'zone'>

/** The period in which the nodes of a zone could get the JWTs and certificates of a service. */
type GrantPeriod = GrantName & Omit<IdentityUsePeriod, 'nodeId'>

interface RemovedNode {
  readonly nodeId: string
  readonly zone: string
  readonly at: number
}

/** What has ended, while its JWTs and certificates may still be valid. */
interface PastGrants {
  /** One entry for each name whose grant was revoked or replaced. */
  readonly ended: readonly GrantPeriod[]
  /** The membership does not keep the zone of a removed node. */
  readonly removedNodes: readonly RemovedNode[]
}

export interface IdentityGrants extends PastGrants {
  readonly byZone: ImmutableMap<readonly StoredIdentityGrant[]>
}

export type IdentityGrantCommand =
  | { readonly type: 'grant'; readonly grant: StoredIdentityGrant }
  | ({ readonly type: 'revoke'; readonly now: number } & GrantName)

export type IdentityGrantEvent =
  | { readonly type: 'identity-granted'; readonly grant: StoredIdentityGrant }
  | ({ readonly type: 'identity-revoked'; readonly at: number } & GrantName)
  | ({ readonly type: 'past-grants-kept' } & PastGrants)

// Limit: identities that are granted to one zone. Beyond it: `USAGE`.
const MAX_GRANTS_PER_ZONE = 256
// Limit: revoked identities, and removed nodes with identities, that `blast-radius` remembers.
// Allowed: `MAX_PAST_ENTRIES` of each. Beyond it: the oldest is forgotten.
const MAX_PAST_ENTRIES = 1000
const LONGEST_LIFETIME_MS = 86_400_000
const GRANT_OVERHEAD_BYTES = 128

const NO_GRANTS: readonly StoredIdentityGrant[] = []

/** The result is the same object for as long as the zone's grants do not change. */
export const identityGrantsOfZone = ({ byZone }: IdentityGrants, zone = ''): readonly StoredIdentityGrant[] =>
  lookUpEntry(byZone, zone) ?? NO_GRANTS

export const findIdentityGrant = (state: IdentityGrants, { service, zone }: GrantName): StoredIdentityGrant | null =>
  identityGrantsOfZone(state, zone).find((one) => one.service === service) ?? null

export const allIdentityGrants = ({ byZone }: IdentityGrants): readonly StoredIdentityGrant[] =>
  [...valuesOfMap(byZone)].flat()

function toPeriod(grant: StoredIdentityGrant, endedAt: number): GrantPeriod {
  const { service, zone, createdAt, lifetimeMs = defaultIdentityLifetimeMs(null) } = grant
  return { service, zone, createdAt, endedAt, lifetimeMs }
}

/** Lists present and past grants. A present grant counts as ended at `now`. */
export const listGrantPeriods = (state: IdentityGrants, now: number): readonly GrantPeriod[] => [
  ...allIdentityGrants(state).map((grant) => toPeriod(grant, now)),
  ...state.ended,
]

/** Lists the periods in which a node could use a grant. `zone` is undefined for a removed node. */
export function listGrantUsesOfNode(
  state: IdentityGrants,
  { nodeId, zone }: { readonly nodeId: string; readonly zone: string | undefined },
  now: number,
): readonly IdentityUsePeriod[] {
  const removed = state.removedNodes.find((one) => one.nodeId === nodeId)
  const until = removed?.at ?? Infinity
  return listGrantPeriods(state, now)
    .filter((period) => period.zone === (zone ?? removed?.zone) && period.createdAt <= until)
    .map((period) => ({ ...period, nodeId, endedAt: Math.min(period.endedAt, until) }))
}

/** Remembers a removed node, if it may have a JWT or a certificate from a grant. */
export function withRemovedNode(
  state: IdentityGrants,
  { nodeId, at }: Omit<RemovedNode, 'zone'>,
  zone = '',
): IdentityGrants {
  const hadGrant = state.ended.some((one) => one.zone === zone && one.endedAt + one.lifetimeMs > at)
  if (!hadGrant && identityGrantsOfZone(state, zone).length === 0) return state
  const recent = state.removedNodes.filter((one) => one.at + LONGEST_LIFETIME_MS > at)
  return { ...state, removedNodes: [...recent, { nodeId, zone, at }].slice(-MAX_PAST_ENTRIES) }
}

function withoutGrant(state: IdentityGrants, name: GrantName, at: number): IdentityGrants {
  const grant = findIdentityGrant(state, name)
  if (grant === null) return state
  const { service, zone } = grant
  const left = identityGrantsOfZone(state, zone).filter((one) => one !== grant)
  const unexpired = state.ended.filter(({ endedAt, lifetimeMs }) => endedAt + lifetimeMs > at)
  const period = toPeriod(grant, at)
  const earlier = unexpired.find((one) => one.service === service && one.zone === zone) ?? period
  const merged = { ...earlier, endedAt: at, lifetimeMs: Math.max(earlier.lifetimeMs, period.lifetimeMs) }
  return {
    ...state,
    byZone: left.length === 0 ? withoutEntry(state.byZone, zone) : withEntry(state.byZone, zone, left),
    ended: [...unexpired.filter((one) => one !== earlier), merged].slice(-MAX_PAST_ENTRIES),
  }
}

const sizeOf = (grant: StoredIdentityGrant | null): number =>
  grant === null ? 0 : JSON.stringify(grant).length + GRANT_OVERHEAD_BYTES

export const identityGrantsStatePart: StatePart<IdentityGrants, IdentityGrantCommand, IdentityGrantEvent> = {
  initial: { byZone: emptyImmutableMap(), ended: [], removedNodes: [] },

  decide(state, command): readonly IdentityGrantEvent[] {
    if (command.type === 'revoke') {
      const { service, zone, now: at } = command
      return findIdentityGrant(state, command) === null ? [] : [{ type: 'identity-revoked', service, zone, at }]
    }
    const { grant } = command
    const before = findIdentityGrant(state, grant)
    if (before === null && identityGrantsOfZone(state, grant.zone).length >= MAX_GRANTS_PER_ZONE)
      throw new ClusterError('USAGE', `the zone has ${MAX_GRANTS_PER_ZONE} identities; revoke one, or use another zone`)
    return isDeepStrictEqual({ ...before, createdAt: grant.createdAt }, grant)
      ? []
      : [{ type: 'identity-granted', grant }]
  },

  evolve(state, event) {
    if (event.type === 'past-grants-kept') return { ...state, ended: event.ended, removedNodes: event.removedNodes }
    if (event.type === 'identity-revoked') return withoutGrant(state, event, event.at)
    const { grant } = event
    const rest = withoutGrant(state, grant, grant.createdAt)
    return { ...rest, byZone: withEntry(rest.byZone, grant.zone, [...identityGrantsOfZone(rest, grant.zone), grant]) }
  },

  *history(state) {
    const { ended, removedNodes } = state
    for (const grant of allIdentityGrants(state)) yield { type: 'identity-granted', grant }
    if (ended.length + removedNodes.length > 0) yield { type: 'past-grants-kept', ended, removedNodes }
  },

  readers: { none: 'The identity of a service gives no secret of the cluster.' },

  incidents: {
    // The part `taskKeys` names the identities that a stolen worker has.
    breakIn: (state, { isManager }) =>
      (isManager ? allIdentityGrants(state) : []).map(({ service, zone }) => ({
        step: {
          kind: 'grant',
          id: `identity ${service}.${zone}`,
          why: 'the manager may have granted this identity, or added an audience; check it',
          command: ['identity', 'ls'],
        },
      })),
    // The backup cannot show whether a grant was made after it.
    restore: ({ byZone }) => [
      {
        step: {
          kind: 'grant',
          id: 'identities',
          why: `${byZone.size > 0 ? 'Grants of identities that were revoked since are valid again. Revoke them. ' : ''}Grants of identities that were made since are lost, so run stops a program that needs one. Repeat identity grant`,
          command: ['identity', 'ls'],
        },
      },
    ],
    retirement: { unaffected: 'Grants do not depend on the manager that made them.' },
  },

  kinds: {
    // A grant can replace one that had more audiences.
    'identity-granted': { effect: 'takes' },
    'identity-revoked': { effect: 'takes' },
    'past-grants-kept': { effect: 'snapshot-only' },
  },

  sizeChange(state, event) {
    if (event.type === 'identity-granted') return sizeOf(event.grant) - sizeOf(findIdentityGrant(state, event.grant))
    return event.type === 'identity-revoked' ? -sizeOf(findIdentityGrant(state, event)) : 0
  },
}
