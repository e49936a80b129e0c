/** A JSON value whose numbers have the type `Num`. Objects are maps, so no field name has a special meaning. */
export type StrictJson<Num> =
  null | boolean | string | Num | readonly StrictJson<Num>[] | ReadonlyMap<string, StrictJson<Num>>

/** The position of a value in the text. */
export interface JsonSpan {
  readonly start: number
  readonly end: number
  /** True if the value has no white space, escapes only `"` and `\`, and has all its fields in order. */
  readonly canonical: boolean
}

/** Options of {@link parseStrictJson}: the nesting limit, the parsing of numbers, and the creation of errors. */
export interface JsonRules<Num> {
  /** The deepest level of a value. The outermost value is at level 1. */
  readonly maxDepth: number
  /** Validates and converts a run of the characters `0-9 + - . e E`, which may be empty. Throws to refuse it. */
  readonly parseNumber: (text: string, refuse: (problem: string) => Error) => Num
  /** Creates the error to throw. `problem` describes the syntax error with its line, and never quotes the input. */
  readonly refuse: (problem: string) => Error
  /** Validates a string that was written with escapes. Throws to refuse it. */
  readonly validateEscaped?: (value: string) => void
  /** Says whether a field may follow `previous` in canonical form. */
  readonly isInOrder?: (previous: string | null, name: string) => boolean
  /** Receives the position of each field of the outermost object. */
  readonly onField?: (name: string, span: JsonSpan) => void
}

const PLAIN = /[^"\\\u0000-\u001f]*/y
const NUMBER = /[-+.eE0-9]*/y
const ESCAPE = /\\(?:["\\/bfnrt]|u[0-9A-Fa-f]{4})/y
const WORDS = [
  ['true', true],
  ['false', false],
  ['null', null],
] as const

const isSpace = (unit: number): boolean => unit === 0x20 || unit === 0x0a || unit === 0x0d || unit === 0x09

/**
 * Parses exactly one JSON value (RFC 8259). Refuses a field that occurs twice, because two parsers could each take
 * a different one.
 */
export function parseStrictJson<Num>(text: string, rules: JsonRules<Num>): StrictJson<Num> {
  let at = 0
  const refuse = (problem: string): Error => rules.refuse(`${problem} in line ${text.slice(0, at).split('\n').length}`)
  /** Counts the departures from canonical form. */
  let loose = 0

  const skipSpace = (): void => {
    const before = at
    while (isSpace(text.charCodeAt(at))) at += 1
    if (at > before) loose += 1
  }
  /** Skips the character if it is the next one. */
  const accept = (character: string): boolean => {
    skipSpace()
    if (text[at] !== character) return false
    at += 1
    return true
  }
  const expect = (character: string): void => {
    if (!accept(character)) throw refuse(`a ${character} is missing`)
  }
  /** Skips and returns the match at the current position. Returns the empty string if there is none. */
  const match = (pattern: RegExp): string => {
    pattern.lastIndex = at
    const found = pattern.exec(text)?.[0] ?? ''
    at += found.length
    return found
  }

  const readString = (): string => {
    const start = at
    const plain = match(PLAIN)
    if (text[at] === '"') {
      at += 1
      return plain
    }
    while (text[at] !== '"') {
      const escaped = match(ESCAPE)
      if (escaped === '') throw refuse('a string is unterminated, or has an unknown escape')
      if (escaped !== '\\"' && escaped !== '\\\\') loose += 1
      match(PLAIN)
    }
    at += 1
    const value = JSON.parse(text.slice(start - 1, at)) as string
    rules.validateEscaped?.(value)
    return value
  }
  const readList = (depth: number): StrictJson<Num> => {
    const items: StrictJson<Num>[] = []
    if (accept(']')) return items
    do items.push(readValue(depth))
    while (accept(','))
    expect(']')
    return items
  }
  const readObject = (depth: number): StrictJson<Num> => {
    const fields = new Map<string, StrictJson<Num>>()
    if (accept('}')) return fields
    let previous: string | null = null
    do {
      expect('"')
      const name = readString()
      if (fields.has(name)) throw refuse('a member appears twice')
      if (rules.isInOrder?.(previous, name) === false) loose += 1
      previous = name
      expect(':')
      skipSpace()
      const start = at
      const before = loose
      fields.set(name, readValue(depth))
      if (depth === 1) rules.onField?.(name, { start, end: at, canonical: loose === before })
    } while (accept(','))
    expect('}')
    return fields
  }
  const readValue = (depth: number): StrictJson<Num> => {
    if (depth >= rules.maxDepth) throw refuse('it is nested too deep')
    if (accept('"')) return readString()
    if (accept('{')) return readObject(depth + 1)
    if (accept('[')) return readList(depth + 1)
    const word = WORDS.find(([name]) => text.startsWith(name, at))
    if (word === undefined) return rules.parseNumber(match(NUMBER), refuse)
    at += word[0].length
    return word[1]
  }

  const value = readValue(0)
  skipSpace()
  if (at < text.length) throw refuse('it has trailing data')
  return value
}
