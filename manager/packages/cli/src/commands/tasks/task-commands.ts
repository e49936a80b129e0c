import {
  ClusterError,
  formatDuration,
  formatTimeLimit,
  inspectTask,
  listTasks,
  readTaskOutput,
  removeTask,
  runTask,
  runTaskToCompletion,
  type TaskDetails,
  type TaskLine,
  type TaskProgress,
  type TaskRequest,
  type TaskWithNodeState,
  TIME_LIMIT_ERROR_TEXT,
  WORKER_STOPPED_ERROR_TEXT,
} from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import type { OperatorCommand, OutputStyle } from '../../flags/command.ts'
import { completeTaskInputOrSignedWork, SIGNED_WORK_FLAGS } from '../../flags/work-flags.ts'
import { formatFieldList, formatHostName } from '../../output/table.ts'
import {
  describeTaskState,
  describeWaitForNode,
  formatCommandOrSpec,
  formatTaskIdentity,
} from '../../output/task-in-words.ts'
import { formatTasks } from '../../output/task-table.ts'
import { buildRequest, defineCommand } from '../define-command.ts'

const formatTaskOutputLine = ({ text, missed }: TaskLine): string =>
  `${missed === true ? '-- some of what the task has printed is missing here --\n' : ''}${text}`

/** Tells the user that a task waits for its node, and how to cancel the task. */
function formatTaskWaitingNotice(task: TaskWithNodeState): string | null {
  const wait = describeWaitForNode(task)
  return wait === null
    ? null
    : `the task ${task.id} ${wait}. To give it up: leastwise task rm ${quoteForShell(task.id)}`
}

/**
 * Returns a message that explains how a task ended. Returns null if the task has an exit code, unless a time limit or
 * the worker's shutdown stopped the task, or a function has failed. The error of a function is not in its output.
 */
const describeTaskEnd = (task: TaskWithNodeState): string | null =>
  task.exitCode === null ||
  (task.state === 'failed' && (task.handler !== undefined || task.spec !== undefined)) ||
  [WORKER_STOPPED_ERROR_TEXT, TIME_LIMIT_ERROR_TEXT].some((text) => task.message.includes(text))
    ? `the task ${task.id} ended as ${task.state}: ${describeTaskState(task)}`
    : null

const joinOrDash = (words: readonly string[]): string => words.join(',') || '-'

function commandColumnHeadingOf({ handler, image, spec }: TaskDetails): string {
  if (handler !== undefined) return 'HANDLER'
  if (image !== undefined) return 'IMAGE'
  return spec === undefined ? 'COMMAND' : 'SPEC'
}

function formatTaskDetails(task: TaskDetails, { instant }: OutputStyle): string {
  const shown = formatFieldList([
    ['ID', task.id],
    ['NODE', task.nodeId],
    ['HOST', formatHostName(task.host, Infinity)],
    ['SERVICE', task.service ?? '-'],
    ['ZONE', task.zone ?? '-'],
    ['STATE', task.state],
    ['EXIT', task.exitCode === null ? '-' : String(task.exitCode)],
    ['MESSAGE', describeTaskState(task)],
    ['SECRETS', joinOrDash(task.secrets.map(({ name, target }) => (name === target ? name : `${name} as ${target}`)))],
    ...(task.templates === undefined ? [] : [['FILES', joinOrDash(task.templates)] as const]),
    ...(task.identity === undefined ? [] : [['IDENTITY', formatTaskIdentity(task.identity)] as const]),
    ...(task.env === undefined ? [] : [['ENV', joinOrDash(task.env)] as const]),
    ...(task.stopGraceMs === undefined ? [] : [['GRACE', formatDuration(task.stopGraceMs)] as const]),
    ...(task.timeoutMs === undefined ? [] : [['TIMEOUT', formatTimeLimit(task.timeoutMs)] as const]),
    ...(task.key === undefined ? [] : [['KEY', task.key] as const]),
    ['CREATED', instant(task.createdAt)],
    ['STARTED', instant(task.startedAt)],
    ['ENDED', instant(task.endedAt)],
    [commandColumnHeadingOf(task), formatCommandOrSpec(task)],
  ])
  const hasBegun = task.state !== 'rejected' && task.state !== 'orphaned' && (task.startedAt ?? task.endedAt) !== null
  return !hasBegun ? shown : `${shown}\n\nWhat it has printed: leastwise task logs ${quoteForShell(task.id)}`
}

