import { basename } from 'node:path'
import type { AwaitedTask, TaskAnswer, TaskDetails, TaskProgress } from '../../contract/answers.ts'
import type { CommandName } from '../../contract/command-name.ts'
import { WHEN_STOPPED } from '../../contract/task-message.ts'
import { ClusterError } from '../../errors.ts'
import type { TaskLine } from '../../manager/tasks/task-lines.ts'
import { formatDuration, parseDuration } from '../../system/duration.ts'
import { command, filterOption, listCall, listOf, type OperatorCommand, type Style, textOf } from '../flags/command.ts'
import { facts } from '../output/table.ts'
import { reasonFor, waitsFor } from '../output/task-in-words.ts'

const showLine = ({ text, missed }: TaskLine): string =>
  `${missed === true ? '-- some of what the task has printed is missing here --\n' : ''}${text}`

/** The name alone is enough for a secret whose file is to have the same name. */
const referenceOf = (given: string): string => (/[=,]/.test(given) ? given : `source=${given}`)

const variableOf = (given: string): readonly [string, string] => {
  const at = given.indexOf('=')
  if (at < 1) throw new ClusterError('USAGE', 'write a variable as --env NAME=VALUE')
  return [given.slice(0, at), given.slice(at + 1)]
}

/** Reads a template's file. The path alone is enough if the task's file should have the same name. */
async function templateOf(given: string): Promise<readonly [string, object]> {
  const parts = (/[=,]/.test(given) ? given : `source=${given}`).split(',').map(variableOf)
  const { source, target, format, ...others } = Object.fromEntries(parts) as Partial<Record<string, string>>
  if (source === undefined || Object.keys(others).length > 0)
    throw new ClusterError('USAGE', 'write a template as --template source=FILE[,target=FILE][,format=FORMAT]')
  const [{ bytesAt }, { decodeText }] = await Promise.all([
    import('../../system/read-file.ts'),
    import('../../system/typed-text.ts'),
  ])
  return [target ?? basename(source), { text: decodeText(bytesAt(source, `the template ${source}`)), format }]
}

/** Unlike other durations, a grace period may be zero. */
function graceOf(given: string | undefined): number | undefined {
  if (given === undefined) return undefined
  return /^0[smhd]?$/.test(given) ? 0 : parseDuration(given, '--stop-grace')
}

/** Refuses duplicate names, since one of the two entries would be lost. */
function byNames<Value>(kind: string, entries: readonly (readonly [string, Value])[]): Readonly<Record<string, Value>> {
  const names = new Set(entries.map(([name]) => name))
  if (names.size < entries.length) throw new ClusterError('USAGE', `each ${kind} needs a name of its own`)
  return Object.fromEntries(entries)
}

/** Tells the user that a task waits for its node, and how to cancel the task. */
function newsOf(task: AwaitedTask, called: CommandName): string | null {
  const wait = waitsFor(task)
  return wait === null ? null : `the task ${task.id} ${wait}. To give it up: ${called} task rm ${task.id}`
}

/** Explains how a task ended. An exit code and the output need no explanation, unless the worker was stopped. */
const endOf = (task: AwaitedTask): string | null =>
  task.exitCode === null || task.message.includes(WHEN_STOPPED)
    ? `the task ${task.id} ended as ${task.state}: ${reasonFor(task)}`
    : null

const joined = (words: readonly string[]): string => words.join(',') || '-'

/** What the task does, as its command or its specification says. */
const workOf = ({ command: words, spec }: TaskAnswer): string =>
  spec === undefined ? words.join(' ') : JSON.stringify(spec)

function showDetails(task: TaskDetails, { command: called, instant }: Style): string {
  const shown = facts([
    ['ID', task.id],
    ['NODE', task.nodeId],
    ['ZONE', task.zone ?? '-'],
    ['STATE', task.state],
    ['EXIT', task.exitCode === null ? '-' : String(task.exitCode)],
    ['MESSAGE', reasonFor(task)],
    ['SECRETS', joined(task.secrets.map(({ name, target }) => (name === target ? name : `${name} as ${target}`)))],
    ...(task.templates === undefined ? [] : [['FILES', joined(task.templates)] as const]),
    ...(task.env === undefined ? [] : [['ENV', joined(task.env)] as const]),
    ...(task.stopGraceMs === undefined ? [] : [['GRACE', formatDuration(task.stopGraceMs)] as const]),
    ['CREATED', instant(task.createdAt)],
    ['STARTED', instant(task.startedAt)],
    ['ENDED', instant(task.endedAt)],
    [task.spec === undefined ? 'COMMAND' : 'SPEC', workOf(task)],
  ])
  const hasBegun = task.state !== 'rejected' && task.state !== 'orphaned' && (task.startedAt ?? task.endedAt) !== null
  return !hasBegun ? shown : `${shown}\n\nWhat it has printed: ${called} task logs ${task.id}`
}

