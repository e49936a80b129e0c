import { ClusterError } from '../../errors.ts'
import { decodeText } from '../../system/typed-text.ts'

/** One variable of an .env file. */
export interface EnvEntry {
  readonly name: string
  readonly value: string
  /** The number of the line on which the variable begins, from 1. */
  readonly line: number
}

const QUOTED_VALUE_PATTERN = ["'", '"', '`']
  .map((quote) => String.raw`${quote}(?:\\${quote}|[^${quote}])*${quote}`)
  .join('|')
/**
 * Matches an assignment with a quoted value, or else a single line. A quoted value may have several lines, and may
 * begin on a later line.
 */
const STATEMENT_PATTERN = new RegExp(
  String.raw`[^\S\n]*(?:export[^\S\n]+)?[\w.-]+(?:[^\S\n]*=|:[^\S\n])\s*(?:${QUOTED_VALUE_PATTERN})[^\S\n]*(?:#[^\n]*)?\n|[^\n]*\n`,
  'gy',
)

/** An error message lists at most this many lines or names. */
const MAX_LISTED_ITEMS = 10

export const formatShortList = (all: readonly (number | string)[]): string =>
  `${all.slice(0, MAX_LISTED_ITEMS).join(', ')}${all.length > MAX_LISTED_ITEMS ? ` and ${all.length - MAX_LISTED_ITEMS} more` : ''}`

/**
 * Reads an .env file with `dotenv`. If two variables have the same name, the later one is used. The file is parsed one
 * statement at a time, because `dotenv` skips what it cannot read, and gives no line numbers.
 *
 * @throws ClusterError `USAGE` with the numbers of the unreadable lines. The message omits the content of those lines,
 * which may be a secret.
 */
export async function readEnvFile(bytes: Uint8Array): Promise<readonly EnvEntry[]> {
  const { parse } = (await import('dotenv')).default
  const entries = new Map<string, EnvEntry>()
  const unreadable: number[] = []
  let line = 1
  for (const [statement] of `${decodeText(bytes).replace(/\r\n?/g, '\n')}\n`.matchAll(STATEMENT_PATTERN)) {
    const text = statement.trim()
    if (text !== '' && !text.startsWith('#')) {
      const [found, ...more] = Object.entries(parse(text))
      // The character U+FFFD replaces bytes that are not valid in the file's encoding. Such a value would be stored
      // damaged.
      if (found === undefined || more.length > 0 || found[1].includes('\uFFFD')) unreadable.push(line)
      else entries.set(found[0], { name: found[0], value: found[1], line })
    }
    line += statement.split('\n').length - 1
  }
  if (unreadable.length === 0) return [...entries.values()]
  throw new ClusterError(
    'USAGE',
    `these lines of the .env file are not NAME=VALUE in UTF-8 or UTF-16: ${formatShortList(unreadable)}; correct them, and put a value of several lines in quotes`,
  )
}