export const taskCommands: readonly OperatorCommand[] = [
  defineCommand<TaskRequest, TaskWithNodeState | TaskLine | TaskProgress>(runTask, {
    name: 'task run',
    usage:
      'task run [--node NODE|--zone ZONE] [--node-label KEY=VALUE ...] [--service SERVICE] [--key KEY] [--wait] [--signed NAME] [--handler NAME] [--spec JSON] [--image NAME] [--timeout DURATION] [--stop-grace DURATION] [--secret source=NAME[,target=FILE][,uid=N][,gid=N][,mode=0400][,version=N] ...] [--secret-signal SIGNAL] [--template source=FILE[,target=FILE][,format=FORMAT] ...] [--env NAME=VALUE ...] [--jwt FILE=AUDIENCE ...] [--certificate FILE] -- COMMAND [ARG ...]',
    summary: 'run a command on a node, or on the least loaded one of a zone or of all, with the secrets it is granted',
    takesRest: true,
    flags: [
      ['--wait', 'print what the command prints, and end with its exit code, or with 1 if it has none'],
      ...SIGNED_WORK_FLAGS,
    ],
    ask: async (input, { given }) => {
      if (input.nodeId !== undefined && input.zone !== undefined)
        throw new ClusterError('USAGE', 'name the node with --node, or its zone with --zone, not both')
      const operation = given.options['wait'] === true ? runTaskToCompletion : runTask
      return buildRequest<TaskRequest>(operation, await completeTaskInputOrSignedWork(input, given))
    },
    pem: ['text'],
    show: (answer) =>
      'text' in answer ? formatTaskOutputLine(answer) : 'task' in answer ? '' : `${answer.id}  on ${answer.nodeId}\n`,
    to: (answer) => ('text' in answer ? answer.stream : 'stdout'),
    notice: (answer) => {
      if ('text' in answer) return null
      if (!('task' in answer)) return formatTaskWaitingNotice(answer)
      if (answer.isBack === true) return 'the node is back'
      return answer.hasEnded ? describeTaskEnd(answer.task) : formatTaskWaitingNotice(answer.task)
    },
    showUnsure: (_call, code, hasBegun) =>
      hasBegun && code !== 'NOT_FOUND'
        ? 'The task goes on without this command: task ls shows how it ends, and task rm stops it.'
        : null,
    // With `--wait`, the answer is a stream of messages. The exit code is 1 until a message reports that the task has
    // ended.
    exitCode: (answer) => ('id' in answer ? 0 : 'task' in answer && answer.hasEnded ? (answer.task.exitCode ?? 1) : 1),
  }),
  defineCommand(listTasks, {
    name: 'task ls',
    summary: 'list tasks and their states',
    show: formatTasks,
  }),
  defineCommand(inspectTask, {
    name: 'task inspect',
    summary: 'show everything about a task, and why it failed or was refused',
    show: formatTaskDetails,
  }),
  defineCommand(readTaskOutput, {
    name: 'task logs',
    summary:
      'print what a task has printed, and with --follow what it prints until it ends; with --json one object a line',
    pem: ['text'],
    show: formatTaskOutputLine,
    to: ({ stream }) => stream,
  }),
  defineCommand(removeTask, {
    name: 'task rm',
    summary: 'stop a task and wipe its secrets',
    show: (removed) => removed.id,
  }),
]
