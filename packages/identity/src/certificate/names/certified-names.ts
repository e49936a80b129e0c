import type { AltName } from './alt-names.ts'

const MAX_DNS_NAME = 253
const MAX_DNS_LABEL = 63
const DOT = 0x2e
const HYPHEN = 0x2d

const isDigit = (letter: number): boolean => letter >= 0x30 && letter <= 0x39
const isLetter = (letter: number): boolean => (letter | 0x20) >= 0x61 && (letter | 0x20) <= 0x7a

/**
 * Whether the text is a host name (RFC 1034 section 3.5, extended by RFC 1123 section 2.1). Labels consist of letters,
 * digits and hyphens, and do not start or end with a hyphen. The last label is not all digits. IP addresses and
 * wildcards are refused, because a node's certificate names exactly one node.
 */
export function isDnsName(text: string): boolean {
  if (text.length > MAX_DNS_NAME) return false
  let start = 0
  let digits = true
  let before = HYPHEN
  for (let at = 0; at <= text.length; at += 1) {
    // The end of the text counts as a dot, which ends the last label.
    const letter = at === text.length ? DOT : text.charCodeAt(at)
    if (letter === DOT) {
      if (at === start || at - start > MAX_DNS_LABEL || before === HYPHEN) return false
      if (at === text.length) return !digits
      start = at + 1
      digits = true
    } else if (letter === HYPHEN) {
      if (at === start) return false
      digits = false
    } else if (isLetter(letter)) digits = false
    else if (!isDigit(letter)) return false
    before = letter
  }
  return false
}

// The local part must be a dot-atom (RFC 5322 section 3.2.3). Quoted forms are refused, because they allow several
// spellings of one address.
const LOCAL_PART = /^[0-9a-z!#$%&'*+/=?^_`{|}~-]+(?:\.[0-9a-z!#$%&'*+/=?^_`{|}~-]+)*$/iu

export function isMailbox(text: string): boolean {
  const at = text.indexOf('@')
  return at > 0 && LOCAL_PART.test(text.slice(0, at)) && isDnsName(text.slice(at + 1))
}

// Matches a URI up to its path, query or fragment, and captures the host (RFC 3986 section 3). The authority must have
// no user name and no brackets.
const URI = /^[a-z][a-z0-9+.-]*:\/\/([^/?#@[\]:]+)(?::[0-9]*)?(?:[/?#]|$)/iu

export function uriHost(text: string): string | null {
  const host = URI.exec(text)?.[1]
  return host !== undefined && isDnsName(host) ? host : null
}

/** Names that are no text have no syntax to check. */
export function isWellFormed(name: AltName): boolean {
  if (name.kind === 'dns') return isDnsName(name.value)
  if (name.kind === 'email') return isMailbox(name.value)
  return name.kind !== 'uri' || /^[a-z][a-z0-9+.-]*:./iu.test(name.value)
}
