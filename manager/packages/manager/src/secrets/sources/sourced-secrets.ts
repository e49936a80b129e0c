import { isDeepStrictEqual } from 'node:util'
import { ClusterError } from '@leastwise/contract'
import { inspectSecret, type SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { LEASE_LABEL, SOURCE_PATH_LABEL, STALE_LABEL, TASK_LABEL } from '../../state/parts/secrets/source-labels.ts'

type SecretLabels = Readonly<Record<string, string>>

/** A lease: the source's id for a value, and the time until which the value is valid at the source. */
export interface SourceLease {
  readonly id: string
  readonly renewAt: number
  readonly endsAt: number
}

/** The reason why a secret cannot be updated from its source. */
export interface SourceFailure {
  readonly code: string
  /** A description of the cause. It never contains a secret value. */
  readonly cause: string
  /** The time of the first failure, in epoch milliseconds. */
  readonly since: number
}

/** A secret whose value comes from a source. */
export interface ExternalSecret extends SecretSummary {
  readonly from: string
  readonly lease: SourceLease | null
  readonly taskId: string | null
  readonly failure: SourceFailure | null
}

/**
 * Creates the record of a lease. The renewal is due at half the lifetime. The other half leaves time for retries during
 * an outage of the source.
 */
export const createSourceLease = (id: string, lifetimeMs: number, now: number): SourceLease => ({
  id,
  renewAt: now + Math.round(lifetimeMs / 2),
  endsAt: now + lifetimeMs,
})

/** Returns the labels of a secret whose value comes from a source. */
export function buildSourceLabels(
  labels: SecretLabels,
  facts: Pick<ExternalSecret, 'from' | 'lease' | 'taskId'> & { readonly failure?: SourceFailure | null },
): SecretLabels {
  const { from, lease, taskId, failure = null } = facts
  const { [LEASE_LABEL]: _lease, [STALE_LABEL]: _stale, ...own } = labels
  return {
    ...own,
    [SOURCE_PATH_LABEL]: from,
    ...(lease === null ? {} : { [LEASE_LABEL]: JSON.stringify(lease) }),
    ...(taskId === null ? {} : { [TASK_LABEL]: taskId }),
    ...(failure === null ? {} : { [STALE_LABEL]: JSON.stringify(failure) }),
  }
}

/**
 * Parses a label as JSON. An operator may have written any string into the label, so invalid JSON gives an empty
 * object.
 */
function parseLabelJson(text = '{}'): Readonly<Record<string, unknown>> {
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    return {}
  }
}

const isTimestamp = (value: unknown): value is number =>
  typeof value === 'number' && !Number.isNaN(new Date(value).getTime())

function parseLeaseLabel(text: string | undefined): SourceLease | null {
  const { id, renewAt, endsAt } = parseLabelJson(text)
  return typeof id === 'string' && isTimestamp(renewAt) && isTimestamp(endsAt) ? { id, renewAt, endsAt } : null
}

function parseFailureLabel(text: string | undefined): SourceFailure | null {
  const { code, cause, since } = parseLabelJson(text)
  return typeof code === 'string' && typeof cause === 'string' && isTimestamp(since) ? { code, cause, since } : null
}

/** Returns null if the argument is null, or if an operator supplied the secret's value. */
export function toExternalSecret(secret: SecretSummary | null): ExternalSecret | null {
  const from = secret?.labels[SOURCE_PATH_LABEL]
  if (secret === null || from === undefined) return null
  // The fields are copied one by one, because a spread would also compute the list of the secret's users.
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
    lease: parseLeaseLabel(labels[LEASE_LABEL]),
    failure: parseFailureLabel(labels[STALE_LABEL]),
  }
}

export const findExternalSecret = ({ secrets }: Pick<ClusterState, 'secrets'>, id: string): ExternalSecret | null =>
  toExternalSecret(inspectSecret(secrets, id))

/**
 * Returns the command that updates a secret's lease or failure label. Returns no command if the labels are unchanged.
 */
export function buildUpdateSourceLabelsCommands(
  secret: ExternalSecret,
  change: Partial<Pick<ExternalSecret, 'failure' | 'lease'>>,
  now: number,
): readonly ClusterCommand[] {
  const labels = buildSourceLabels(secret.labels, { ...secret, ...change })
  if (isDeepStrictEqual(labels, { ...secret.labels })) return []
  return [{ part: 'secrets', command: { type: 'update-labels', id: secret.id, labels, version: secret.version, now } }]
}

/**
 * Refuses to change a value that comes from a source. The next read of the source would undo the change.
 *
 * @throws ClusterError `USAGE`
 */
export function checkNotFromSource({ labels }: Pick<SecretSummary, 'labels'>): void {
  const from = labels[SOURCE_PATH_LABEL]
  if (from !== undefined)
    throw new ClusterError('USAGE', `the value of this secret comes from ${from}; change it there`)
}

/** Whether the secret was created for a task that has ended. */
export const belongsToEndedTask = ({ secrets }: ClusterState, { id, taskId }: ExternalSecret): boolean =>
  taskId !== null && inspectSecret(secrets, id)?.users.length === 0
