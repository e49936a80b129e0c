import { emptyImmutableMap, type ImmutableMap, lookUpEntry, valuesOfMap, withEntry } from '@leastwise/base'
import { longestIdentityLifetimeMs } from '@leastwise/contract'

/** The period in which a node could get the JWTs and certificates of a service. */
export interface IdentityUsePeriod {
  readonly nodeId: string
  readonly service: string
  readonly createdAt: number
  readonly endedAt: number
  /** The longest validity of a JWT or certificate that was issued at `endedAt`. */
  readonly lifetimeMs: number
}

/**
 * The identities of tasks that were removed from the task list, grouped by the hour in which the identities expire. An
 * expired group is dropped in one step. In a group, the tasks of one node and service share an entry, so even a large
 * number of short tasks needs little space.
 */
export type PastIdentities = ReadonlyMap<number, ImmutableMap<IdentityUsePeriod>>

const HOUR_MS = 3_600_000
/** The space that is reserved for each entry in a snapshot. */
const SNAPSHOT_BYTES_PER_PAST_IDENTITY = 384

interface TaskWithIdentity extends Pick<IdentityUsePeriod, 'createdAt' | 'nodeId'> {
  readonly identity?: Parameters<typeof longestIdentityLifetimeMs>[0]
  readonly service?: string
  readonly endedAt?: number
}

/** Returns null if the task has no identity. An active task counts as ended at `now`. */
export function identityUsePeriodOf(task: TaskWithIdentity, now: number): IdentityUsePeriod | null {
  const { identity, nodeId, service = '', createdAt, endedAt = now } = task
  return identity === undefined
    ? null
    : { nodeId, service, createdAt, endedAt, lifetimeMs: longestIdentityLifetimeMs(identity) }
}

export function withPastIdentity(past: PastIdentities, use: IdentityUsePeriod): PastIdentities {
  const hour = Math.ceil((use.endedAt + use.lifetimeMs) / HOUR_MS)
  const group = past.get(hour) ?? emptyImmutableMap<IdentityUsePeriod>()
  const key = `${use.nodeId} ${use.service} ${use.lifetimeMs}`
  const { createdAt, endedAt } = lookUpEntry(group, key) ?? use
  const merged = { ...use, createdAt: Math.min(createdAt, use.createdAt), endedAt: Math.max(endedAt, use.endedAt) }
  return new Map(past).set(hour, withEntry(group, key, merged))
}

export const withoutExpiredIdentities = (past: PastIdentities, now: number): PastIdentities =>
  new Map([...past].filter(([hour]) => hour * HOUR_MS > now))

export const listPastIdentities = (past: PastIdentities): readonly IdentityUsePeriod[] =>
  [...past.values()].flatMap((group) => [...valuesOfMap(group)])

export const sizeOfPastIdentities = (past: PastIdentities): number =>
  [...past.values()].reduce((sum, { size }) => sum + size * SNAPSHOT_BYTES_PER_PAST_IDENTITY, 0)
