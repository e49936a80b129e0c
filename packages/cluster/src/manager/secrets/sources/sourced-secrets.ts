import { isDeepStrictEqual } from 'node:util'
import { inspectSecret, reachOf, type SecretSummary } from '@leastwise/secrets'
import { ClusterError } from '../../../errors.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'

/** Where the value of a secret comes from, as `SOURCE:PATH`. */
const FROM_LABEL = 'leastwise.from'
/** A {@link HeldLease} as JSON. A value without this label does not expire at its source. */
const LEASE_LABEL = 'leastwise.lease'
/** The task that the secret was made for. The secret is removed when the task ends. */
const TASK_LABEL = 'leastwise.task'
/** A {@link Failure} as JSON. The secret has this label only while it does not follow its source. */
const STALE_LABEL = 'leastwise.stale'

type Labels = Readonly<Record<string, string>>

/** The source's id for a value, and until when the value is valid there. */
export interface HeldLease {
  readonly id: string
  readonly renewAt: number
  readonly endsAt: number
}

/** Why a secret does not follow its source. */
export interface Failure {
  readonly code: string
  /** The cause in words. It holds no value. */
  readonly cause: string
  /** Epoch milliseconds. */
  readonly since: number
}

/** A secret whose value comes from a source. */
export interface SourcedSecret extends SecretSummary {
  readonly from: string
  readonly lease: HeldLease | null
  readonly taskId: string | null
  readonly failure: Failure | null
}

/** The renewal is due at half the lifetime. The other half covers an outage of the source. */
export const heldLease = (id: string, lifetimeMs: number, now: number): HeldLease => ({
  id,
  renewAt: now + Math.round(lifetimeMs / 2),
  endsAt: now + lifetimeMs,
})

/** Returns the labels of a secret whose value comes from a source. */
export function labelsFrom(
  labels: Labels,
  facts: Pick<SourcedSecret, 'from' | 'lease' | 'taskId'> & { readonly failure?: Failure | null },
): Labels {
  const { from, lease, taskId, failure = null } = facts
  const { [LEASE_LABEL]: _lease, [STALE_LABEL]: _stale, ...own } = labels
  return {
    ...own,
    [FROM_LABEL]: from,
    ...(lease === null ? {} : { [LEASE_LABEL]: JSON.stringify(lease) }),
    ...(taskId === null ? {} : { [TASK_LABEL]: taskId }),
    ...(failure === null ? {} : { [STALE_LABEL]: JSON.stringify(failure) }),
  }
}

/** An operator may have written the label, so any string is accepted. Invalid JSON gives no fields. */
function fieldsIn(text = '{}'): Readonly<Record<string, unknown>> {
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    return {}
  }
}

const isInstant = (value: unknown): value is number =>
  typeof value === 'number' && !Number.isNaN(new Date(value).getTime())

function leaseIn(text: string | undefined): HeldLease | null {
  const { id, renewAt, endsAt } = fieldsIn(text)
  return typeof id === 'string' && isInstant(renewAt) && isInstant(endsAt) ? { id, renewAt, endsAt } : null
}

function failureIn(text: string | undefined): Failure | null {
  const { code, cause, since } = fieldsIn(text)
  return typeof code === 'string' && typeof cause === 'string' && isInstant(since) ? { code, cause, since } : null
}

/** Returns null if the argument is null, or if an operator supplied the secret's value. */
export function sourcedSecret(secret: SecretSummary | null): SourcedSecret | null {
  const from = secret?.labels[FROM_LABEL]
  if (secret === null || from === undefined) return null
  // Named one by one: a spread would list the users of a secret.
  const { id, name, labels, createdAt, updatedAt, version, valueVersion, sizeBytes } = secret
  return {
    id,
    name,
    labels,
    createdAt,
    updatedAt,
    version,
    valueVersion,
    sizeBytes,
    ...reachOf(secret),
    from,
    taskId: labels[TASK_LABEL] ?? null,
    lease: leaseIn(labels[LEASE_LABEL]),
    failure: failureIn(labels[STALE_LABEL]),
  }
}

export const sourcedById = ({ secrets }: Pick<ClusterState, 'secrets'>, id: string): SourcedSecret | null =>
  sourcedSecret(inspectSecret(secrets, id))

/** The command that gives a secret another lease or failure; none if the secret has them already. */
export function relabel(
  secret: SourcedSecret,
  change: Partial<Pick<SourcedSecret, 'failure' | 'lease'>>,
  now: number,
): readonly ClusterCommand[] {
  const labels = labelsFrom(secret.labels, { ...secret, ...change })
  if (isDeepStrictEqual(labels, { ...secret.labels })) return []
  return [{ part: 'secrets', command: { type: 'update-labels', id: secret.id, labels, version: secret.version, now } }]
}

/**
 * Refuses to change a value that comes from a source. The next read of the source would undo the change.
 *
 * @throws ClusterError `USAGE`
 */
export function checkOwnValue({ labels }: Pick<SecretSummary, 'labels'>): void {
  const from = labels[FROM_LABEL]
  if (from !== undefined)
    throw new ClusterError('USAGE', `the value of this secret comes from ${from}; change it there`)
}

/** Whether the secret was made for a task that has ended. */
export const isOfEndedTask = ({ secrets }: ClusterState, { id, taskId }: SourcedSecret): boolean =>
  taskId !== null && inspectSecret(secrets, id)?.users.length === 0
