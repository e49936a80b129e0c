import type { Placeholder, Template } from './placeholder.ts'
import { inShell } from './places.ts'

/** A secret in the text of a template, where one letter stands for it. */
export interface Mark {
  readonly mark: number
  readonly file: string
  readonly isUrl: boolean
}

/** A line of a `.env` file, with the further lines of a quoted value. */
interface Statement {
  readonly from: number
  readonly text: string
  /** `NAME=` or `export NAME=` as it was written; null if the line is no assignment. */
  readonly head: string | null
  /** The value, if it is fixed text that can be put into one pair of quotes. */
  readonly word: string | null
}

const HEAD = /[ \t]*(?:export[ \t]+)?[\w.-]+[ \t]*=[ \t]*/y
const PIECE = /'[^']*'|"(?:[^"\\$`]|\\["\\$`])*"|[^\s'"\\$`#;~<>|()&]|&(?=\w)/y
/** What may follow a value. */
const TAIL = /(?:[ \t]+#.*|[ \t]*)\r?(?=\n|$)/y
const OTHER_VALUE = /(?:'[^']*'|"[^"]*")?[^\n]*/y
/** As much of a value as Node and dotenv read. */
const READ_BY_NODE = /^(?:'[^']*'|"[^"]*"|[^#\n]*)/
/** In the line of a secret: a variable, or more than one assignment. */
const SHELL_SYNTAX = /\$[{A-Za-z_]|^\s*export\s.*\s\w+=|[;&]\s*export\s/
const COMMAND = /^#!|^\s*[a-z.[][\w-]*(?=\s|\(\)|$)/

function matchAt(pattern: RegExp, text: string, at: number): string | null {
  pattern.lastIndex = at
  return pattern.exec(text)?.[0] ?? null
}

function piecesAt(text: string, from: number): readonly string[] {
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

function statementsOf(text: string): readonly Statement[] {
  const statements: Statement[] = []
  for (let from = 0; from <= text.length; ) {
    const statement = statementAt(text, from)
    statements.push(statement)
    from += statement.text.length + 1
  }
  return statements
}

/** Without the blanks that make some versions of Node misread the name of this variable, or of the next one. */
function withoutBlanks({ text, head }: Statement): string {
  if (head === null) return text.replace(/^[ \t]+/, '')
  const value = text.slice(head.length)
  const short = head
    .replace(/[ \t]+/g, ' ')
    .replace(' =', '=')
    .trimStart()
  // A comment needs the blank before it.
  return (value.startsWith('#') ? short : short.trimEnd()) + value
}

function hasShellSyntax({ from, text, head, word }: Statement, marks: readonly Mark[]): boolean {
  if (head !== null) return word === null && marks.length > 0 && SHELL_SYNTAX.test(text)
  const command = COMMAND.exec(text)?.[0]
  return command !== undefined && marks.every(({ mark }) => mark >= from + command.length)
}

/** A fixed value in one pair of single quotes. Each of the two quotes is a part of its own. */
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
 * The parts of a `.env` file. As they stand they are right for a shell, which is how an older worker writes them.
 * `forEnvReaders` chooses the quotes that are also right for Node and dotenv.
 *
 * @param refuse - Makes the error for a secret that cannot stand where it does.
 */
export function envParts<One extends Mark>(
  text: string,
  marks: readonly One[],
  refuse: (why: string, at: One) => Error,
): Template {
  const statements = statementsOf(text).map((statement) => {
    const { from, text: own } = statement
    return { ...statement, marks: marks.filter(({ mark }) => mark >= from && mark < from + own.length) }
  })
  const isForShell = statements.some((one) => hasShellSyntax(one, one.marks))
  const placeholderOf = ({ file, isUrl }: Mark): Placeholder => ({
    ...{ file, as: isUrl ? 'url' : 'shell' },
    ...(isForShell ? { orShell: true } : {}),
  })
  const withMarks = statements.filter((one) => one.marks.length > 0)
  const probes = [...marks.map(({ mark }) => mark), ...withMarks.map(({ from }) => from)]
  const found = inShell(text, probes) ?? []
  const shellPlaces = new Map(probes.map((at, index) => [at, found[index] ?? 'it cannot stand here']))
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
      if (typeof place === 'string') throw refuse(place, one)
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
    const readTo = head === null ? from : valueAt + (READ_BY_NODE.exec(own.slice(head.length))?.[0].length ?? 0)
    let at = isForShell ? from : valueAt
    if (!isForShell) literal += name
    for (const { one, open, close } of places) {
      const isRead = one.mark >= valueAt && one.mark < readTo
      if (!isRead && !isForShell)
        throw refuse(
          'Node and dotenv do not read it there; write NAME="VALUE", or give the format shell if a shell reads the file',
          one,
        )
      // Without its quotes the value would go on with the name of a variable.
      const isAfterName = /\$\w+$/.test(text.slice(at, one.mark))
      literal += text.slice(at, one.mark)
      add([open, { ...placeholderOf(one), ...(isRead && !isAfterName ? { env: 'part' } : {}) }, close])
      at = one.mark + 1
    }
    literal = text.slice(at, from + own.length)
  }
  return [...parts, literal]
}
