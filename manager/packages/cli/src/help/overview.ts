import { wrapText } from './columns.ts'

/** The first words of the most frequently used commands, in groups. */
const COMMON_COMMANDS = {
  'Start a process': {
    manager: 'run a manager; its first start bootstraps a cluster',
    worker: 'run a worker, which takes tasks',
    run: 'run one program with its secrets and its identity',
  },
  'Manage the cluster': {
    status: 'show the cluster, and what needs attention',
    token: 'let machines join',
    node: 'list, label and remove machines',
  },
  'Deliver secrets and run work': {
    secret: 'create, grant and rotate secrets',
    task: 'run a command once, and read its output',
    service: 'keep replicas of a command running',
  },
}

const SCREEN_WIDTH = 80

/** Returns the text of `leastwise help`. It names the first word of every command, and fits on 24 lines. */
export function formatOverview(commandNames: readonly string[]): string {
  const words = new Set(commandNames.map((name) => name.replace(/ .*/, '')))
  const groups = Object.entries(COMMON_COMMANDS).map(([heading, commands]) => [
    `${heading}:`,
    ...Object.entries(commands).flatMap(([word, summary]) => (words.has(word) ? `  ${word.padEnd(9)}${summary}` : [])),
  ])
  const others = [...words].filter((word) => !Object.values(COMMON_COMMANDS).some((commands) => word in commands))
  return [
    ['usage: leastwise COMMAND [--data DIR] [OPTION ...]'],
    ...groups,
    ['More commands:', ...wrapText(others.sort().join(', '), SCREEN_WIDTH - 2).map((line) => `  ${line}`)],
    ['leastwise help COMMAND explains a command. leastwise help --all lists all.'],
  ]
    .map((lines) => lines.join('\n'))
    .join('\n\n')
}
