import { codeOf } from '../../errors.ts'
import { parseAddress } from '../../system/address.ts'

const ADDRESS_OPTIONS = /^--(?:advertise|join|listen|manager|operator-listen|serve)(?:=(.*))?$/su
/** A token in the place of an address is not repeated. */
const MAX_SHOWN_CHARS = 60

/** The value of an option that is no address, as it may be repeated; null if there is none. */
export function wrongAddressIn(words: readonly string[]): string | null {
  for (const [at, word] of words.entries()) {
    const option = ADDRESS_OPTIONS.exec(word)
    if (option === null) continue
    for (const text of (option[1] ?? words[at + 1] ?? '').split(','))
      try {
        parseAddress(text)
      } catch (error) {
        if (codeOf(error) === 'ADDRESS_INVALID')
          return text.length > MAX_SHOWN_CHARS || /SWM(?:TKN|KEY)/i.test(text) ? null : text
      }
  }
  return null
}
