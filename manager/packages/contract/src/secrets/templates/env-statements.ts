import { unclearForShell } from './places.ts'

/** One line of a `.env` file, or several lines if a quoted value spans them. */
export interface Statement {
  readonly from: number
  readonly text: string
  /** The text `NAME=` or `export NAME=` as it was written. Null if the line is not an assignment. */
  readonly head: string | null
  /** The value, if it is fixed text that can be put into one pair of quotes. */
  readonly word: string | null
}

const HEAD = /[ \t]*(?:export[ \t]+)?[\w.-]+[ \t]*=[ \t]*/y
const PIECE = /'[^']*'|"(?:[^"\\$`]|\\["\\$`])*"|[^\s'"\\$`#;~<>|()&]|&(?=\w)/y
/** The text that may follow a value: spaces or a comment, up to the end of the line. */
const TAIL = /(?:[ \t]+#.*|[ \t]*)\r?(?=\n|$)/y
const OTHER_VALUE = /(?:'[^']*'|"[^"]*")?[^\n]*/y
/** Matches the part of a value that Node and dotenv read. */
const READ_BY_NODE = /^(?:'[^']*'|"[^"]*"|[^#\n]*)/
/** Matches an unquoted value with variables, if double quotes around it do not change its meaning for a shell. */
const WITH_VARIABLES = /^(?:[^\s'"\\$`#;~<>|()&]|&(?=\w)|\$(?=\w|\{\w+\}))+$/

function matchAt(pattern: RegExp, text: string, at: number): string | null {
  pattern.lastIndex = at
  return pattern.exec(text)?.[0] ?? null
}

export function piecesAt(text: string, from: number): readonly string[] {
  const pieces: string[] = []
  for (let at = from, piece = matchAt(PIECE, text, at); piece !== null; piece = matchAt(PIECE, text, at)) {
    pieces.push(piece)
    at += piece.length
  }
  return pieces
}

function statementAt(text: string, from: number): Statement {
  const head = matchAt(HEAD, text, from)
  if (head === null) return { from, text: matchAt(/[^\n]*/y, text, from) ?? '', head, word: null }
  const at = from + head.length
  const word = piecesAt(text, at).join('')
  const tail = matchAt(TAIL, text, at + word.length)
  // Node and dotenv keep the quotes within a value that does not begin with one.
  if (tail !== null && /^['"]|^[^'"]*$/.test(word)) return { from, text: head + word + tail, head, word }
  return { from, text: head + (matchAt(OTHER_VALUE, text, at) ?? ''), head, word: null }
}

export function statementsOf(text: string): readonly Statement[] {
  const statements: Statement[] = []
  for (let from = 0; from <= text.length;) {
    const statement = statementAt(text, from)
    statements.push(statement)
    from += statement.text.length + 1
  }
  return statements
}

/** Returns the part of an assignment's value that Node and dotenv read. */
export const readByNode = ({ text, head }: Statement): string =>
  head === null ? '' : (READ_BY_NODE.exec(text.slice(head.length))?.[0] ?? '')

/** Whether more than a comment follows the closing quote of a value. Node drops that text, and dotenv keeps the quotes. */
export const hasTextAfterQuote = ({ text, head }: Statement): boolean =>
  head !== null && /^(?:'[^']*'|"[^"]*")[^\S\r\n]*[^\s#]/.test(text.slice(head.length))

/** Whether the line before a statement is `NAME:`. dotenv then reads the statement's first line as the value of that name. */
export const followsBareColon = (_statement: Statement, at: number, all: readonly Statement[]): boolean =>
  /^\s*(?:export\s+)?[\w.-]+:\r?$/.test(all[at - 1]?.text ?? '')

/**
 * Returns an assignment with quotes added around its unquoted value. It adds them only if the value stays the same, and
 * all readers then agree on it.
 */
function withQuotes(statement: Statement, hasSecret: boolean): string {
  const { text, head, word } = statement
  const value = readByNode(statement).trimEnd()
  if (head === null || word !== null || /^['"`]/.test(value)) return text
  const rest = text.slice(head.length + value.length)
  if (hasSecret)
    return WITH_VARIABLES.test(value) && matchAt(TAIL, rest, 0) !== null ? `${head}"${value}"${rest}` : text
  if (unclearForShell(text) === null || /\$[({]|\\|<</.test(value)) return text
  const quote = value.includes("'") ? '"' : "'"
  return quote === '"' && /["$`]/.test(value) ? text : head + quote + value + quote + rest.replace(/^#/, ' #')
}

/**
 * Adds quotes to two kinds of unquoted values in a `.env` template. In `Bob's shop`, the apostrophe would open a quote
 * for a shell, which would then run a later secret as commands. In `u:SECRET@$HOST`, double quotes allow more
 * characters in the secret.
 *
 * @returns The new text, and the marks at their new offsets. Both are unchanged if the new quotes would make a valid
 *   text ambiguous for a shell.
 */
export function quoteBareValues<One extends { readonly mark: number }>(
  text: string,
  marks: readonly One[],
): { readonly text: string; readonly marks: readonly One[] } {
  const moved: One[] = []
  let quoted = ''
  for (const statement of statementsOf(text)) {
    const { from, text: own, head } = statement
    const inside = marks.filter(({ mark }) => mark >= from && mark < from + own.length)
    const valueAt = from + (head ?? '').length
    const valueEnd = valueAt + readByNode(statement).trimEnd().length
    const line = inside.every(({ mark }) => mark >= valueAt && mark < valueEnd)
      ? withQuotes(statement, inside.length > 0)
      : own
    if (from > 0) quoted += '\n'
    const shift = quoted.length - from + (line === own ? 0 : 1)
    moved.push(...inside.map((one) => ({ ...one, mark: one.mark + shift })))
    quoted += line
  }
  const isWorse = unclearForShell(quoted) !== null && unclearForShell(text) === null
  return isWorse ? { text, marks } : { text: quoted, marks: moved }
}
