import { toTerminalSafeJson } from '@leastwise/contract'
import { OPERATOR_COMMANDS } from '../commands/commands.ts'
import type { OperatorCommand } from '../flags/command.ts'
import { toHelpRows } from '../flags/flag-table.ts'
import { tunnelFlags } from '../flags/process-flags.ts'
import { formatTwoColumns, HELP_LINE_WIDTH, wrapText } from './columns.ts'
import { formatOverview } from './overview.ts'
import type { ProcessHelp } from './process-help.ts'
import { processCommandHelp } from './processes.ts'
import { unknownCommandError } from './unknown-command.ts'

const FIRST_STEPS_TEXT = `leastwise gives each machine of a cluster an mTLS identity, and only the secrets that it needs.

Bootstrap a cluster on this machine:
  leastwise manager --data manager --listen HOST:PORT

Then, in another terminal:
  export LEASTWISE_DATA=manager
  leastwise status
  leastwise token create worker       let a machine join
  leastwise task run -- COMMAND       run a command on a worker
  leastwise task logs TASK            read what it prints

leastwise help lists the commands, and leastwise help COMMAND explains one.`

/** The most frequently used commands. The help lists them first. */
const EVERYDAY_COMMANDS = ['status', 'task', 'service', 'secret', 'node', 'token'] as const

/** The options of every command that asks a manager. */
export const MANAGER_OPTION_HELP = [
  ['--data DIR', 'the manager of this machine with that directory; $LEASTWISE_DATA unless given'],
  ['--manager HOST:PORT', 'a manager elsewhere, or its URL'],
  ['--identity FILE', 'your identity there: a file of operator request and operator issue'],
  ['--rule NAME', 'for a CI job, in place of --identity: a join rule with --operator'],
  ['--cluster DIGEST', 'with --rule: the digest that join-rule ls prints'],
  ['--jwt-file FILE', "with --rule: the job's JWT"],
  ...toHelpRows(tunnelFlags),
  ['--postgres', 'the replicas in the database $LEASTWISE_POSTGRES_URL, under $LEASTWISE_UNLOCK_KEY'],
  ['--trust-root FILE', 'ask only managers for whom the operators with this root have signed'],
  ['--trust-source PLACE', 'the directory, or the URL, that has their signatures; needed with --trust-root'],
  ['--json', 'print exact values, for programs'],
] as const

/** Additional help text for some commands, shown after the usage and the options. */
const EXTRA_HELP_BY_COMMAND: Readonly<Record<string, string>> = {
  completion:
    'Put this line into ~/.bashrc, or with zsh in place of bash into ~/.zshrc: eval "$(leastwise completion bash)"',
  'secret retire': 'Nothing that is written from now on has it. Backups from before still do.',
  'secret rotate': 'Without a value on standard input, a random one is generated.',
  'task run': [
    'The command starts in / with a small environment, its own home and its own /tmp, as a user of its own if the worker is root.',
    'Other workers show it the programs of the system, and the directories that they were given with --share DIR.',
    'The task continues if leastwise is stopped. While its node is offline, it waits; leastwise task rm cancels it.',
  ].join(' '),
}

const formatCommandSummaries = (commands: readonly { readonly name: string; readonly summary: string }[]): string =>
  formatTwoColumns(commands.map(({ name, summary }) => [name, summary]))

/** Formats the full help of one command. */
const formatCommandHelp = ({ name, usage, summary, options = [] }: CommandHelp): string =>
  [
    `usage: leastwise ${usage}`,
    summary,
    ...(EXTRA_HELP_BY_COMMAND[name] !== undefined
      ? [wrapText(EXTRA_HELP_BY_COMMAND[name], HELP_LINE_WIDTH).join('\n')]
      : []),
    ...(options.length === 0 ? [] : [formatTwoColumns(options)]),
  ].join('\n\n')

type CommandHelp = Omit<ProcessHelp, 'options'> & Partial<Pick<ProcessHelp, 'options'>>

/** Groups the commands by their first word. */
function groupByFirstWord(commands: readonly OperatorCommand[]): readonly OperatorCommand[] {
  const groups = new Map<string, OperatorCommand[]>(EVERYDAY_COMMANDS.map((word) => [word, []]))
  for (const command of commands) {
    const [word = ''] = command.name.split(' ')
    groups.set(word, [...(groups.get(word) ?? []), command])
  }
  return [...groups.values()].flat()
}

const listCommandHelp = (): readonly CommandHelp[] => [
  ...processCommandHelp,
  ...groupByFirstWord(OPERATOR_COMMANDS).map(({ name, usage, summary, help }) => ({
    name,
    usage,
    summary,
    ...(help.length > 0 ? { options: help } : {}),
  })),
]

/**
 * Returns the help text that a command line asks for.
 *
 * @throws ClusterError `USAGE` if there is no such command.
 */
export function formatHelp(words: readonly string[]): string {
  const asked = words.filter((word) => word !== 'help' && !word.startsWith('-'))
  const all = listCommandHelp()
  if (words.length === 0) return FIRST_STEPS_TEXT
  if (words[0] === 'help' && words.includes('--json'))
    return toTerminalSafeJson(
      all.map((each) => ({
        ...each,
        ...(EXTRA_HELP_BY_COMMAND[each.name] === undefined ? {} : { more: EXTRA_HELP_BY_COMMAND[each.name] }),
      })),
    )
  if (asked.length === 0 && !words.includes('--all')) return formatOverview(all.map(({ name }) => name))
  if (asked.length === 0)
    return [
      'usage: leastwise COMMAND; leastwise help COMMAND explains one',
      formatCommandSummaries(groupByFirstWord(OPERATOR_COMMANDS)),
      `The commands above ask a manager:\n${formatTwoColumns(MANAGER_OPTION_HELP)}`,
      formatCommandSummaries(processCommandHelp),
    ].join('\n\n')
  const one = all.find(({ name }) => name.split(' ').every((word, at) => asked[at] === word))
  if (one !== undefined) return formatCommandHelp(one)
  const group = all.filter(({ name }) => asked.every((word, at) => name.split(' ')[at] === word))
  if (group.length > 0) return formatCommandSummaries(group)
  throw unknownCommandError(asked)
}
