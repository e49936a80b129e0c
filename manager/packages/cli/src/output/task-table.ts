import { type ListedTask, WORKER_STOPPING_MESSAGE } from '@leastwise/contract'
import type { OutputStyle } from '../flags/command.ts'
import { formatHostName, truncateEnd } from './table.ts'
import { describeTaskState, formatCommandOrSpec } from './task-in-words.ts'

/**
 * The length of the node id prefix in the table. Commands and filters accept this prefix. The host name does not
 * identify a node, because each node chooses its own host name.
 */
const NODE_ID_PREFIX_CHARS = 8

const formatExitCode = ({ exitCode }: ListedTask): string => (exitCode === null ? '-' : String(exitCode))
const formatSecretNames = ({ secrets }: ListedTask): string => secrets.map(({ name }) => name).join(',') || '-'

/**
 * Explains why a task waits or did not succeed. A task in the state `complete` gets no reason, because its message
 * holds the result of the task's function.
 */
function formatShortReason(task: ListedTask): string {
  const { state, nodeState, message } = task
  if (nodeState !== undefined) return `its node is ${nodeState === 'unknown' ? 'not connected' : nodeState}`
  const isWell = state === 'complete' || (state === 'running' && message !== WORKER_STOPPING_MESSAGE)
  return isWell ? '-' : truncateEnd(describeTaskState(task), 80)
}

/** Formats the answer of `task ls`. Long values are truncated, and `task inspect` shows them in full. */
export function formatTasks(tasks: readonly ListedTask[], style: OutputStyle): string {
  return style.list(
    ['ID', 'NODE', 'STATE', 'EXIT', 'HOST', 'SERVICE', 'SECRETS', 'CREATED', 'COMMAND', 'REASON'],
    tasks.map((task) => [
      ...[
        task.id,
        task.nodeId.slice(0, NODE_ID_PREFIX_CHARS),
        task.state,
        formatExitCode(task),
        formatHostName(task.host),
      ],
      ...[task.service ?? '-', truncateEnd(formatSecretNames(task), 24), style.instant(task.createdAt)],
      ...[truncateEnd(formatCommandOrSpec(task), 24), formatShortReason(task)],
    ]),
    'There are no tasks. To run one: leastwise task run -- COMMAND',
  )
}
