import type { Escape } from '@leastwise/secrets/templates/placeholder.ts'

/** How to write a value at one placeholder: the opening quote, the escaping, and the closing quote. */
export type Place = readonly [open: string, as: Escape, close: string]

/**
 * Determines the quotes and escaping for each placeholder of a template. In `text`, each placeholder is replaced by the
 * letter `z`, which continues no escape sequence in any format.
 *
 * @param marks - The offsets of those letters, in ascending order.
 * @returns For each mark its {@link Place}, or a string that says why no value can be there. `null` if the text is not
 *   valid in the format.
 */
export type FindPlaces = (text: string, marks: readonly number[]) => readonly (Place | string)[] | null

interface Region {
  readonly from: number
  readonly text: string
}

/**
 * Returns a function that finds the match of `pattern` that contains a mark. That function returns null if there is
 * none.
 */
function regionsOf(text: string, pattern: RegExp): (mark: number) => Region | null {
  const regions = [...text.matchAll(pattern)].map((match): Region => ({ from: match.index, text: match[0] }))
  return (mark) => regions.find(({ from, text: inside }) => from <= mark && mark < from + inside.length) ?? null
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Finds the places in a JSON template. A placeholder outside of a string gets double quotes. */
export const inJson: FindPlaces = (text, marks) => {
  // An open string matches too. Otherwise the search would begin again at each escaped quote in it.
  const around = regionsOf(text, /"(?:\\[^]|[^"\\])*"?/g)
  const places = marks.map((mark): Place => (around(mark) === null ? ['"', 'json', '"'] : ['', 'json', '']))
  const isBare = new Set(marks.filter((_mark, at) => places[at]?.[0] !== ''))
  return isJson(text.replace(/z/g, (letter, at: number) => (isBare.has(at) ? 'null' : letter))) ? places : null
}

/**
 * Creates a {@link FindPlaces} for INI files, where a placeholder must be in a value.
 *
 * @param placeAfter - Gets the text between the equals sign and the secret, and the whole line.
 */
const inIniValues =
  (placeAfter: (before: string, line: string) => Place | string): FindPlaces =>
  (text, marks) => {
    const lines = regionsOf(text, /[^\n]+/g)
    return marks.map((mark) => {
      const { from, text: line } = lines(mark) ?? { from: mark, text: '' }
      if (/^\s*[;#]/.test(line)) return 'it is in a comment; remove it there'
      const before = /^[^=:]*[=:]\s*(\S.*|)$/.exec(line.slice(0, mark - from))?.[1]
      if (before === undefined) return 'it is before the equals sign; INI files have values after it'
      return placeAfter(before, line)
    })
  }

export const inIni: FindPlaces = /* @__PURE__ */ inIniValues((before) => {
  if (!/["'\\;#]/.test(before)) return ['', 'ini', '']
  return /^"(?:\\.|[^"\\])*$/.test(before)
    ? ['', 'ini-quoted', '']
    : 'the text before it has a quote, a comment or a backslash; put all of the value into one pair of double quotes'
})

export const inConfigparser: FindPlaces = /* @__PURE__ */ inIniValues((before, line) => {
  if (/^\s*\[/.test(line)) return 'it is in the name of a section; INI files have values after an equals sign'
  if (/^["']/.test(before)) return 'configparser keeps quotes as a part of the value; leave them out'
  return before.replaceAll('%%', '').endsWith('%')
    ? 'a percent sign comes before it; write %%'
    : ['', 'configparser', '']
})

/**
 * Matches the parts of shell text that are not literal: escapes, quoted strings and comments. It also matches an
 * unclosed quote, and the start of a nested construct such as `$(` or a here-document.
 */
const SHELL = /\\[^]|'[^']*'|"(?:\\[^]|[^"\\])*"|(?<![^\s;&|()])#[^\n]*|['"`]|\$['"(]|\$\{(?!\w+\})|<</g
const NESTED = /`|\$\(|\$\{(?!\w+\})/

/** Returns the offset of the first command substitution, here-document or unclosed quote in shell text, or `null`. */
export const unclearForShell = (text: string): number | null =>
  [...text.matchAll(SHELL)].find(([part]) =>
    part.startsWith('"') ? part.length === 1 || NESTED.test(part) : /^(?:['`]$|[$<])/.test(part),
  )?.index ?? null

export const inShell: FindPlaces = (text, marks) => {
  const around = regionsOf(text, SHELL)
  const isPlain = unclearForShell(text) === null
  return marks.map((mark) => {
    if (!isPlain)
      return 'the file has a command, a here-document or an open quote; keep these in a file that reads this one'
    const region = around(mark)
    const before = text.slice(region?.from ?? 0, mark)
    if (region?.text.startsWith('#') === true) return 'it is in a comment; remove it there'
    if (region?.text.startsWith("'") === true) return ['', 'shell', '']
    if (region?.text.startsWith('\\') === true || /(?:^|[^\\])(?:\\\\)*[\\$]$/.test(before))
      return 'a backslash or a dollar sign comes before it; put something between them'
    return region === null ? ["'", 'shell', "'"] : [`"'`, 'shell', `'"`]
  })
}

export const inUrl: FindPlaces = (_text, marks) => marks.map(() => ['', 'url', ''])

export const anywhere: FindPlaces = (_text, marks) => marks.map(() => ['', 'none', ''])
