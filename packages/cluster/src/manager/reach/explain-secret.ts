import { listNodes, listOperators } from '@leastwise/identity'
import type { SecretDetails } from '@leastwise/secrets'
import type { SecretReader } from '../../operator/answers.ts'
import type { ClusterState } from '../cluster-state.ts'
import { type SecretUses, usesOf } from '../receipts/secret-uses.ts'
import { findTask } from '../task-list.ts'

const usesInWords = ({ files, templates, variables }: SecretUses): string =>
  [
    `it has the secret as file ${files.join(', ') || '-'}`,
    ...templates.map((name) => `in the template ${name}`),
    ...variables.map((name) => `in the variable ${name}`),
  ].join(', ')

/** Who can read a secret, and why: managers, tasks that have it, and whoever could get it by a task. */
export function readersOf(state: ClusterState, secret: SecretDetails): readonly SecretReader[] {
  const { id, zones, services, users } = secret
  const nodes = listNodes(state.membership)
  const task = services === undefined ? 'a task' : `a task of service ${services.join(' or ')}`
  const workers = new Map<string | null, number>()
  for (const { role, zone = null } of nodes)
    if (role === 'worker' && (zones === undefined || (zone !== null && zones.includes(zone))))
      workers.set(zone, (workers.get(zone) ?? 0) + 1)
  return [
    ...nodes.flatMap(({ role, nodeId }) =>
      role === 'manager'
        ? [{ kind: 'manager', id: nodeId, why: 'a manager reads every secret while it is unlocked' } as const]
        : [],
    ),
    ...users.map(({ taskId, nodeId }) => {
      const why = usesInWords(usesOf(findTask(state.tasks, taskId), id))
      return { kind: 'task', id: taskId, nodeId, why } as const
    }),
    ...[...workers].map(([zone, count]) => ({
      ...({ kind: 'workers', count } as const),
      ...(zone === null ? {} : { zone }),
      why: `${task} that is started there can get it`,
    })),
    ...listOperators(state.operators).map(({ name }) => ({
      ...({ kind: 'operator', id: name } as const),
      why: 'an operator may start a task that prints it',
    })),
  ]
}
