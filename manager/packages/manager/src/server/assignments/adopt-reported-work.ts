import { NODE_READER_LABEL, parseWorkReport, WORK_REPORT_LABEL } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { inspectSecret, listSecrets, secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { NodeDescription } from '@leastwise/swarm'
import { answerSecretRequest } from '../../secrets/node-readers.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findNodeReader } from '../../state/parts/secrets/grant-book.ts'
import { lastRestoreTimeOf } from '../../state/restores/last-restore.ts'
import { buildAdoptionEndMarks, isMarkedSinceRestore } from '../../state/restores/restore-marks.ts'
import { type AdoptionDependencies, buildAdoptionCommands, buildOwnSlotCommands } from './adopt-copies.ts'

/** Returns those of the names whose secrets have had no new value since the restore. */
function selectRestoredSecrets(state: ClusterState, names: readonly string[]): readonly string[] {
  const restoredAt = lastRestoreTimeOf(state)
  const isRestored = (id: string): boolean =>
    secretVersions(state.secrets, id).every((one) => one.createdAt <= restoredAt)
  return (names.length === 0 ? [] : listSecrets(state.secrets))
    .filter(({ id, name }) => names.includes(name.toLowerCase()) && isRestored(id))
    .map(({ name }) => name)
}

/** Each failure is ignored, because a manager that cannot write still serves sessions. */
const ignore = (): undefined => undefined

const isOlderThanRestore = (state: ClusterState, nodeId: string): boolean =>
  (nodeOf(state.membership, nodeId)?.admittedAt ?? Infinity) <= lastRestoreTimeOf(state)

/**
 * Returns a function that subscribes a node again to the secrets that it holds without a record in the log; null if
 * there are none. The log is then an old copy that nobody has announced. Without the subscription, the node would wipe
 * its value and read an older one. The ids tell this case from a secret that was removed and created again.
 */
function prepareLostReaders(
  parts: AdoptionDependencies,
  nodeId: string,
  readerId: string,
  secretIds: readonly string[],
): (() => Promise<void>) | null {
  const { grants, secrets } = parts.store.state()
  const names = secretIds
    .filter((id) => findNodeReader(grants, id, nodeId)?.readerId !== readerId)
    .flatMap((id) => inspectSecret(secrets, id)?.name ?? [])
  if (names.length === 0) return null
  return async () => {
    const request = { ...parts.presence.abilitiesOf(nodeId), readerId, names }
    await answerSecretRequest(parts, nodeId, request).catch(ignore)
  }
}

/**
 * Returns a function that compares a node's report with a restored log; null if the log lacks nothing that the report
 * could give. Call the function before the node gets its assignments, which would stop all unknown work.
 */
export function prepareAdoption(
  parts: AdoptionDependencies,
  nodeId: string,
  { labels }: NodeDescription,
): (() => Promise<void>) | null {
  const { store, presence, now } = parts
  const { [WORK_REPORT_LABEL]: report, [NODE_READER_LABEL]: readerId = '' } = labels
  const mark = { kind: 'node', nodeId } as const
  const isDue = (state: ClusterState): boolean => lastRestoreTimeOf(state) > 0 && !isMarkedSinceRestore(state, mark)
  if (report === undefined) return null
  const { copies, secrets, secretIds } = parseWorkReport(report)
  if (!isOlderThanRestore(store.state(), nodeId) || !isDue(store.state()))
    return prepareLostReaders(parts, nodeId, readerId, secretIds)
  return async () => {
    for (const copy of copies)
      await store
        .commit((state) => (isDue(state) ? buildAdoptionCommands(state, parts, { ...copy, nodeId }) : []))
        .catch(ignore)
    // The node gets the restored values of these secrets. It refuses those that are older than its own, and reports that.
    const names = selectRestoredSecrets(store.state(), secrets)
    if (names.length > 0)
      await answerSecretRequest(parts, nodeId, { ...presence.abilitiesOf(nodeId), readerId, names }).catch(ignore)
    await store.commit((state) => buildAdoptionEndMarks(state, mark, now())).catch(ignore)
  }
}

/**
 * Returns a function that keeps the copies which a node runs in its own slots, in place of the log's tasks; null if
 * there are none. It needs no restore, and records none. Call it after the function of `prepareAdoption`.
 */
export function prepareOwnSlots(
  { store, now }: AdoptionDependencies,
  nodeId: string,
  { labels }: NodeDescription,
): (() => Promise<void>) | null {
  const { copies } = parseWorkReport(labels[WORK_REPORT_LABEL] ?? '')
  const plans = copies
    .map((copy) => (state: ClusterState) => buildOwnSlotCommands(state, { ...copy, nodeId }, copies, now()))
    .filter((plan) => plan(store.state()).length > 0)
  if (plans.length === 0) return null
  return async () => {
    for (const plan of plans) await store.commit(plan).catch(ignore)
  }
}
