import type { CommandName } from '../../contract/command-name.ts'
import { json } from '../../system/print.ts'
import { operatorCommands } from '../commands/commands.ts'
import type { OperatorCommand } from '../flags/command.ts'
import { formerUsage } from './former-usage.ts'
import type { ProcessHelp } from './process-help.ts'
import { processes } from './processes.ts'
import { unknownCommand } from './unknown-command.ts'

const FIRST_STEPS = `leastwise keeps the machines of a cluster apart from strangers, and gives each its own secrets.

Found a cluster on this machine:
  leastwise manager --data manager --listen HOST:PORT

Then, in another terminal:
  export LEASTWISE_DATA=manager
  leastwise status
  leastwise token create worker       let a machine join
  leastwise task run -- COMMAND       run a command on a worker
  leastwise task logs TASK            read what it prints

leastwise help lists everything, and leastwise help COMMAND explains one.`

/** What an operator needs each day comes first. */
const EVERYDAY = ['status', 'task', 'secret', 'node', 'token'] as const

const ABOUT_MANAGERS = [
  ['--data DIR', 'the manager of this machine with that directory; $LEASTWISE_DATA unless given'],
  ['--manager HOST:PORT', 'a manager elsewhere'],
  ['--identity FILE', 'your identity there: a file of operator request and operator issue'],
  ['--trust-root FILE', 'ask only managers for whom the operators with this root have signed'],
  ['--trust-source PLACE', 'the directory, or the URL, that has their signatures; needed with --trust-root'],
  ['--json', 'print exact values, for programs'],
] as const

/** Explanations that the usage and the options do not give. */
const MORE: Readonly<Record<string, string>> = {
  'secret retire': 'Nothing that is written from now on has it. Backups from before still do.',
  'secret rotate': 'Without a value on standard input, a random one is made.',
  'task run': [
    'The command starts in / with a small environment, as a user of its own if the worker is root.',
    'Other workers show it the programs of the system, an empty /tmp, and the directories that they were given with --share DIR.',
    'The task goes on if leastwise is stopped. While its node is away, it waits; leastwise task rm gives it up.',
  ].join(' '),
}

const TOKEN_OPTIONS = [
  ['--ttl 1h', 'how long it works; an hour unless given'],
  ['--uses N', 'for how many nodes it is; one unless given'],
] as const

/** The options of commands that ask a manager, where their usage does not explain them. */
const OPTIONS: Readonly<Record<string, ProcessHelp['options']>> = {
  'root rotate': [
    ['--exposed', 'the key of the old root is known to others: cut its connections when it leaves'],
    ['--evict-after 7d', 'remove nodes that have not renewed by then; without it they are waited for'],
    ['--token-overlap 1d', 'how long join tokens of the old root still work'],
    ['--ca-cert FILE', 'a root of your own'],
    ['--ca-key FILE', 'its key'],
  ],
  'secret create': [
    ['--label KEY=VALUE', 'a label; may be repeated'],
    ['--zone ZONE', 'only tasks in this zone can have it; may be repeated'],
    ['--service SERVICE', 'only tasks of this service can have it; may be repeated'],
    ['--replace', 'take the place of a secret with the same name that no task uses; its limits stay'],
    ['--from SOURCE:PATH', 'follow the value in a --secret-source of the manager'],
  ],
  'secret rotate': [
    [
      '--with COMMAND',
      'finds the new value in $LEASTWISE_SECRETS_DIR/next, and makes it valid at the source beside the old one',
    ],
    ['--continue', 'go on with a rotation that has stopped, in its direction'],
    ['--back', 'give tasks the old value again after a rotation has stopped'],
  ],
  'secret update': [
    ['--keep N', 'how many former values stay for secret rollback from now on; 2 unless it was ever given'],
    ['--expires-in 30d', 'after this time no new task gets the value'],
  ],
  'task run': [
    ['--node NODE', 'the id of the node that runs it'],
    ['--zone ZONE', 'run it on a node of this zone'],
    ['--service SERVICE', 'the service to which the task belongs, for secrets that only some services can have'],
    ['--wait', 'print what the command prints, and end with its exit code, or with 1 if it has none'],
    ['--secret NAME', 'a secret for the task, as a file in the directory $LEASTWISE_SECRETS_DIR; may be repeated'],
    ['--secret source=NAME,...', 'the same, with target=FILE, uid=N, gid=N, mode=0400 and version=N as needed'],
    ['--stop-grace DURATION', 'the time between SIGTERM and SIGKILL when the task is stopped; 10s unless given'],
    ['--secret-signal SIGNAL', 'tells the program of new values of its secrets, once it handles this signal'],
    [
      '--template source=FILE,...',
      'a file for the task, in which {{ FILE }} stands for a secret; with target=FILE, and format=json, yaml, env, shell, ini, cnf, configparser or none, as needed',
    ],
    [
      '--env NAME=VALUE',
      'a variable, in which /run/secrets/FILE is the path of a secret; {{ FILE }} is its value, which every process of the task can then read',
    ],
  ],
  'token create': [...TOKEN_OPTIONS, ['--zone NAME', 'the zone of these nodes']],
  'token rotate': [['--overlap 10m', 'how long the older tokens still work'], ...TOKEN_OPTIONS],
}

