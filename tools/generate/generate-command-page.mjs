// Writes manager/docs/reference/command-line.md from what the built command says of itself. With --check it writes nothing and fails when the page is not current.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { root, table, writePage } from './page.mjs'

const INTRO = `<!-- npm run generate makes this page from the help of the command. -->

# The command line

\`leastwise\` runs managers and workers, and asks a manager what an operator wants to know or to change. \`leastwise help\` shows the common commands, \`leastwise help --all\` lists all, and \`leastwise help COMMAND\` explains one. Bash and zsh can [complete](#completion) them.

These options belong to every command that asks a manager:

${table(
  ['option', 'what it means'],
  [
    ['`--data DIR`', 'the manager of this machine with that directory; `$LEASTWISE_DATA` unless given'],
    ['`--manager HOST:PORT`', 'a manager elsewhere'],
    ['`--identity FILE`', '[as whom to ask](../operations/operators.md) a manager elsewhere'],
    [
      '`--trust-root FILE`, `--trust-source PLACE`',
      'ask only managers for whom [the operators have signed](../guides/signed-work.md#the-list-of-managers)',
    ],
    ['`--json`', 'print exact values, for programs; instants are milliseconds since 1970'],
  ],
)}

The \`trust\` commands take \`--json\` too. So do \`manager\`, \`worker\`, \`restore\`, \`console\`, \`proof\` and \`operator request\`, which then print one object a line.

With \`--filter\`, a command lists only what matches one value of each name. The flag may be repeated.

A new token or unlock key is alone on standard output, so \`TOKEN=$(leastwise token create worker)\` works. The advice on it goes to standard error.

The exit code is 0 for what was done, 1 for what was refused or has failed, and 2 for a wrong command line. [Errors](errors.md) have codes.`

const told = spawnSync(process.execPath, [join(root, 'manager/packages/cluster/src/leastwise.js'), 'help', '--json'], {
  encoding: 'utf8',
})
if (told.status !== 0) throw new Error(told.stderr)

const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`

/** Fewer shared options than this are explained again, unless the command has no others. */
const MIN_SHARED_OPTIONS = 2

const EXPLAINED_IN_INTRO = /^--(filter |json$)/

/** The rows in the table of each command so far. */
const tables = new Map()

/** Returns the earlier command whose table has the most of these options, with those options. */
function findLargestShare(options) {
  const shares = [...tables].map(([name, rows]) => ({
    name,
    shared: options.filter((option) => rows.some((row) => row.join() === option.join())),
  }))
  const [largest] = shares.sort((left, right) => right.shared.length - left.shared.length)
  return largest?.shared.length >= Math.max(1, Math.min(MIN_SHARED_OPTIONS, options.length)) ? largest : undefined
}

/** An option is explained at the first command that has it. Later commands link to that command. */
function describeOptions(command, options) {
  const links = []
  let own = options
  for (let share = findLargestShare(own); share !== undefined; share = findLargestShare(own)) {
    const { name, shared } = share
    const flags = new Set(shared.map(([option]) => `\`${option.split(' ')[0]}\``))
    links.push(`As for [\`${name}\`](#${name.replaceAll(' ', '-')}): ${[...flags].join(', ')}.`)
    own = own.filter((option) => !shared.includes(option))
  }
  tables.set(command, own)
  const rows = own.map(([option, meaning]) => [`\`${option}\``, meaning].map((cell) => cell.replaceAll('|', '\\|')))
  return [...(rows.length === 0 ? [] : [table(['option', 'what it means'], rows)]), ...links]
}

/** Leaves out each optional flag that the list of options repeats. A usage that only repeats the heading is left out. */
function describeUsage(name, usage, options) {
  if (usage === name) return []
  const forms = options.flatMap(([option, meaning]) =>
    meaning.includes('may be repeated') ? [` [${option} ...]`] : [` [${option}]`],
  )
  const depthAt = (index) => usage.slice(0, index).split('[').length - usage.slice(0, index).split(']').length
  const repeated = forms.filter((form) => usage.includes(form) && depthAt(usage.indexOf(form)) === 0)
  const others = ' [OPTION ...]'
  const short = repeated.reduce((text, form) => text.replace(form, text.includes(others) ? '' : others), usage)
  return [`\`\`\`\nleastwise ${repeated.length < 2 || usage.includes(` | ${name} `) ? usage : short}\n\`\`\``]
}

const sections = JSON.parse(told.stdout).map(({ name, usage, summary, more, options = [] }) =>
  [
    `## ${name}`,
    ...describeUsage(name, usage, options),
    [sentence(summary), ...(more === undefined ? [] : [more])].join(' '),
    ...describeOptions(
      name,
      options.filter(([option]) => !EXPLAINED_IN_INTRO.test(option)),
    ),
  ].join('\n\n'),
)
const others = ['blocks/commands/bin/log.js', 'blocks/commands/bin/scan-leaks.js'].map((path) => {
  const help = spawnSync(process.execPath, [join(root, path), '--help'], { encoding: 'utf8' }).stdout
  return `## ${/^usage: (\S+)/.exec(help)[1]}\n\n\`\`\`\n${help}\`\`\``
})
writePage('manager/docs/reference/command-line.md', `${[INTRO, ...sections, ...others].join('\n\n')}\n`)
