/**
 * Returns the text of a file in which only an ASCII part counts, such as a token or PEM. A byte order mark is dropped.
 * Bytes that are not UTF-8, such as a comment in Latin-1, become U+FFFD.
 */
export const decodeText = (given: string | Uint8Array): string =>
  typeof given === 'string' ? given : new TextDecoder().decode(given)

/**
 * Returns the text of a file in which each character counts, such as a template. A byte order mark is dropped.
 *
 * @param refuse - Creates the error for a file that is not UTF-8. Its argument continues the name of the file.
 */
export function decodeExactText(bytes: Uint8Array, refuse: (problem: string) => Error): string {
  // UTF-16 without a byte order mark can be valid UTF-8. It has zero bytes, which no text has.
  if (bytes.includes(0)) throw refuse('is not UTF-8, or has a zero byte; save it as UTF-8')
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    throw refuse('is not UTF-8; save it as UTF-8')
  }
}

/**
 * Whether a text has the dashes of a PEM block in UTF-16, as `>>` of Windows PowerShell appends it. A reader must refuse
 * such a text, because it would leave out that block in silence.
 */
export const hasUtf16Pem = (text: string): boolean => text.includes('-\0-\0-')

/** Continues the message for a damaged file of our own. A restore would lose the later changes of a converted file. */
export const CONVERTED_OR_DAMAGED =
  'if Git or an editor has changed it, save it as UTF-8 without a byte order mark, added spaces or empty lines, and with LF at the end of each line; otherwise restore it from a backup'

export type CredentialKind = 'join token' | 'unlock key'

const CREDENTIAL_PATTERNS = {
  'join token': /SWMTKN-[0-9A-Za-z-]+/g,
  'unlock key': /SWMKEY-[0-9A-Za-z+/=-]+/g,
} as const

const MAX_CREDENTIAL_TEXT_BYTES = 1024 * 1024

/**
 * Finds the join token or unlock key anywhere in a user's input: in quotes, after a name, or inside a command's output.
 * If the input contains no token or key, the trimmed input is returned, and the parser refuses it later.
 *
 * @param refuse - Creates the error for an input that contains several tokens or keys, or is too large.
 */
export function findCredential(
  kind: CredentialKind,
  given: string | Uint8Array,
  refuse: (message: string) => Error,
): string {
  if (given.length > MAX_CREDENTIAL_TEXT_BYTES)
    throw refuse(`the text has more than ${MAX_CREDENTIAL_TEXT_BYTES} bytes; give only the ${kind}`)
  const text = decodeText(given)
  const [found, ...more] = new Set(text.match(CREDENTIAL_PATTERNS[kind]))
  if (more.length > 0) throw refuse(`the text has ${more.length + 1} different ${kind}s; give only one`)
  return found ?? text.trim()
}

/**
 * Returns the common spellings of a canonical PEM text: with LF or CRLF, and with or without the last line break. A
 * join token may hold the digest of any of them.
 */
export const pemSpellings = (pem: string): readonly string[] =>
  [pem, pem.replaceAll('\n', '\r\n')].flatMap((text) => [text, text.trimEnd()])
