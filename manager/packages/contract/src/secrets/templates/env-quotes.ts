import type { Secret } from '@leastwise/secrets/secret.ts'
import type { Placeholder, Template } from '@leastwise/secrets/templates/placeholder.ts'
import { followsBareColon, hasTextAfterQuote, statementsOf } from './env-statements.ts'
import { ESCAPES } from './escapes.ts'

const encoder = new TextEncoder()
/** These characters have no special meaning for Node, dotenv or a shell, with or without quotes. */
const PLAIN = new Set(encoder.encode('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789%+,-./:=@_'))
const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d
const APOSTROPHE = 0x27
const BACKSLASH = 0x5c
const TILDE = 0x7e
const SPECIAL_IN_DOUBLE_QUOTES = new Set(encoder.encode('"$\\`'))
/**
 * Closes a value that ends with a backslash. dotenv reads `\'` as an escaped quote, and searches for a later closing
 * quote. The quote in this comment cannot close a value, so dotenv backtracks to the first quote.
 */
const AFTER_BACKSLASH = "' # for dotenv: ' ends the value"

const WAY_OUT = 'or give the format shell if only a shell reads the file'
const NOT_PLAIN = `a character that Node, dotenv and a shell read differently there; make the value one quoted text without $ and \\, ${WAY_OUT}`
const NO_TEXT = `a carriage return or bytes that are not UTF-8, which Node and dotenv change; write it with | url, ${WAY_OUT}`
const NO_QUOTES = `an apostrophe together with one of " $ \\ \` in its value, which no quotes hold for Node, dotenv and a shell alike; write it with | url, ${WAY_OUT}`
const TEXT_AFTER_QUOTE = `text after its closing quote, so dotenv keeps the quotes, and may read a line of the secret as another variable; move that text into the quotes, ${WAY_OUT}`
const AFTER_COLON =
  'a line NAME: before it, so dotenv misses this value, and may read a line of the secret as another variable; put # before that line'
const LINE_IN_COMMAND = `a line break where only a shell reads it, so Node and dotenv may read a line of the secret as another variable; write NAME="VALUE", ${WAY_OUT}`

type Part = Template[number]

const isNoText = (bytes: Uint8Array): boolean =>
  bytes.includes(CARRIAGE_RETURN) || bytes.includes(0) || ESCAPES.json(bytes, () => undefined) !== null
const hasLineBreak = (bytes: Uint8Array): boolean => bytes.includes(LINE_FEED) || bytes.includes(CARRIAGE_RETURN)
const isSpecial = (bytes: Uint8Array): boolean => bytes.some((byte) => SPECIAL_IN_DOUBLE_QUOTES.has(byte))

/** Returns those of the placeholders, by index, whose statement is misread. */
function findMisread(
  parts: Template,
  indices: readonly number[],
  isMisread: typeof followsBareColon,
): readonly number[] {
  if (indices.length === 0) return []
  const texts = parts.map((part) => (typeof part === 'string' ? part : 'z'))
  const misread = statementsOf(texts.join('')).filter(isMisread)
  return indices.filter((at) => {
    const offset = texts.slice(0, at).reduce((sum, { length }) => sum + length, 0)
    return misread.some(({ from, text }) => from <= offset && offset < from + text.length)
  })
}

/**
 * Chooses the quotes in a `.env` template according to the values, so that Node, dotenv and a shell all read the exact
 * values. Other templates are returned unchanged.
 *
 * `refuse` creates the error for the placeholder at an index. `warn` is called for a value that only a shell will read
 * correctly.
 */
export function forEnvReaders(
  template: Template,
  secrets: ReadonlyMap<string, Secret>,
  {
    refuse,
    warn,
  }: { readonly refuse: (why: string, at: number) => Error; readonly warn: (why: string, at: number) => void },
): Template {
  const parts = [...template]
  const check = (part: Part, test: (bytes: Uint8Array) => boolean): boolean => {
    if (typeof part === 'string') return test(encoder.encode(part))
    // The tilde is the only special character that URL encoding leaves in a value.
    const isUrl = part.as === 'url'
    return (
      secrets.get(part.file)?.expose((bytes) => test(isUrl ? bytes.filter((one) => one === TILDE) : bytes)) ?? false
    )
  }
  const unescaped = (part: Part): Part =>
    typeof part === 'string'
      ? part.replaceAll("'\\''", "'")
      : { file: part.file, as: part.as === 'url' ? 'url' : 'none' }

  /**
   * Removes the shell quotes around a secret that is only a part of a value. Returns null on success. Otherwise the
   * quotes stay, and it returns the reason with the index of the placeholder.
   */
  const writePart = (place: Placeholder, at: number): readonly [string, number] | null => {
    const isUnfit = (bytes: Uint8Array): boolean =>
      place.env === 'quoted' ? isNoText(bytes) || isSpecial(bytes) : !bytes.every((byte) => PLAIN.has(byte))
    if (check(place, isUnfit)) return [NOT_PLAIN, at]
    parts.splice(at - 1, 3, '', unescaped(place), '')
    return null
  }
  const writeValue = (at: number): readonly [string, number] | null => {
    const open = template.lastIndexOf("'", at)
    const close = template.indexOf("'", at)
    if (open < 0 || close < 0) return null
    const inner = template.slice(open + 1, close).map(unescaped)
    const find = (test: (bytes: Uint8Array) => boolean, ofSecrets = false): number =>
      inner.findIndex((part) => (!ofSecrets || typeof part !== 'string') && check(part, test))
    const noText = find(isNoText, true)
    if (noText >= 0) return [NO_TEXT, open + 1 + noText]
    const quote = find((bytes) => bytes.includes(APOSTROPHE)) < 0 ? "'" : '"'
    if (quote === '"' && find(isSpecial) >= 0) {
      const culprit = find((bytes) => bytes.includes(APOSTROPHE) || isSpecial(bytes), true)
      return [NO_QUOTES, culprit < 0 ? at : open + 1 + culprit]
    }
    const endsInBackslash = check(inner.at(-1) ?? '', (bytes) => bytes.at(-1) === BACKSLASH)
    parts.splice(open, close + 1 - open, quote, ...inner, endsInBackslash ? AFTER_BACKSLASH : quote)
    return null
  }

  const unquoted: number[] = []
  for (let at = 1; at < template.length - 1; at += 1) {
    const place = template[at] ?? ''
    if (typeof place === 'string') continue
    if (place.env === undefined) {
      // Only in the format `env`, the opening quote is a part of its own behind the text.
      const isInEnv = place.orShell === true && [at - 2, at - 1].every((before) => typeof template[before] === 'string')
      if (isInEnv && check(place, hasLineBreak)) warn(LINE_IN_COMMAND, at)
      continue
    }
    const unfit = place.env === 'value' ? writeValue(at) : writePart(place, at)
    if (unfit !== null && place.orShell !== true) throw refuse(...unfit)
    if (unfit !== null) warn(...unfit)
    if (place.env === 'value') at = Math.max(at, template.indexOf("'", at))
    else if (unfit === null) unquoted.push(at)
  }
  for (const at of findMisread(parts, unquoted, hasTextAfterQuote)) warn(TEXT_AFTER_QUOTE, at)
  const inEnv = template.flatMap((part, at) => (typeof part !== 'string' && part.env !== undefined ? [at] : []))
  for (const at of findMisread(parts, inEnv, followsBareColon)) warn(AFTER_COLON, at)
  return parts
}
