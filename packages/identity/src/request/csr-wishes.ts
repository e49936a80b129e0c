// A certificate request may ask for a subject and for extensions. The issuer's grant decides those, so the parser only
// checks that they are well formed.

import { skipText } from '../certificate/name.ts'
import type { DerReader } from '../der/reader.ts'
import { ascend, descend, fault, peekTag, skipAny, skipContent } from '../der/reader.ts'
import { explicit, IA5_STRING, PRINTABLE_STRING, SEQUENCE, SET, UTF8_STRING } from '../der/tags.ts'
import { skipOid } from '../der/values.ts'

// node-forge writes any text as a PrintableString, such as an e-mail address. The numbers are NumericString,
// TeletexString, UniversalString and BMPString, which some tools still write.
const UNCHECKED_STRINGS: readonly number[] = [PRINTABLE_STRING, 0x12, 0x14, 0x1c, 0x1e]

/** Skips a SET or SEQUENCE that has at least one element. `skipOne` validates and skips each element. */
function skipSome(reader: DerReader, tag: number, skipOne: () => void): void {
  const outer = descend(reader, tag)
  do skipOne()
  while (reader.at < reader.end)
  ascend(reader, outer)
}

/**
 * Validates the structure of a CSR's subject (RFC 2986 section 4.1), and skips it. It accepts any attributes with text
 * values, also several in one set. This is more lenient than the rules for certificates, because the subject of a CSR
 * is never used.
 */
export function skipWishedName(reader: DerReader): void {
  const afterName = descend(reader, SEQUENCE)
  while (reader.at < reader.end) {
    skipSome(reader, SET, () => {
      const afterAttribute = descend(reader, SEQUENCE)
      skipOid(reader)
      skipString(reader)
      ascend(reader, afterAttribute)
    })
  }
  ascend(reader, afterName)
}

function skipString(reader: DerReader): void {
  const tag = peekTag(reader)
  if (tag === UTF8_STRING || tag === IA5_STRING) skipText(reader, tag)
  else if (UNCHECKED_STRINGS.includes(tag)) skipContent(reader, tag)
  else throw fault(reader, 'has a name that is not a string')
}

/**
 * Validates the structure of a CSR's attributes, and skips them. Each attribute needs a type and at least one value.
 * The values are not interpreted.
 */
export function skipAttributes(reader: DerReader): void {
  const afterAll = descend(reader, explicit(0))
  while (reader.at < reader.end) {
    const afterAttribute = descend(reader, SEQUENCE)
    skipOid(reader)
    skipSome(reader, SET, () => {
      skipAny(reader)
    })
    ascend(reader, afterAttribute)
  }
  ascend(reader, afterAll)
}
