import type { NodeRecord } from '@leastwise/identity'
import { listSecrets, secretVersions } from '@leastwise/secrets'
import { listTokens } from '@leastwise/tokens'
import type { RadiusStep } from '../../../contract/answers/secrets.ts'
import { findFirstVersionWithSameValue } from '../../../contract/rotation-stage.ts'
import { valuesOfMap } from '../../../storage/shared-map.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { findGrantForNode } from '../../state/parts/grant-book.ts'
import { listStoredReceipts } from '../../state/parts/receipt-book.ts'
import { hasTaskEnded, listIdentityUses, tasksOnNode } from '../../state/parts/task-list.ts'
import { listNodeReaderRecords, listValidVersionsPossiblySent } from '../../state/reader-commands.ts'

// Table (theft of a worker):
// - the running machine | the secrets and identities of its tasks, in memory; new ones until you remove the node
// - the disk | the node's key and certificate, the managers' addresses, ids and exit codes of tasks. No secret, unless
//   memory was written to swap: the event `delivery` says `swappable`
// - the disk, and connects with it | what the node would get; nothing while the real node runs, because the manager
//   [notices two machines](#two-machines-with-one-identity)
// - a join token that was left in a file | as many nodes as the token still allows. `leastwise token ls` and `token
//   revoke ID` end it

interface ValidSecretVersions {
  readonly has: (version: number) => boolean
  /** The creation time of the oldest valid value. */
  readonly since: number
}

/**
 * Returns the versions whose values are valid now. During a rotation two values are valid, and a rollback makes an
 * earlier value valid again.
 */
function findValidVersions({ secrets }: ClusterState, id: string): ValidSecretVersions {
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
function findSecretsExposedToNode(state: ClusterState, nodeId: string): ReadonlyMap<string, string> {
  const reached = new Map<string, string>()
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
      reached.set(secretId, taskId === undefined ? 'it was granted to the node' : `task ${taskId} had it`)
  }
  for (const reader of listNodeReaderRecords(state, nodeId))
    if (listValidVersionsPossiblySent(state, reader).length > 0) reached.set(reader.secretId, 'the node has read it')
  for (const task of valuesOfMap(tasksOnNode(state.tasks, nodeId)))
    for (const { secretId, version } of task.secrets) {
      // The manager sent each new value to the task until the task ended, regardless of the node's reports.
      const wasSentIt = version === undefined && (task.endedAt ?? Infinity) >= validOf(secretId).since
      if (!hasTaskEnded(task)) reached.set(secretId, `task ${task.id} has it`)
      // If no stored receipt refers to the task, the manager does not know which value the task had. The secret then
      // counts as exposed.
      else if (wasSentIt || !noted.has(`${task.id} ${secretId}`)) reached.set(secretId, `task ${task.id} had it`)
    }
  return reached
}

/** Returns a recovery step for each service for which the node may have a JWT or a certificate that is still valid. */
function listExposedIdentities({ tasks, taskKeys: { ring } }: ClusterState, nodeId: string, now: number): RadiusStep[] {
  const untilByService = new Map<string, number>()
  for (const { nodeId: holder, service, endedAt, lifetimeMs } of listIdentityUses(tasks, now)) {
    const until = endedAt + lifetimeMs
    const isReplaced = ring === null || (ring.former === null && ring.changedAt > endedAt)
    if (holder === nodeId && until > now && !isReplaced)
      untilByService.set(service, Math.max(until, untilByService.get(service) ?? 0))
  }
  return [...untilByService].map(([id, until]) => ({
    kind: 'task-identity',
    id,
    why: `a thief can log in as this service; once the node is removed, for ${Math.ceil((until - now) / 60_000)} more minute(s)`,
    command: ['oidc', 'rotate', '--all'],
  }))
}

/**
 * Lists what must be changed if an attacker has all data that was ever on a node. The most urgent step comes first.
 *
 * @param node - The node's membership record; null if the node is already evicted.
 */
export function listCompromiseRecoverySteps(
  state: ClusterState,
  nodeId: string,
  { node, locked, now }: { readonly node: NodeRecord | null; readonly locked: boolean; readonly now: number },
): readonly RadiusStep[] {
  const isManager = node?.role === 'manager'
  const reached = findSecretsExposedToNode(state, nodeId)
  const steps: RadiusStep[] = []
  if (node !== null)
    steps.push({
      kind: 'identity',
      id: nodeId,
      why: isManager ? 'a thief of its key can act as this manager' : 'a thief of its key can act as this worker',
      command: ['node', 'rm', nodeId],
    })
  if (isManager) {
    const [{ privateKey }] = requireFoundedAuthority(state).roots
    if (privateKey !== null)
      steps.push({
        kind: 'root',
        id: 'root',
        why: 'a manager can read its key in the log',
        command: ['root', 'rotate'],
      })
    if (state.taskKeys.ring !== null)
      steps.push({
        kind: 'task-identity',
        id: 'keys',
        why: 'a manager can sign as any task',
        command: ['oidc', 'rotate', '--all'],
      })
    if (locked)
      steps.push({
        kind: 'lock',
        id: 'unlock key',
        why: 'its data opens what was locked with it',
        command: ['autolock', 'rotate'],
      })
    for (const { id, role, state: life } of listTokens(state.tokens, now))
      if (life === 'live')
        steps.push({
          kind: 'token',
          id,
          why: `the manager may have made it, to let in a ${role}`,
          command: ['token', 'revoke', id],
        })
  }
  steps.push(...listExposedIdentities(state, nodeId, now))
  for (const { id, name } of listSecrets(state.secrets)) {
    const isGranted = node !== null && findGrantForNode(state.grants, id, node) !== null
    const why =
      reached.get(id) ??
      (isGranted ? 'a thief of its key can ask for it' : undefined) ??
      (isManager ? 'a manager can read every secret' : undefined)
    if (why !== undefined) steps.push({ kind: 'secret', id: name, why, command: ['secret', 'update', name] })
  }
  return steps
}
