import { toTerminalSafeJson } from '@leastwise/contract'
import { listOperatorCommands } from '../commands/commands.ts'
import type { OperatorCommand } from '../flags/command.ts'
import { toHelpRows } from '../flags/flag-table.ts'
import { tunnelFlags } from '../flags/process-flags.ts'
import { COMMAND_PROFILES, type CommandProfile } from '../profile.ts'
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
const formatCommandHelp = (profile: CommandProfile, { name, usage, summary, options = [] }: CommandHelp): string =>
  [
    `usage: ${profile.command} ${usage}`,
    summary,
    ...(profile.hasFullHelp && EXTRA_HELP_BY_COMMAND[name] !== undefined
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

const listCommandHelp = (profile: CommandProfile): readonly CommandHelp[] => [
  ...processCommandHelp,
  ...groupByFirstWord(listOperatorCommands(profile)).map(({ name, usage, summary, help }) => ({
    name,
    usage,
    summary,
    ...(profile.hasFullHelp && help.length > 0 ? { options: help } : {}),
  })),
]

/** Returns the text of `leastwise-orchestrator help`, in the format of the first release. */
const formatLegacyOrchestratorUsage = (): string =>
  [
    'leastwise-orchestrator: a small orchestrator made of the Leastwise packages',
    '',
    'processes (run until stopped)',
    '  manager --data DIR --listen HOST:PORT [--advertise HOST:PORT] [--operator-listen HOST:PORT]',
    '      [--anchor FILE [--accept-rolled-back-log EPOCH]]  a file elsewhere that remembers how far the log had come',
    '      [--ca-cert FILE --ca-key FILE]  found it on a root of your own, or an intermediate followed by its root',
    '      with several managers: --engine etcd --etcd https://HOST:PORT,... --etcd-ca FILE --etcd-cert FILE --etcd-key FILE',
    '      [--etcd-name NAME], and for all but the first: --join HOST:PORT,... [--token TOKEN | --token-file FILE]',
    '      [--accept-rolled-back-log EPOCH]  take what etcd holds, although this manager refused it and named that epoch',
    '      with the key of the root elsewhere: --external-ca https://HOST:PORT,... [--external-ca-root FILE, to found the cluster]',
    '      [--external-ca-server-root FILE] [--external-ca-client-cert FILE --external-ca-client-key FILE]',
    '      [--external-ca-auth-key-file FILE] [--external-ca-for-next-root]',
    '      with the key of the root in an HSM: --hsm-library FILE --hsm-token LABEL --hsm-key LABEL --hsm-pin-file FILE',
    '      with the key of the root in a file of this machine alone: --root-key-file FILE',
    '      [--issue-from intermediate]  sign for workers with an intermediate of its own; the key of the root may be elsewhere',
    '      [--spiffe-trust-domain DOMAIN]  nodes are workloads spiffe://DOMAIN/node/ID',
    '      [--dangerously-expose-manager-to-the-internet]',
    '  worker --data DIR --join HOST:PORT [--token TOKEN | --token-file FILE] [--secrets DIR]',
    '      [--serve HOST:PORT]  a service of its own for the other nodes, which says who asks and lets no evicted one in',
    '      [--share DIR]...  a directory that tasks may use although the worker is not root; they see the system beside it',
    '  restore FILE --data DIR [--digest HEX] [--engine etcd ...] < UNLOCK-KEY   makes a manager out of a backup, and ends',
    '      --digest  what backup printed; an older backup, or another one, is refused',
    '',
    'operator, to the manager whose data directory is --data DIR (or $LEASTWISE_DATA), or from afar with',
    '--manager HOST:PORT --identity FILE; --json prints for machines',
    '  operator request --identity FILE\n      make a key in a new file, and print the request for operator issue',
    // Some options are removed from each usage line to keep the line short. `COMMAND --help` shows all options.
    ...listOperatorCommands(COMMAND_PROFILES['leastwise-orchestrator']).map(
      ({ usage, summary }) =>
        `  ${usage.replaceAll(/ \[--(service SERVICE|secret-signal SIGNAL)\]| \[--key .* \[--stop-grace DURATION\]|\[,version=N\]| \[--template .*\](?= -- )|(?<=service \w+ .*) \[--secret .*\.\.\.\](?= \[OPTION)| \[--image NAME\|--handler NAME\]| \[--github-.*\](?= \[--claim)| \[--max-nodes .*/g, '')}\n      ${summary}`,
    ),
  ]
    .join('\n')
    // A line of 130 characters or more continues on the next line, from an option on.
    .replace(/^(?=.{130})(.{1,120}) (?=\[|-- )/gm, '$1\n    ')

/**
 * Returns the help text that a command line asks for.
 *
 * @throws ClusterError `USAGE` if there is no such command.
 */
export function formatHelp(profile: CommandProfile, words: readonly string[]): string {
  const asked = words.filter((word) => word !== 'help' && !word.startsWith('-'))
  const all = listCommandHelp(profile)
  if (words.length === 0) return FIRST_STEPS_TEXT
  if (!profile.hasFullHelp && (asked.length === 0 || words[0] === 'help')) return formatLegacyOrchestratorUsage()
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
      formatCommandSummaries(groupByFirstWord(listOperatorCommands(profile))),
      `The commands above ask a manager:\n${formatTwoColumns(MANAGER_OPTION_HELP)}`,
      formatCommandSummaries(processCommandHelp),
    ].join('\n\n')
  const one = all.find(({ name }) => name.split(' ').every((word, at) => asked[at] === word))
  if (one !== undefined) return formatCommandHelp(profile, one)
  const group = all.filter(({ name }) => asked.every((word, at) => name.split(' ')[at] === word))
  if (group.length > 0 && profile.hasFullHelp) return formatCommandSummaries(group)
  throw unknownCommandError(profile, asked)
}
