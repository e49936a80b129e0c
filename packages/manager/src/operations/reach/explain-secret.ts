import type { SecretReader } from '@leastwise/contract'
import { listNodes, listOperators } from '@leastwise/identity'
import { inspectSecret, type SecretDetails, type SecretSummary } from '@leastwise/secrets'
import { findSecretUses } from '../../secrets/secret-uses.ts'
import type { ExternalSecret } from '../../secrets/sources/sourced-secrets.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { granteesOf, activeNodeReadersOf as nodesReading } from '../../state/parts/grant-book.ts'
import { listServicesUsingSecret } from '../../state/parts/service-list.ts'
import { findTask } from '../../state/parts/task-list.ts'

/**
 * Lists the tasks that have a secret.
 *
 * @param what - The secret's description, for messages.
 */
function listTaskReaders({ secrets, tasks }: ClusterState, id: string, what: string): readonly SecretReader[] {
  return (inspectSecret(secrets, id)?.users ?? []).map(({ taskId, nodeId }) => {
    const { files, templates, variables } = findSecretUses(findTask(tasks, taskId), id)
    const uses = [
      `as file ${files.join(', ') || '-'}`,
      ...templates.map((name) => `in the template ${name}`),
      ...variables.map((name) => `in the variable ${name}`),
    ]
    return { kind: 'task', id: taskId, nodeId, why: `it has ${what} ${uses.join(', ')}` }
  })
}

/** Lists the zones and nodes to which a secret is granted, and the nodes that read the secret. */
function listNodeReaders({ grants, membership }: ClusterState, id: string, what: string): readonly SecretReader[] {
  const grantees = granteesOf(grants, id)
  if (grantees.length === 0) return []
  const counts = new Map<string | undefined, number>()
  for (const { zone } of listNodes(membership)) counts.set(zone, (counts.get(zone) ?? 0) + 1)
  const reading = new Set(nodesReading(grants, id).map(({ nodeId }) => nodeId))
  return [
    ...[...reading].sort().map((nodeId) => ({ kind: 'node', id: nodeId, why: `it reads ${what} by a grant` }) as const),
    ...grantees.flatMap(({ zone, nodeId }): readonly SecretReader[] => {
      if (zone !== undefined)
        return [{ kind: 'workers', zone, count: counts.get(zone) ?? 0, why: `${what} is granted to the zone` }]
      return reading.has(nodeId) ? [] : [{ kind: 'node', id: nodeId, why: `${what} is granted to it` }]
    }),
  ]
}

/** Lists, by zone, the workers on which a task could get a secret. */
function listWorkersEligibleForSecret(
  state: ClusterState,
  { zones, services }: SecretSummary,
  what: string,
): readonly SecretReader[] {
  const task = services === undefined ? 'a task' : `a task of service ${services.join(' or ')}`
  const workers = new Map<string | null, number>()
  for (const { role, zone = null } of listNodes(state.membership))
    if (role === 'worker' && (zones === undefined || (zone !== null && zones.includes(zone))))
      workers.set(zone, (workers.get(zone) ?? 0) + 1)
  return [...workers].map(([zone, count]) => ({
    ...({ kind: 'workers', count } as const),
    ...(zone === null ? {} : { zone }),
    why: `${task} that is started there can get ${what}`,
  }))
}

/**
 * Lists everyone who can read a secret, each with the reason. The list has managers, the tasks and services that have
 * the secret, and nodes with a grant. It also has the workers and operators that could get the secret through a task.
 *
 * @param copies - The other secrets that get their value from the same source path.
 */
export function listSecretReaders(
  state: ClusterState,
  secret: SecretDetails,
  copies: readonly ExternalSecret[],
): readonly SecretReader[] {
  const inWords = ({ from, name, taskId }: ExternalSecret): string =>
    `the same value from the source ${from}${taskId === null ? ` (secret ${name})` : ''}`
  return [
    ...listNodes(state.membership).flatMap(({ role, nodeId }) =>
      role === 'manager'
        ? [{ kind: 'manager', id: nodeId, why: 'a manager reads every secret while it is unlocked' } as const]
        : [],
    ),
    ...listTaskReaders(state, secret.id, 'the secret'),
    ...copies.flatMap((copy) => listTaskReaders(state, copy.id, inWords(copy))),
    ...listServicesUsingSecret(state.services, secret.id).map(
      (id) => ({ kind: 'service', id, why: 'each new copy gets the secret, on the node where it starts' }) as const,
    ),
    ...listNodeReaders(state, secret.id, 'the secret'),
    ...copies.flatMap((copy) => listNodeReaders(state, copy.id, inWords(copy))),
    ...listWorkersEligibleForSecret(state, secret, 'it'),
    ...copies.flatMap((copy) => (copy.taskId === null ? listWorkersEligibleForSecret(state, copy, inWords(copy)) : [])),
    ...listOperators(state.operators).map(({ name }) => ({
      ...({ kind: 'operator', id: name } as const),
      why: 'an operator may start a task that prints it',
    })),
  ]
}

/** Lists everyone who can read a sealed secret. Managers cannot, and neither can an operator without the zone key. */
export function listSealedSecretReaders(state: ClusterState, secret: SecretDetails): readonly SecretReader[] {
  const workers = listWorkersEligibleForSecret(state, secret, 'it')
  return [
    ...listSecretReaders(state, secret, []).filter(
      ({ kind }) => kind === 'task' || kind === 'service' || kind === 'node',
    ),
    ...workers.map((group) => ({ ...group, why: 'it is sealed, and those with a reader key of its zone can open it' })),
    { kind: 'operator', id: 'with the zone key', why: 'it is sealed, and the zone key or the rescue key opens it' },
  ]
}
