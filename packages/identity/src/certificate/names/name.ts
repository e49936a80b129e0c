// Distinguished names (RFC 5280 section 4.1.2.4). Each set must have exactly one attribute, whose value is a
// UTF8String, a PrintableString or an IA5String.

import { ascend, type DerReader, descend, enter, fault, openDer, peekTag, skipContent } from '../../der/reader.ts'
import { IA5_STRING, OBJECT_IDENTIFIER, PRINTABLE_STRING, SEQUENCE, SET, UTF8_STRING } from '../../der/tags.ts'
import { readOid, skipOid } from '../../der/values.ts'
import { encodeElement, encodeOid, encodeSequence, encodeText } from '../../der/writer.ts'
import type { IdentityError } from '../../errors.ts'

/** One attribute of a distinguished name, such as the common name (`2.5.4.3`) and its value. */
export interface NameAttribute {
  /** The attribute's object identifier in dotted form. */
  readonly type: string
  readonly value: string
}

/** The subject or issuer of a certificate. Two names are equal if their `der` bytes are equal. */
export interface DistinguishedName {
  /** The DER encoding of the name, exactly as in the certificate. */
  readonly der: Uint8Array<ArrayBuffer>
  /** The attributes in the order of the encoding. Each relative distinguished name has exactly one attribute. */
  readonly attributes: readonly NameAttribute[]
}

export const ORGANIZATION = '2.5.4.10'
export const ORGANIZATIONAL_UNIT = '2.5.4.11'
export const COMMON_NAME = '2.5.4.3'
export const LOCALITY = '2.5.4.7'

const utf8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const lenient = new TextDecoder('utf-8', { ignoreBOM: true })

// This table has a 1 for each character that a PrintableString may contain (X.680 section 41.4).
const PRINTABLE = new Uint8Array(128)
for (const letter of "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 '()+,-./:=?") {
  PRINTABLE[letter.charCodeAt(0)] = 1
}

const wrongText = (reader: DerReader): IdentityError => fault(reader, 'has text that is not valid in its string type')

/** Returns the offset of the text. It must be valid in its string type, and ASCII for an implicit tag. */
export function skipText(reader: DerReader, tag: number): number {
  const start = skipContent(reader, tag)
  checkText(reader, tag, start)
  return start
}

function checkText(reader: DerReader, tag: number, start: number): void {
  const { bytes, at } = reader
  let seven = 0
  let printable = 1
  for (let index = start; index < at; index += 1) {
    const byte = bytes[index] ?? 0
    seven |= byte
    printable &= PRINTABLE[byte & 0x7f] ?? 0
  }
  if (seven < 0x80) {
    if (tag === PRINTABLE_STRING && printable === 0) throw wrongText(reader)
    return
  }
  // Only a UTF8String may contain bytes above 0x7F.
  if (tag !== UTF8_STRING) throw wrongText(reader)
  try {
    utf8.decode(bytes.subarray(start, at))
  } catch {
    throw wrongText(reader)
  }
}

/** Decodes the string from `start` to `end`, which {@link skipText} has validated. */
export const formatText = (bytes: Uint8Array, start: number, end: number): string =>
  utf8.decode(bytes.subarray(start, end))

/** Returns the offset of the attribute's text. */
export function skipAttribute(reader: DerReader): number {
  const afterSet = descend(reader, SET)
  const afterAttribute = descend(reader, SEQUENCE)
  skipOid(reader)
  const valueAt = skipText(reader, textTag(reader))
  ascend(reader, afterAttribute)
  ascend(reader, afterSet)
  return valueAt
}

function textTag(reader: DerReader): number {
  const tag = peekTag(reader)
  if (tag !== UTF8_STRING && tag !== PRINTABLE_STRING && tag !== IA5_STRING)
    throw fault(reader, 'has a name in a string type that is not accepted')
  return tag
}

/** Four headers of two bytes and an object identifier of three bytes come before the text of a short attribute. */
const SHORT_HEAD = 11

/**
 * A fast path for {@link skipAttribute}. It compares the whole header of a standard attribute (2.5.4.x) that is shorter
 * than 128 bytes at once. For any other attribute it returns -1, and does not move the reader.
 */
