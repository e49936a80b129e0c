import { ClusterError } from '@leastwise/contract'
import { OPERATOR_COMMANDS } from '../commands/commands.ts'
import { processCommandHelp } from './processes.ts'
import { findMostSimilarName } from './similar-name.ts'

/**
 * Matches words that are safe to repeat in an error message. A longer word, or a word with digits, may be a token or a
 * password.
 */
const SAFE_TO_ECHO_WORD_PATTERN = /^[A-Za-z-]{1,20}$/

/** Creates the error for a command that does not exist. */
export function unknownCommandError(words: readonly string[]): ClusterError {
  const see = 'see leastwise help'
  const names = [...processCommandHelp, ...OPERATOR_COMMANDS].map(({ name }) => name)
  const [group = '', second = ''] = words
  const isGroup = names.some((name) => name.startsWith(`${group} `))
  if (isGroup && second === '')
    return new ClusterError('USAGE', `the command ${group} needs a second word; ${see} ${group}`)
  const near = findMostSimilarName(names, (name) => words.slice(0, name.split(' ').length).join(' '))
  const shown = near?.split(' ').length ?? (isGroup ? 2 : 1)
  const which = words.slice(0, shown)
  return new ClusterError(
    'USAGE',
    [
      which.length > 0 && which.every((word) => SAFE_TO_ECHO_WORD_PATTERN.test(word))
        ? `there is no command "${which.join(' ')}"`
        : 'there is no such command',
      near === null ? `${see}${isGroup ? ` ${group}` : ''}` : `did you mean "${near}"?`,
    ].join('; '),
  )
}
