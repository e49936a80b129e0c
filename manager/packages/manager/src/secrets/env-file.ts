import { setImmediate } from 'node:timers/promises'
import { isEmptyValue } from '@leastwise/base'
import { ClusterError, decodeTextFile, MAX_ENV_FILE_BYTES } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'

/** One variable of an .env file. */
export interface EnvEntry {
  readonly name: string
  readonly value: string
  /** The number of the line on which the variable begins, from 1. */
  readonly line: number
  /** Whether a `#` without a space before it has ended the value. It may have been meant as a part of the value. */
  readonly isCut: boolean
}

// Limit: variables in one `secret import`. Beyond it: `INPUT_TOO_LARGE`.
export const MAX_IMPORTED_SECRETS = 1000

export const tooManyVariablesError = (): ClusterError =>
  new ClusterError('INPUT_TOO_LARGE', `an import has at most ${MAX_IMPORTED_SECRETS} variables; split the file`)

const QUOTED_VALUE_PATTERN = ["'", '"', '`']
  .map((quote) => String.raw`${quote}(?:\\${quote}|[^${quote}])*${quote}`)
  .join('|')
/**
 * Matches one statement of an .env file: an assignment with a quoted value, or else a single line. A quoted value may
 * span several lines, and may begin on a line after the variable's name.
 */
const STATEMENT_PATTERN = new RegExp(
  String.raw`[^\S\n]*(?:export[^\S\n]+)?[\w.-]+(?:[^\S\n]*=|:[^\S\n])\s*(?:${QUOTED_VALUE_PATTERN})[^\S\n]*(?:#[^\n]*)?\n|[^\n]*\n`,
  'gy',
)

/** A manager serves its nodes between these parts of a large file. */
const STATEMENTS_PER_TURN = 10_000

/** An error message lists at most this many lines or names. */
const MAX_ITEMS_LISTED_IN_ERROR = 10

export const formatShortList = (all: readonly (number | string)[]): string =>
  `${all.slice(0, MAX_ITEMS_LISTED_IN_ERROR).join(', ')}${all.length > MAX_ITEMS_LISTED_IN_ERROR ? ` and ${all.length - MAX_ITEMS_LISTED_IN_ERROR} more` : ''}`

function isCutByComment(statement: string, value: string): boolean {
  const before = statement.slice(0, Math.max(0, statement.indexOf('#')))
  return before.endsWith(value === '' ? '=' : value)
}

/**
 * Reads an .env file with `dotenv`. If two variables have the same name, the later one is used. The file is parsed one
 * statement at a time, because `dotenv` skips what it cannot read, and gives no line numbers.
 *
 * @throws ClusterError `USAGE` if the file is not UTF-8, or with the numbers of the unreadable lines. The message omits
 * the content of those lines, which may be a secret.
 */
export async function readEnvFile(bytes: Uint8Array): Promise<readonly EnvEntry[]> {
  if (bytes.length > MAX_ENV_FILE_BYTES)
    throw new ClusterError('INPUT_TOO_LARGE', `an .env file has at most ${MAX_ENV_FILE_BYTES} bytes; split the file`)
  const content = decodeTextFile(bytes, 'the .env file').replace(/\r\n?/g, '\n')
  const { parse } = (await import('dotenv')).default
  const entries = new Map<string, EnvEntry>()
  const withValue = new Set<string>()
  const unreadable: number[] = []
  let line = 1
  let count = 0
  try {
    for (const [statement] of `${content}\n`.matchAll(STATEMENT_PATTERN)) {
      const text = statement.trim()
      if (text !== '' && !text.startsWith('#')) {
        const [found, ...more] = Object.entries(parse(text))
        // A value with the character U+FFFD is refused, because it would be stored damaged. A caller who has read the
        // file as a string has that character for each byte that is not UTF-8.
        if (found === undefined || more.length > 0 || found[1].includes('\uFFFD')) unreadable.push(line)
        else {
          const [name, value] = found
          entries.set(name, { name, value, line, isCut: isCutByComment(text, value) })
          if (!isEmptyValue(value) && withValue.add(name).size > MAX_IMPORTED_SECRETS) throw tooManyVariablesError()
        }
      }
      line += statement.split('\n').length - 1
      if ((count += 1) % STATEMENTS_PER_TURN === 0) await setImmediate()
    }
  } catch (error) {
    // A regular expression runs out of stack in a quoted value of several megabytes.
    if (!(error instanceof RangeError)) throw error
    throw new SecretsError(
      'SECRET_VALUE_SIZE',
      `a secret has at most ${MAX_SECRET_BYTES} bytes; shorten the value in line ${line}, or close its quote`,
    )
  }
  if (unreadable.length === 0) return [...entries.values()]
  throw new ClusterError(
    'USAGE',
    `these lines of the .env file are not NAME=VALUE in UTF-8: ${formatShortList(unreadable)}; correct them, and put a value of several lines in quotes`,
  )
}
