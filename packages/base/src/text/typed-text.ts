/** Decodes UTF-8, or UTF-16 as Windows writes it, and drops the byte order mark. */
export function decodeText(bytes: Uint8Array): string {
  const [first, second] = bytes
  const isWide = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0)
  const isWideSwapped = (first === 0xfe && second === 0xff) || (first === 0 && second !== 0)
  return new TextDecoder(isWide ? 'utf-16le' : isWideSwapped ? 'utf-16be' : 'utf-8').decode(bytes)
}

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
  const text = typeof given === 'string' ? given : decodeText(given)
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
