// Reads what earlier releases have stored. An event is converted once, when it is decoded. Where the stored data lacks
// a fact, a function here derives it from the rest of the state.

import type { AuditRecord } from '@leastwise/contract'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterEvent, ClusterState } from '../cluster-state.ts'
import { listStoredReceipts } from '../parts/secrets/receipt-book.ts'
import type { ServiceRevision } from '../parts/tasks/service-list.ts'

/** Adds the fields that an event of an earlier release lacks. */
export function completeStoredEvent(change: ClusterEvent): ClusterEvent {
  // Release 0.1 has stored no generation.
  if (change.part === 'managers' && change.event.type === 'manager-announced') {
    const { reads = 1 } = change.event as { readonly reads?: number }
    return { ...change, event: { ...change.event, reads } }
  }
  // Releases before 0.3 have not numbered their tasks. Such tasks come first, in the order of their times.
  if (change.part === 'tasks' && change.event.type === 'task-created' && !Object.hasOwn(change.event.task, 'sequence'))
    return { ...change, event: { ...change.event, task: { ...change.event.task, sequence: 0 } } }
  return change
}

/** Returns those of the ids whose secret was removed without a mark, as release 0.6 did. Its receipts have stayed. */
export function selectSecretsRemovedWithoutMark(
  state: ClusterState,
  secretIds: readonly string[],
): ReadonlySet<string> {
  const unknownIds = new Set(secretIds.filter((id) => inspectSecret(state.secrets, id) === null))
  const removedIds = new Set<string>()
  if (unknownIds.size === 0) return removedIds
  for (const { secretId } of listStoredReceipts(state.receipts)) if (unknownIds.has(secretId)) removedIds.add(secretId)
  return removedIds
}

/**
 * Returns the zone of a removed worker from the revisions that name it. Release 0.5 has stored no zone, but a secret
 * for one zone shows that the worker was in that zone.
 */
export function findZoneBySecrets(state: ClusterState, revisions: readonly ServiceRevision[]): string | undefined {
  const limits = revisions.flatMap(({ secretIds }) => secretIds.map((id) => inspectSecret(state.secrets, id)?.zones))
  return limits.find((zones) => zones?.length === 1)?.[0]
}

/**
 * Whether the audit record of a root rotation omits where the key came from, as a record of release 0.6 does. A record
 * cannot be converted, because the hashes of the trail cover it.
 */
export const omitsOriginOfRootKey = ({ targets }: AuditRecord): boolean =>
  targets.find(({ kind }) => kind === 'root')?.['key'] === undefined

/** Whether the key file of a manager pins this key. Release 0.6 has stored a pin only there. */
export function isPinnedInKeyFile(readEntry: (name: string) => Uint8Array | null, fingerprint: string): boolean {
  const pin = readEntry('pinned-key') ?? []
  return Buffer.from(pin).toString('hex') === fingerprint
}