export const taskCommands: readonly OperatorCommand[] = [
  command<AwaitedTask | TaskLine | TaskProgress>({
    name: 'task run',
    usage:
      'task run [--node NODE|--zone ZONE] [--service SERVICE] [--wait] [--stop-grace DURATION] [--secret source=NAME[,target=FILE][,uid=N][,gid=N][,mode=0400][,version=N] ...] [--secret-signal SIGNAL] [--template source=FILE[,target=FILE][,format=FORMAT] ...] [--env NAME=VALUE ...] -- COMMAND [ARG ...]',
    summary: 'run a command on a node, or on the least loaded one of a zone or of all, with the secrets it is granted',
    options: {
      node: { type: 'string' },
      zone: { type: 'string' },
      service: { type: 'string' },
      secret: { type: 'string', multiple: true },
      'secret-signal': { type: 'string' },
      'stop-grace': { type: 'string' },
      template: { type: 'string', multiple: true },
      env: { type: 'string', multiple: true },
      wait: { type: 'boolean' },
    },
    positionals: 0,
    takesRest: true,
    ask: async (given) => {
      const [node, zone] = [textOf(given, 'node'), textOf(given, 'zone')]
      if (node !== undefined && zone !== undefined)
        throw new ClusterError('USAGE', 'name the node with --node, or its zone with --zone, not both')
      if (given.rest.length === 0) throw new ClusterError('USAGE', 'the command is missing; put it after --')
      const files = {
        secrets: listOf(given, 'secret').map(referenceOf),
        secretSignal: textOf(given, 'secret-signal'),
        templates: byNames('template', await Promise.all(listOf(given, 'template').map(templateOf))),
        env: byNames('variable', listOf(given, 'env').map(variableOf)),
      }
      const stopGraceMs = graceOf(textOf(given, 'stop-grace'))
      const body = { node, zone, service: textOf(given, 'service'), stopGraceMs, ...files, command: given.rest }
      return given.options['wait'] === true
        ? { path: 'task/run-to-its-end', body, inParts: true }
        : { path: 'task/run', body }
    },
    pem: ['text'],
    show: (answer) =>
      'text' in answer ? showLine(answer) : 'task' in answer ? '' : `${answer.id}  on ${answer.nodeId}\n`,
    to: (answer) => ('text' in answer ? answer.stream : 'stdout'),
    notice: (answer, called) => {
      if ('text' in answer) return null
      if (!('task' in answer)) return called === 'leastwise' ? newsOf(answer, called) : null
      if (answer.isBack === true) return 'the node is back'
      return answer.hasEnded ? endOf(answer.task) : newsOf(answer.task, called)
    },
    showUnsure: (_call, code, hasBegun) =>
      hasBegun && code !== 'NOT_FOUND'
        ? 'The task goes on without this command: task ls shows how it ends, and task rm stops it.'
        : null,
    // With `--wait`, only the last part of the answer can report success.
    exitCode: (answer) => ('id' in answer ? 0 : 'task' in answer && answer.hasEnded ? (answer.task.exitCode ?? 1) : 1),
  }),
  command<readonly TaskAnswer[]>({
    name: 'task ls',
    usage: 'task ls [--filter id|node|secret|state=VALUE ...]',
    options: filterOption,
    summary: 'list tasks and their states',
    positionals: 0,
    ask: (given) => listCall('task/ls', given),
    show: (tasks, { instant, list }) =>
      list(
        ['ID', 'NODE', 'STATE', 'EXIT', 'SECRETS', 'CREATED', 'COMMAND'],
        tasks.map((task) => [
          task.id,
          task.nodeId,
          task.state,
          task.exitCode === null ? '-' : String(task.exitCode),
          joined(task.secrets.map((secret) => secret.name)),
          instant(task.createdAt),
          workOf(task).slice(0, 40),
        ]),
        'There are no tasks. To run one: leastwise task run -- COMMAND',
      ),
  }),
  command<TaskDetails>({
    name: 'task inspect',
    usage: 'task inspect TASK',
    summary: 'show everything about a task, and why it failed or was refused',
    positionals: 1,
    ask: (given) => ({ path: 'task/inspect', body: { task: given.positionals[0] } }),
    show: showDetails,
  }),
  command<TaskLine>({
    name: 'task logs',
    usage: 'task logs TASK [--follow]',
    summary:
      'print what a task has printed, and with --follow what it prints until it ends; with --json one object a line',
    options: { follow: { type: 'boolean' } },
    positionals: 1,
    ask: (given) => ({
      path: 'task/logs',
      body: { task: given.positionals[0], follow: given.options['follow'] === true },
      inParts: true,
    }),
    pem: ['text'],
    show: showLine,
    to: ({ stream }) => stream,
  }),
  command<{ readonly id: string }>({
    name: 'task rm',
    usage: 'task rm TASK',
    summary: 'stop a task and take its secrets back',
    positionals: 1,
    ask: (given) => ({ path: 'task/rm', body: { task: given.positionals[0] } }),
    show: (removed) => removed.id,
  }),
]
