import {
  ascend,
  type DerReader,
  descend,
  enter,
  fault,
  peekTag,
  readContent,
  skipAny,
  skipContent,
} from '../../der/reader.ts'
import { explicit, implicit, PRINTABLE_STRING, UTF8_STRING } from '../../der/tags.ts'
import { skipOid } from '../../der/values.ts'
import { type DistinguishedName, readName, skipName, skipText } from './name.ts'

/** An alternative name (RFC 5280 section 4.2.1.6). Kinds that this package does not interpret are `other`. */
export type AltName =
  | { readonly kind: 'dns' | 'email' | 'uri'; readonly value: string }
  | { readonly kind: 'ip'; readonly value: Uint8Array<ArrayBuffer> }
  | { readonly kind: 'directory'; readonly value: DistinguishedName }
  | { readonly kind: 'other' }

// The tags of a GeneralName.
export const EMAIL: number = implicit(1)
export const DNS_NAME: number = implicit(2)
export const DIRECTORY_NAME: number = explicit(4)
export const URI: number = implicit(6)
export const IP_ADDRESS: number = implicit(7)
const REGISTERED_ID = implicit(8)
const OTHER_NAME = explicit(0)
const X400_ADDRESS = explicit(3)
const EDI_PARTY = explicit(5)

const textKind = (tag: number): 'dns' | 'email' | 'uri' | null =>
  tag === DNS_NAME ? 'dns' : tag === URI ? 'uri' : tag === EMAIL ? 'email' : null

function skipPartyText(reader: DerReader, tag: number): void {
  const outer = descend(reader, tag)
  skipText(reader, peekTag(reader) === PRINTABLE_STRING ? PRINTABLE_STRING : UTF8_STRING)
  ascend(reader, outer)
}

export function skipAltName(reader: DerReader): void {
  const tag = peekTag(reader)
  if (tag === DNS_NAME || tag === EMAIL || tag === URI) skipText(reader, tag)
  else if (tag === DIRECTORY_NAME) {
    const outer = descend(reader, DIRECTORY_NAME)
    skipName(reader)
    ascend(reader, outer)
  } else if (tag === IP_ADDRESS) {
    const { length } = readContent(reader, IP_ADDRESS)
    if (length !== 4 && length !== 16) throw fault(reader, 'has an address that is neither IPv4 nor IPv6')
  } else if (tag === OTHER_NAME) {
    // An otherName has a type and one value. The value is not interpreted.
    const outer = descend(reader, OTHER_NAME)
    skipOid(reader)
    const afterValue = descend(reader, explicit(0))
    skipAny(reader)
    ascend(reader, afterValue)
    ascend(reader, outer)
  } else if (tag === EDI_PARTY) {
    const outer = descend(reader, EDI_PARTY)
    if (peekTag(reader) === explicit(0)) skipPartyText(reader, explicit(0))
    skipPartyText(reader, explicit(1))
    ascend(reader, outer)
  } else if (tag === X400_ADDRESS) skipAny(reader)
  else if (tag === REGISTERED_ID) skipOid(reader, REGISTERED_ID)
  else throw fault(reader, 'has a subject alternative name of an unknown type')
}

/** {@link skipAltName} must have accepted the name. */
export function readAltName(reader: DerReader): AltName {
  const tag = peekTag(reader)
  const kind = textKind(tag)
  if (kind !== null) {
    const start = skipContent(reader, tag)
    // The text was checked to be ASCII. For short names, this loop is faster than a decoder.
    let value = ''
    for (let at = start; at < reader.at; at += 1) value += String.fromCharCode(reader.bytes[at] ?? 0)
    return { kind, value }
  }
  if (tag === IP_ADDRESS) return { kind: 'ip', value: readContent(reader, tag) }
  if (tag === DIRECTORY_NAME) return { kind: 'directory', value: readName(enter(reader, tag)) }
  skipAny(reader)
  return { kind: 'other' }
}
