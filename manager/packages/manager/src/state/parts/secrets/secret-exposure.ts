import { valuesOfMap } from '@leastwise/base'
import { findFirstVersionWithSameValue } from '@leastwise/contract'
import { secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { mention, say, type Wording } from '../../wording/wording.ts'
import { hasTaskEnded, type TaskList, tasksOnNode } from '../tasks/task-records.ts'
import { type GrantsState, indexEntriesOf, type NodeReaderRecord } from './grant-book.ts'
import { listStoredReceipts, type ReceiptsState } from './receipt-book.ts'

/** The state parts that show which secret values were sent to a node. */
export interface SecretDeliveries {
  readonly secrets: SecretCatalogueState
  readonly grants: GrantsState
  readonly receipts: ReceiptsState
  readonly tasks: TaskList
}

/** The records of all secrets that a node reads or has read. */
export const listNodeReaderRecords = ({ grants }: SecretDeliveries, nodeId: string): readonly NodeReaderRecord[] => [
  ...valuesOfMap(indexEntriesOf(grants.readersByNode, nodeId)),
]

/** Returns the valid versions that the manager may have sent to a node, regardless of the node's reports. */
export function listValidVersionsPossiblySent(
  { secrets }: SecretDeliveries,
  { secretId, last }: Pick<NodeReaderRecord, 'last' | 'secretId'>,
): readonly number[] {
  const versions = secretVersions(secrets, secretId)
  return versions.flatMap(({ state, valueVersion }) =>
    state === 'former' ||
    state === 'retired' ||
    findFirstVersionWithSameValue(versions, valueVersion) > (last ?? Infinity)
      ? []
      : valueVersion,
  )
}

interface ValidSecretVersions {
  readonly has: (version: number) => boolean
  /** The creation time of the oldest valid value. */
  readonly since: number
}

/**
 * Returns the versions whose values are valid now. During a rotation two values are valid, and a rollback makes an
 * earlier value valid again.
 */
function findValidVersions({ secrets }: SecretDeliveries, id: string): ValidSecretVersions {
  const versions = secretVersions(secrets, id)
  const valid = new Set(
    versions.flatMap(({ state, valueVersion }) =>
      state === 'retired' || state === 'former' ? [] : findFirstVersionWithSameValue(versions, valueVersion),
    ),
  )
  const createdAt = (version: number): number => versions.find((one) => one.valueVersion === version)?.createdAt ?? 0
  return {
    has: (version) => valid.has(findFirstVersionWithSameValue(versions, version)),
    since: Math.min(...[...valid].map(createdAt)),
  }
}

/**
 * Returns the ids of the secrets whose current value has reached a node, each with the reason why the node got the
 * value.
 */
export function findSecretsExposedToNode(state: SecretDeliveries, nodeId: string): ReadonlyMap<string, Wording> {
  const reached = new Map<string, Wording>()
  const noted = new Set<string>()
  const known = new Map<string, ValidSecretVersions>()
  const validOf = (secretId: string): ValidSecretVersions => {
    const valid = known.get(secretId) ?? findValidVersions(state, secretId)
    known.set(secretId, valid)
    return valid
  }
  for (const { taskId, secretId, version, ...receipt } of listStoredReceipts(state.receipts)) {
    if (receipt.nodeId !== nodeId) continue
    // A `refused` receipt shows that the node received this value, but not which value the task has. So the task is not
    // added to `noted`, the set of tasks whose values are known from receipts.
    if (receipt.state !== 'refused') noted.add(`${taskId ?? '-'} ${secretId}`)
    // Only valid values count. A value that has been replaced is useless to an attacker.
    if (validOf(secretId).has(version))
      reached.set(
        secretId,
        taskId === undefined ? say`it was granted to the node` : say`task ${mention('task', taskId)} had it`,
      )
  }
  for (const reader of listNodeReaderRecords(state, nodeId))
    if (listValidVersionsPossiblySent(state, reader).length > 0) reached.set(reader.secretId, say`the node has read it`)
  for (const task of valuesOfMap(tasksOnNode(state.tasks, nodeId)))
    for (const { secretId, version } of task.secrets) {
      // The manager sent each new value to the task until the task ended, regardless of the node's reports.
      const wasSentIt = version === undefined && (task.endedAt ?? Infinity) >= validOf(secretId).since
      if (!hasTaskEnded(task)) reached.set(secretId, say`task ${mention('task', task.id)} has it`)
      // If no stored receipt refers to the task, the manager does not know which value the task had. The secret then
      // counts as exposed.
      else if (wasSentIt || !noted.has(`${task.id} ${secretId}`))
        reached.set(secretId, say`task ${mention('task', task.id)} had it`)
    }
  return reached
}
