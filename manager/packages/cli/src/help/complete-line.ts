import { OPERATOR_COMMANDS } from '../commands/commands.ts'
import { MANAGER_OPTION_HELP } from './help-on.ts'
import type { ProcessHelp } from './process-help.ts'
import { processCommandHelp } from './processes.ts'

type Candidate = readonly [word: string, meaning?: string]

const COMMANDS: readonly ProcessHelp[] = [
  ...processCommandHelp,
  ...OPERATOR_COMMANDS.map((command) => ({
    ...command,
    options: [...command.help, ...MANAGER_OPTION_HELP],
  })),
  { name: 'help', usage: 'help', summary: 'explain a command', options: [['--all', 'list all commands']] },
  { name: 'version', usage: 'version', summary: 'print the version', options: [] },
]

/** A word of a shell, with its quotes and escapes. The last quote may still be open. */
const SHELL_WORD = /(?:\\.?|'[^']*'?|"(?:\\.|[^"\\])*"?|[^\s'"\\])+/gs

const firstWordOf = (text: string): string => text.replace(/ .*/, '')

/** A placeholder such as `worker|manager` lists its values. `FILE` does not. */
const choicesOf = (placeholder: string): readonly Candidate[] =>
  /^[a-z][a-z|-]*$/.test(placeholder) ? placeholder.split('|').map((word) => [word]) : []

const optionsOf = (words: readonly string[]): ProcessHelp['options'] =>
  COMMANDS.find(({ name }) => name.split(' ').every((word, at) => words[at] === word))?.options ?? MANAGER_OPTION_HELP

/** Returns undefined if the flag takes no value. */
const placeholderOf = (flag: string, words: readonly string[]): string | undefined =>
  optionsOf(words)
    .find(([usage]) => firstWordOf(usage) === flag)?.[0]
    .split(' ')[1]

/** Returns the next word of each command that begins with these words, or the values of its first argument. */
function listNextWords(words: readonly string[]): readonly Candidate[] {
  const typed = words.map((word) => `${word} `).join('')
  return COMMANDS.flatMap(({ name, usage, summary }): readonly Candidate[] => {
    if (`${name} ` === typed) return choicesOf(firstWordOf(usage.slice(typed.length)))
    if (!name.startsWith(typed)) return []
    const rest = name.slice(typed.length)
    return [rest.includes(' ') ? [firstWordOf(rest)] : [rest, summary]]
  })
}

const startingWith = (prefix: string, candidates: readonly Candidate[]): readonly Candidate[] => [
  ...new Map(candidates.filter(([word]) => word.startsWith(prefix)).map((each) => [each[0], each])).values(),
]

/** Returns the commands, flags or fixed values that can complete the last word of a command line. */
export function completeLine(line: string): readonly Candidate[] {
  // The added character makes a word of an empty last word.
  const before = `${line}.`.match(SHELL_WORD)?.slice(1) ?? []
  const last = before.pop()?.slice(0, -1) ?? ''
  if (before.includes('--')) return []
  const words: string[] = []
  let awaited: string | undefined
  for (const word of before) {
    if (awaited !== undefined) awaited = undefined
    else if (word.startsWith('-')) awaited = placeholderOf(word, words)
    else words.push(word)
  }
  if (awaited !== undefined) return startingWith(last, choicesOf(awaited))
  if (!last.startsWith('-')) return startingWith(last, listNextWords(words[0] === 'help' ? words.slice(1) : words))
  const [flag = '', value] = last.split('=')
  if (value !== undefined) return startingWith(value, choicesOf(placeholderOf(flag, words) ?? ''))
  const flags = optionsOf(words).map(([usage, meaning]): Candidate => [firstWordOf(usage), meaning])
  return startingWith(last, [...flags, ['--help', 'explain the command']])
}
