import {
  ABILITIES_LABEL,
  AGENT_LIMITS_TEXT,
  DOCKER_ENGINE_ABILITIES,
  ENGINE_REPORT_LABEL,
  NODE_VERSION_LABEL,
  type NodeAbilities,
  parseAbilities,
} from '@leastwise/contract'
import type { NodeDescription } from '@leastwise/swarm'
import type { ManagerComponents } from '../../ports/components.ts'
import { hasTaskStarted, type TaskRecord } from '../../state/parts/tasks/task-list.ts'
import {
  DOCKER_ENGINE_LIMITS_TEXT,
  hasFieldsUnsupportedByNode,
  isProgramForAgent,
  lacksReaderKey,
  READER_KEY_NEEDED_TEXT,
  UNDECLARED_NODE_TEXT,
} from '../../tasks/node-fit.ts'
import type { WithheldTaskFilter } from './assignment-sets.ts'

export function readAbilitiesFromDescription({ labels, plugins }: NodeDescription): NodeAbilities {
  // Only Docker engines report this network driver. Docker engines reject any task that is not a container.
  const isEngine = plugins.some(({ type, name }) => type === 'Network' && name === 'bridge')
  if (isEngine) return DOCKER_ENGINE_ABILITIES
  const version = `version=${labels[NODE_VERSION_LABEL] ?? ''}`
  return parseAbilities([labels[ABILITIES_LABEL], labels[ENGINE_REPORT_LABEL], version].join(' '))
}

/**
 * Ends each task that has a field which the node does not support, and withholds the task's secrets from the node. Such
 * a task exists if it was created for this node while the node was disconnected, or if the node restarted as another
 * kind of node.
 */
export function withholdUnsupportedTasks(
  { store, now }: Pick<ManagerComponents, 'now' | 'store'>,
  abilities: NodeAbilities,
): WithheldTaskFilter {
  const lacksKey = ({ secrets }: TaskRecord): boolean =>
    lacksReaderKey(abilities, { hasSealedSecret: secrets.some(({ isSealed }) => isSealed) })
  const isEngine = abilities.kind === 'engine'
  const unsupported = isEngine
    ? `TASK_INVALID: ${DOCKER_ENGINE_LIMITS_TEXT}; change the task, or choose another node`
    : abilities.isAgent === true
      ? `TASK_INVALID: the node ${AGENT_LIMITS_TEXT}`
      : `TASK_INVALID: the node ${UNDECLARED_NODE_TEXT}`
  return {
    applies: (task) =>
      lacksKey(task) ||
      isProgramForAgent(abilities, task) ||
      hasFieldsUnsupportedByNode(abilities, task) ||
      (isEngine && task.image === undefined),
    onWithheld: (task) => {
      const { id, nodeId } = task
      const message = lacksKey(task) ? `SECRET_SEALED: ${READER_KEY_NEEDED_TEXT}` : unsupported
      const end = { state: hasTaskStarted(task) ? 'failed' : 'rejected', exitCode: null } as const
      // If the write fails, it is repeated when the node next opens an assignment stream.
      store
        .commit(() => [
          { part: 'tasks', command: { type: 'report', id, nodeId, ...end, message, now: now() } },
          { part: 'secrets', command: { type: 'release', taskId: id } },
        ])
        .catch(() => undefined)
    },
  }
}
