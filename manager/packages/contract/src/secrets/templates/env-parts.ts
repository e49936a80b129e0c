import type { Placeholder, Template } from '@leastwise/secrets/templates/placeholder.ts'
import { piecesAt, quoteBareValues, readByNode, type Statement, statementsOf } from './env-statements.ts'
import { inShell, unclearForShell } from './places.ts'

/** A placeholder in a template. While the template is parsed, one letter at the offset `mark` replaces it. */
export interface Mark {
  readonly mark: number
  readonly file: string
  readonly isUrl: boolean
  readonly line: number
}

const VARIABLE = /\$[{A-Za-z_]/
/** Matches a line with several assignments, or with a command next to an assignment. */
const SHELL_SYNTAX = /^\s*export\s.*\s\w+=|[;&]\s*export\s/
const COMMAND = /^#!|^\s*[a-z.[][\w-]*(?=\s|\(\)|$)/

/** Returns a statement without the spaces that make Node misread this variable's name, or the next. */
function withoutBlanks({ text, head }: Statement): string {
  if (head === null) return text.replace(/^[ \t]+/, '')
  const value = text.slice(head.length)
  const short = head
    .replace(/[ \t]+/g, ' ')
    .replace(' =', '=')
    .trimStart()
  // Keep the space before `#`, which makes it a comment.
  return (value.startsWith('#') ? short : short.trimEnd()) + value
}

/**
 * Whether a statement has syntax that only a shell understands. A variable alone does not count, because files for
 * Node, dotenv and Compose have variables too.
 */
function hasShellSyntax(statement: Statement, marks: readonly Mark[]): boolean {
  const { from, text, head, word } = statement
  if (head !== null) {
    const isUnread = marks.some(({ mark }) => mark >= from + head.length + readByNode(statement).length)
    return word === null && marks.length > 0 && (SHELL_SYNTAX.test(text) || (isUnread && VARIABLE.test(text)))
  }
  const command = COMMAND.exec(text)?.[0]
  return command !== undefined && marks.every(({ mark }) => mark >= from + command.length)
}

/** Returns the parts of a fixed value, enclosed in one pair of single quotes. Each quote is a separate part. */
function quotedParts({ from, head, word }: Statement, places: ReadonlyMap<number, Placeholder>): Template {
  const parts: (string | Placeholder)[] = []
  let literal = ''
  let at = from + (head ?? '').length
  for (const piece of piecesAt(word ?? '', 0)) {
    const quotes = piece.length > 1 ? 1 : 0
    for (let inner = quotes; inner < piece.length - quotes; inner += 1) {
      if (piece.startsWith('"') && piece[inner] === '\\') inner += 1
      const place = places.get(at + inner)
      if (place === undefined) {
        literal += piece[inner] === "'" ? "'\\''" : piece.charAt(inner)
        continue
      }
      parts.push(literal, { ...place, env: 'value' })
      literal = ''
    }
    at += piece.length
  }
  return ["'", ...[...parts, literal].filter((part) => part !== ''), "'"]
}

/**
 * Splits a `.env` template into text and placeholders. The parts are quoted for a shell.
 * `forEnvReaders` later chooses quotes that also work for Node and dotenv.
 *
 * @param refuse - Creates the error for an invalid line.
 */
export function envParts(
  given: string,
  givenMarks: readonly Mark[],
  refuse: (why: string, line: number) => Error,
): Template {
  const { text, marks } = quoteBareValues(given, givenMarks)
  const unclear = marks.length > 0 ? unclearForShell(text) : null
  if (unclear !== null) {
    const first = statementsOf(text).find((one) => one.head !== null && unclearForShell(one.text) !== null)
    throw refuse(
      'a shell would read a command, a here-document or an open quote there; put the value in quotes, or keep it in another file',
      text.slice(0, Math.min(unclear, first?.from ?? unclear)).split('\n').length,
    )
  }
  const statements = statementsOf(text).map((statement) => {
    const { from, text: own } = statement
    return { ...statement, marks: marks.filter(({ mark }) => mark >= from && mark < from + own.length) }
  })
  const isForShell = statements.some((one) => hasShellSyntax(one, one.marks))
  const placeholderOf = ({ file, isUrl }: Mark): Placeholder => ({
    file,
    as: isUrl ? 'url' : 'shell',
    ...(isForShell ? { orShell: true } : {}),
  })
  const withMarks = statements.filter((one) => one.marks.length > 0)
  const probes = [...marks.map(({ mark }) => mark), ...withMarks.map(({ from }) => from)]
  const found = inShell(text, probes) ?? []
  const shellPlaces = new Map(
    probes.map((at, index) => [at, found[index] ?? 'a secret is not allowed at this position']),
  )
  const parts: (string | Placeholder)[] = []
  let literal = ''
  const add = (more: Template): void => {
    parts.push(literal, ...more)
    literal = ''
  }
  for (const statement of statements) {
    const { from, text: own, head, word } = statement
    if (from > 0) literal += '\n'
    const places = statement.marks.map((one) => {
      const place = shellPlaces.get(one.mark) ?? ''
      if (typeof place === 'string') throw refuse(place, one.line)
      return { one, open: place[0], close: place[2] }
    })
    if (places.length === 0) {
      literal += isForShell ? own : withoutBlanks(statement)
      continue
    }
    const valueAt = from + (head ?? '').length
    const name = head === null ? '' : withoutBlanks({ ...statement, text: head })
    const isOutsideQuotes = shellPlaces.get(from)?.[0] === "'"
    if (word !== null && isOutsideQuotes && places.every(({ one }) => one.mark >= valueAt)) {
      literal += name
      add(quotedParts(statement, new Map(places.map(({ one }) => [one.mark, placeholderOf(one)]))))
      literal = text.slice(valueAt + word.length, from + own.length).replace(/\r$/, '')
      continue
    }
    const readTo = valueAt + readByNode(statement).length
    const env = isOutsideQuotes && /^"[^\\]*"$/.test(readByNode(statement)) ? 'quoted' : 'part'
    let at = isForShell ? from : valueAt
    if (!isForShell) literal += name
    for (const { one, open, close } of places) {
      const isRead = one.mark >= valueAt && one.mark < readTo
      if (!isRead && !isForShell)
        throw refuse(
          'Node and dotenv do not read it there; write NAME="VALUE", or give the format shell if a shell reads the file',
          one.line,
        )
      // Without quotes around it, the secret would be read as part of the variable's name before it.
      const isAfterName = /\$\w+$/.test(text.slice(at, one.mark))
      if (isAfterName && !isForShell)
        throw refuse(
          'the name of a variable comes before it; write ${NAME}, or give the format shell if a shell reads the file',
          one.line,
        )
      literal += text.slice(at, one.mark)
      add([open, { ...placeholderOf(one), ...(isRead && !isAfterName ? { env } : {}) }, close])
      at = one.mark + 1
    }
    literal = text.slice(at, from + own.length)
  }
  return [...parts, literal]
}