export function skipShortAttribute(reader: DerReader): number {
  const { bytes, at, end } = reader
  const length = bytes[at + 1] ?? 0
  const valueEnd = at + 2 + length
  if (
    length >= 0x80 ||
    valueEnd > end ||
    bytes[at] !== SET ||
    bytes[at + 2] !== SEQUENCE ||
    bytes[at + 3] !== length - 2 ||
    bytes[at + 4] !== OBJECT_IDENTIFIER ||
    bytes[at + 5] !== 3 ||
    bytes[at + 6] !== 0x55 ||
    bytes[at + 7] !== 0x04 ||
    (bytes[at + 8] ?? 0x80) >= 0x80 ||
    bytes[at + 10] !== valueEnd - at - SHORT_HEAD
  )
    return -1
  const valueAt = at + SHORT_HEAD
  reader.at = at + 9
  const tag = textTag(reader)
  reader.at = valueEnd
  checkText(reader, tag, valueAt)
  return valueAt
}

/** Returns the offset of the name's header. */
export function skipName(reader: DerReader): number {
  const start = reader.at
  const afterName = descend(reader, SEQUENCE)
  while (reader.at < reader.end) if (skipShortAttribute(reader) < 0) skipAttribute(reader)
  ascend(reader, afterName)
  return start
}

export function readName(reader: DerReader): DistinguishedName {
  const { bytes, at: start } = reader
  const afterName = descend(reader, SEQUENCE)
  const der = bytes.subarray(start, reader.end)
  // Decoding the whole name costs no more than decoding one value. If the result has one character per byte, byte
  // offsets can be used as string offsets.
  const letters = lenient.decode(der)
  const attributes: NameAttribute[] = []
  while (reader.at < reader.end) {
    const attributeAt = reader.at
    let valueAt = skipShortAttribute(reader)
    const type = valueAt < 0 ? null : standardType(bytes[attributeAt + 8] ?? 0)
    if (valueAt < 0) valueAt = skipAttribute(reader)
    const value =
      letters.length === der.length
        ? letters.slice(valueAt - start, reader.at - start)
        : formatText(bytes, valueAt, reader.at)
    attributes.push({ type: type ?? typeOf(reader, attributeAt), value })
  }
  ascend(reader, afterName)
  return { der, attributes }
}

/** Returns the object identifier 2.5.4.`arc` if it is that of `CN`, `O` or `OU`. */
const standardType = (arc: number): string | null =>
  arc === 3 ? COMMON_NAME : arc === 10 ? ORGANIZATION : arc === 11 ? ORGANIZATIONAL_UNIT : null

const typeOf = ({ bytes, refusal }: DerReader, attributeAt: number): string =>
  readOid(enter(enter(openDer(bytes, refusal, attributeAt), SET), SEQUENCE))

/** The values of a subject that consists of exactly one `O`, one `OU` and one `CN`, in this order. */
export interface Holder {
  readonly organization: string
  readonly unit: string
  readonly common: string
}

/** Returns `null` for any other name. With a second `OU` or `CN`, two programs could read different identities. */
export function holderOf({ attributes }: DistinguishedName): Holder | null {
  const organization = attributes[0]
  const unit = attributes[1]
  const common = attributes[2]
  return attributes.length === 3 &&
    organization?.type === ORGANIZATION &&
    unit?.type === ORGANIZATIONAL_UNIT &&
    common?.type === COMMON_NAME
    ? { organization: organization.value, unit: unit.value, common: common.value }
    : null
}

type OwnType = typeof ORGANIZATION | typeof ORGANIZATIONAL_UNIT | typeof COMMON_NAME | typeof LOCALITY

// Each certificate with a SPIFFE ID encodes its subject anew, so the types are encoded only once.
const encodeTypes = () => ({
  [ORGANIZATION]: encodeOid(ORGANIZATION),
  [ORGANIZATIONAL_UNIT]: encodeOid(ORGANIZATIONAL_UNIT),
  [COMMON_NAME]: encodeOid(COMMON_NAME),
  [LOCALITY]: encodeOid(LOCALITY),
})
const TYPES = /* @__PURE__ */ encodeTypes()

/** Encodes a name. It uses PrintableString, as Docker's managers do. */
export function nameOf(
  ...attributes: readonly { readonly type: OwnType; readonly value: string }[]
): DistinguishedName {
  const sets = attributes.map(({ type, value }) =>
    encodeElement(SET, encodeSequence(TYPES[type], encodeText(PRINTABLE_STRING, value))),
  )
  return { der: encodeSequence(...sets), attributes }
}

export const holderName = ({ organization, unit, common }: Holder): DistinguishedName =>
  nameOf(
    { type: ORGANIZATION, value: organization },
    { type: ORGANIZATIONAL_UNIT, value: unit },
    { type: COMMON_NAME, value: common },
  )

export const encodeHolder = (holder: Holder): Uint8Array<ArrayBuffer> => holderName(holder).der
