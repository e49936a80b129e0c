import type { ListedTask } from '../../contract/answers.ts'
import { WORKER_STOPS } from '../../contract/task-message.ts'
import type { Style } from '../flags/command.ts'
import { cutEnd, hostInWords, table } from './table.ts'
import { reasonFor, workOf } from './task-in-words.ts'

/**
 * The length of the node id prefix in the table. Commands and filters accept this prefix. The host name is not enough,
 * because the node chooses it.
 */
const NODE_CHARS = 8

const exitOf = ({ exitCode }: ListedTask): string => (exitCode === null ? '-' : String(exitCode))
const secretsOf = ({ secrets }: ListedTask): string => secrets.map(({ name }) => name).join(',') || '-'

/**
 * Explains why a task waits or did not succeed. The message of a complete task is not a reason: it is the result of the
 * task's function.
 */
function shortReason(task: ListedTask): string {
  const { state, nodeState, message } = task
  if (nodeState !== undefined) return `its node is ${nodeState === 'unknown' ? 'not connected' : nodeState}`
  const isWell = state === 'complete' || (state === 'running' && message !== WORKER_STOPS)
  return isWell ? '-' : cutEnd(reasonFor(task), 80)
}

/** The columns of the first release, which scripts read by position. */
const formatForScripts = (tasks: readonly ListedTask[], { instant }: Style): string =>
  table(
    ['ID', 'NODE', 'STATE', 'EXIT', 'SECRETS', 'CREATED', 'COMMAND'],
    tasks.map((task) => [
      ...[task.id, task.nodeId, task.state, exitOf(task), secretsOf(task)],
      ...[instant(task.createdAt), workOf(task).slice(0, 40)],
    ]),
  )

/** Formats the answer of `task ls`. Long values are truncated, and `task inspect` shows them in full. */
export function formatTasks(tasks: readonly ListedTask[], style: Style): string {
  if (style.isForScripts) return formatForScripts(tasks, style)
  return style.list(
    ['ID', 'NODE', 'STATE', 'EXIT', 'HOST', 'SERVICE', 'SECRETS', 'CREATED', 'COMMAND', 'REASON'],
    tasks.map((task) => [
      ...[task.id, task.nodeId.slice(0, NODE_CHARS), task.state, exitOf(task), hostInWords(task.host)],
      ...[task.service ?? '-', cutEnd(secretsOf(task), 24), style.instant(task.createdAt)],
      ...[cutEnd(workOf(task), 24), shortReason(task)],
    ]),
    'There are no tasks. To run one: leastwise task run -- COMMAND',
  )
}
