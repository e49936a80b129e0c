import type { Secret } from '@leastwise/secrets/secret.ts'

/** `phrase` is several words, and `dated` is words and a year. Each may be a passphrase or a name. */
type ValueForm = 'dated' | 'other' | 'phrase' | 'setting'

const MAX_SETTING_BYTES = 255
/** A number with more digits may be a card number or a token. */
const MAX_DIGITS = 13
const CREDENTIAL_NAME_PATTERN = /(?:pass(?:word|wd|phrase)?|pwd|secret|token|key|(?:^|[_.-])pin)$/i
const SETTING_NAME_PATTERN = /(?:name|bucket|host|queue|topic|prefix|namespace|project|cluster|env|title|[_.-]id)$/i

/**
 * Returns the pattern of a value: `c` for a consonant, `v` for a vowel, `9` for a digit, and other ASCII characters as
 * they are. The value itself must not become a string, which cannot be wiped.
 */
const patternOf = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => {
    const char = byte < 0x80 ? String.fromCharCode(byte) : 'a'
    if (/[a-z]/.test(char)) return 'aeiouy'.includes(char) ? 'v' : 'c'
    if (/[A-Z]/.test(char)) return 'AEIOUY'.includes(char) ? 'V' : 'C'
    return /\d/.test(char) ? '9' : char
  }).join('')

/** Matches `production`, `Berlin`, `UTC` and `https`, but not mixed case or a run of consonants in a longer text. */
const isWord = (text: string): boolean =>
  /^(?:[CV]?[cv]{1,15}|[CV]{1,16})$/.test(text) && (text.length <= 5 || !/c{5}/i.test(text))

/** Matches a word, a number, and parts of a name such as `s3`, `1a` and `k8s`. */
const isPartOfName = (text: string): boolean =>
  /^(?:9*[cv]{0,3}|[cv]9{1,2}[cv])$/.test(text) || isWord(text.replace(/9{1,3}$/, ''))

function findForm(pattern: string): ValueForm {
  if (isWord(pattern)) return 'setting'
  // A colon or an `@` that remains may belong to a login.
  const rest = pattern
    .replace(/(?<=^|,)[cv]{2,12}:\/\//g, '/')
    .replace(/(?<![9cv])9{1,3}(?:\.9{1,3}){3}/g, '9')
    .replace(/:9{2,5}(?=$|[,/])/g, '/')
    .replace(/^([9cv._-]+)@(?=[9cv-]+\.)/, '$1.')
  const parts = rest.split(/[ ,./_-]/)
  // A word that ends in digits is a common form of a password.
  if (parts.length === 1 && !rest.startsWith('9')) return 'other'
  if (!parts.every(isPartOfName) || rest.replace(/[^9]/g, '').length > MAX_DIGITS) return 'other'
  if (/^(?:[cv]+[._-])+9{4,}$/i.test(rest)) return 'dated'
  return / |(?:^|\/)[cv]+(?:[_-][cv]+){2,}(?:$|\/)/i.test(rest) ? 'phrase' : 'setting'
}

const forms = new WeakMap<Secret, ValueForm>()

/**
 * Whether a value looks like a setting: a word, a number, a host name, a path, or a URL without a login. An imported
 * `.env` file has such values beside its passwords, and they occur by chance in output, inputs and labels. So neither
 * a node nor a manager masks them.
 *
 * @param name - The name of the secret, if it is known. It can mark a word as a password, and a phrase as a name.
 * @param dated - What words and a year count as. A node changes the output for all readers, so it masks less.
 */
export function looksLikeSetting(value: Secret, name = '', dated: 'phrase' | 'setting' = 'phrase'): boolean {
  if (value.sizeBytes > MAX_SETTING_BYTES || CREDENTIAL_NAME_PATTERN.test(name)) return false
  const found = forms.get(value) ?? findForm(value.expose(patternOf).trim())
  forms.set(value, found)
  const form = found === 'dated' ? dated : found
  return form === 'setting' || (form === 'phrase' && SETTING_NAME_PATTERN.test(name))
}