const WIDTH = 100

const linesOf = (text: string, width: number): readonly string[] =>
  (text.match(new RegExp(`.{1,${width}}(?= |$)`, 'g')) ?? []).map((line) => line.trim())

/** Formats two columns. Long text in the second column is wrapped. */
function columns(rows: readonly (readonly [string, string])[]): string {
  const first = Math.max(...rows.map(([name]) => name.length)) + 4
  return rows
    .map(([name, text]) => {
      const lines = linesOf(text, Math.max(WIDTH - first, 40))
      return `  ${name}`.padEnd(first) + lines.join(`\n${' '.repeat(first)}`)
    })
    .join('\n')
}

const summariesOf = (commands: readonly { readonly name: string; readonly summary: string }[]): string =>
  columns(commands.map(({ name, summary }) => [name, summary]))

/** Everything about one command. */
const explained = (command: CommandName, { name, usage, summary, options = [] }: Explained): string =>
  [
    `usage: ${command} ${usage}`,
    summary,
    ...(command === 'leastwise' && MORE[name] !== undefined ? [linesOf(MORE[name], WIDTH).join('\n')] : []),
    ...(options.length === 0 ? [] : [columns(options)]),
  ].join('\n\n')

type Explained = Omit<ProcessHelp, 'options'> & Partial<Pick<ProcessHelp, 'options'>>

/** Groups the commands by their first word. */
function grouped(commands: readonly OperatorCommand[]): readonly OperatorCommand[] {
  const groups = new Map<string, OperatorCommand[]>(EVERYDAY.map((word) => [word, []]))
  for (const command of commands) {
    const [word = ''] = command.name.split(' ')
    groups.set(word, [...(groups.get(word) ?? []), command])
  }
  return [...groups.values()].flat()
}

const allOf = (command: CommandName): readonly Explained[] => [
  ...processes,
  ...grouped(operatorCommands(command)).map(({ name, usage, summary }) => {
    const options = command === 'leastwise' ? OPTIONS[name] : undefined
    return { name, usage, summary, ...(options === undefined ? {} : { options }) }
  }),
]

/**
 * The help that a command line asks for.
 *
 * @throws ClusterError `USAGE` if there is no such command.
 */
export function helpOn(command: CommandName, words: readonly string[]): string {
  const asked = words.filter((word) => word !== 'help' && !word.startsWith('-'))
  const all = allOf(command)
  if (words.length === 0) return FIRST_STEPS
  if (command === 'leastwise-orchestrator' && (asked.length === 0 || words[0] === 'help')) return formerUsage()
  if (words[0] === 'help' && words.includes('--json'))
    return json(all.map((each) => ({ ...each, ...(MORE[each.name] === undefined ? {} : { more: MORE[each.name] }) })))
  if (asked.length === 0)
    return [
      'usage: leastwise COMMAND; leastwise help COMMAND explains one',
      summariesOf(processes),
      `The other commands ask a manager:\n${columns(ABOUT_MANAGERS)}`,
      summariesOf(grouped(operatorCommands(command))),
    ].join('\n\n')
  const one = all.find(({ name }) => name.split(' ').every((word, at) => asked[at] === word))
  if (one !== undefined) return explained(command, one)
  const group = all.filter(({ name }) => asked.length === 1 && name.split(' ')[0] === asked[0])
  if (group.length > 0 && command === 'leastwise') return summariesOf(group)
  throw unknownCommand(command, asked)
}
