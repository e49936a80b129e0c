// Validates the extensions of a certificate (RFC 5280 section 4.2), and notes where their values lie.

import { ascend, type DerReader, descend, fault, peekTag, skipAny, skipContent, skipList } from '../der/reader.ts'
import { BOOLEAN, explicit, INTEGER, implicit, OBJECT_IDENTIFIER, OCTET_STRING, SEQUENCE } from '../der/tags.ts'
import { formatOid, readDefaultFalse, readNamedBits, readSmallInteger, skipBits, skipOid } from '../der/values.ts'
import type { Extensions, KeyUsage } from './extensions.ts'
import { skipAltName } from './names/alt-names.ts'
import { type NameConstraints, readNameConstraints } from './names/name-constraints.ts'

/** The offsets of an absent extension are 0. */
export interface ExtensionsLayout {
  isCa: boolean
  pathLength: number | null
  /** A bit mask for {@link keyUsagesOf}, or -1 if the extension is absent. */
  keyUsage: number
  extKeyUsageAt: number
  extKeyUsageEnd: number
  altNamesAt: number
  altNamesEnd: number
  subjectKeyIdAt: number
  subjectKeyIdEnd: number
  authorityKeyIdAt: number
  authorityKeyIdEnd: number
  authorityKeyIdForm: Extensions['authorityKeyIdForm']
  nameConstraints: NameConstraints | null
  /** A bit mask for {@link criticalOf}. */
  critical: number
  unknownCritical: readonly string[]
}

/** The last arc of a standard extension (2.5.29.x), or the whole object identifier of any other. */
type ExtensionType = number | string

const SUBJECT_KEY_ID = 14
const KEY_USAGE = 15
const SUBJECT_ALT_NAME = 17
const BASIC_CONSTRAINTS = 19
const NAME_CONSTRAINTS = 30
const DISTRIBUTION_POINTS = 31
const AUTHORITY_KEY_ID = 35
const EXT_KEY_USAGE = 37
const FIRST_KNOWN = SUBJECT_KEY_ID
const LAST_KNOWN = EXT_KEY_USAGE
/** Old CAs use this extension, and TLS still reads it. */
const NETSCAPE_TYPE = '2.16.840.1.113730.1.1'
/** The arc id-pe of RFC 5280 section 4.2.2, which includes authority information access. */
const PRIVATE_INTERNET = '1.3.6.1.5.5.7.1.'

// Extensions that are treated as critical even if they are not marked so, because they restrict a CA in ways that this
// package cannot enforce. These are unusable name constraints, policy mappings, policy constraints and inhibit
// anyPolicy (RFC 5280 sections 4.2.1.5, 4.2.1.11 and 4.2.1.14). They also include IP address and AS number blocks (RFC
// 3779) and proxy certificates (RFC 3820), which TLS enforces however they are marked.
const MUST_BE_CRITICAL: readonly ExtensionType[] = [
  ...[NAME_CONSTRAINTS, 33, 36, 54],
  ...[7, 8, 14].map((number) => PRIVATE_INTERNET + String(number)),
]

// Docker's node certificates have six extensions. The limit bounds the quadratic search for duplicates.
const MAX_EXTENSIONS = 32
const NONE: readonly string[] = Object.freeze([])

export function readExtensions(reader: DerReader): ExtensionsLayout {
  const layout: ExtensionsLayout = {
    isCa: false,
    pathLength: null,
    keyUsage: -1,
    extKeyUsageAt: 0,
    extKeyUsageEnd: 0,
    altNamesAt: 0,
    altNamesEnd: 0,
    subjectKeyIdAt: 0,
    subjectKeyIdEnd: 0,
    authorityKeyIdAt: 0,
    authorityKeyIdEnd: 0,
    authorityKeyIdForm: 'none',
    nameConstraints: null,
    critical: 0,
    unknownCritical: NONE,
  }
  // For speed, the known types are noted in a bit mask. Only the rare other ones need a list.
  let seen = 0
  let others: ExtensionType[] | null = null
  let count = 0
  const afterList = descend(reader, SEQUENCE)
  do {
    const afterExtension = reader.end
    const short = enterShortExtension(reader)
    const type = short < 0 ? enterExtension(reader) : short & ARC
    const critical = short < 0 ? enterValue(reader) : short > ARC
    if (typeof type === 'number' && type >= FIRST_KNOWN && type <= LAST_KNOWN) {
      const bit = 1 << (type - FIRST_KNOWN)
      if ((seen & bit) !== 0) throw twice(reader)
      seen |= bit
    } else {
      others ??= []
      if (others.includes(type)) throw twice(reader)
      others.push(type)
    }
    count += 1
    if (count > MAX_EXTENSIONS) throw fault(reader, `has more than ${MAX_EXTENSIONS} extensions`)
    if (readKnown(layout, type, reader)) {
      if (critical) layout.critical |= 1 << (Number(type) - FIRST_KNOWN)
    } else {
      skipUnknown(type, reader)
      if (critical || MUST_BE_CRITICAL.includes(type)) layout.unknownCritical = [...layout.unknownCritical, oidOf(type)]
    }
    ascend(reader, afterExtension)
  } while (reader.at < reader.end)
  ascend(reader, afterList)
  if (layout.pathLength !== null && !layout.isCa) throw fault(reader, 'has a path length without being a CA')
  return layout
}

const twice = (reader: DerReader): Error => fault(reader, 'has the same extension twice')

export function enterExtension(reader: DerReader): ExtensionType {
  descend(reader, SEQUENCE)
  const start = skipOid(reader)
  const { bytes, at } = reader
  const isStandard = at - start === 3 && bytes[start] === 0x55 && bytes[start + 1] === 0x1d
  return isStandard ? (bytes[start + 2] ?? 0) : formatOid(bytes, start, at)
}

/** Returns whether the extension is critical. */
export function enterValue(reader: DerReader): boolean {
  const critical = readDefaultFalse(reader)
  if (descend(reader, OCTET_STRING) !== reader.end) throw fault(reader, 'has more elements than its structure allows')
  return critical
}

const ARC = 0x7f

/**
 * A fast path for {@link enterExtension} and {@link enterValue}. It compares the whole header of a standard extension
 * that is shorter than 128 bytes at once.
 *
 * @returns The last arc, plus 0x80 if the extension is critical. For any other extension it returns -1, and does not
 *   move the reader.
 */
export function enterShortExtension(reader: DerReader): number {
  const { bytes, at, end } = reader
  const length = bytes[at + 1] ?? 0
  const extensionEnd = at + 2 + length
  const arc = bytes[at + 6] ?? 0x80
  const critical = bytes[at + 7] === BOOLEAN
  const octetsAt = critical ? at + 10 : at + 7
  if (
    length >= 0x80 ||
    extensionEnd > end ||
    bytes[at] !== SEQUENCE ||
    bytes[at + 2] !== OBJECT_IDENTIFIER ||
    bytes[at + 3] !== 3 ||
    bytes[at + 4] !== 0x55 ||
    bytes[at + 5] !== 0x1d ||
    arc > ARC ||
    (critical && (bytes[at + 8] !== 1 || bytes[at + 9] !== 0xff)) ||
    bytes[octetsAt] !== OCTET_STRING ||
    bytes[octetsAt + 1] !== extensionEnd - octetsAt - 2
  )
    return -1
  reader.at = octetsAt + 2
  reader.end = extensionEnd
  return critical ? arc | 0x80 : arc
}

/** Returns false for an extension that this package does not interpret, or cannot apply. */
function readKnown(layout: ExtensionsLayout, type: ExtensionType, reader: DerReader): boolean {
  switch (type) {
    case SUBJECT_KEY_ID:
      layout.subjectKeyIdAt = skipKeyId(reader, OCTET_STRING)
      layout.subjectKeyIdEnd = reader.at
      return true
    case KEY_USAGE:
      layout.keyUsage = readNamedBits(reader)
      if (layout.keyUsage >= 1 << KEY_USAGES.length) throw fault(reader, 'has an unknown key usage')
      return true
    case SUBJECT_ALT_NAME:
      layout.altNamesAt = skipList(reader, SEQUENCE, skipAltName)
      layout.altNamesEnd = reader.at
      return true
    case BASIC_CONSTRAINTS: {
      const outer = descend(reader, SEQUENCE)
      layout.isCa = readDefaultFalse(reader)
      if (peekTag(reader) === INTEGER) layout.pathLength = readSmallInteger(reader)
      ascend(reader, outer)
      return true
    }
    case NAME_CONSTRAINTS:
      layout.nameConstraints = readNameConstraints(reader)
      return layout.nameConstraints !== null
    case AUTHORITY_KEY_ID:
      readAuthorityKeyId(layout, reader)
      return true
    case EXT_KEY_USAGE:
      layout.extKeyUsageAt = skipList(reader, SEQUENCE, skipOid)
      layout.extKeyUsageEnd = reader.at
      return true
    default:
      return false
  }
}

function skipKeyId(reader: DerReader, tag: number): number {
  const start = skipContent(reader, tag)
  if (reader.at === start) throw fault(reader, 'has an empty key identifier')
  return start
}

function readAuthorityKeyId(layout: ExtensionsLayout, reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  layout.authorityKeyIdForm = 'other'
  if (peekTag(reader) === implicit(0)) {
    layout.authorityKeyIdAt = skipKeyId(reader, implicit(0))
    layout.authorityKeyIdEnd = reader.at
    if (reader.at === reader.end) layout.authorityKeyIdForm = 'key'
  }
  // An issuer and a serial number may follow, but only together (RFC 5280 section 4.2.1.1). Both are ignored.
  if (peekTag(reader) === explicit(1)) {
    skipAny(reader)
    skipContent(reader, implicit(2))
  }
  ascend(reader, outer)
}

/** An extension of RFC 5280 must be one DER element, even if it is not interpreted. A private one may have any bytes. */
function skipUnknown(type: ExtensionType, reader: DerReader): void {
  const isOfRfc = typeof type === 'number' || type.startsWith(PRIVATE_INTERNET)
  if (type === DISTRIBUTION_POINTS) skipDistributionPoints(reader)
  else if (type === NETSCAPE_TYPE) skipBits(reader)
  else if (isOfRfc && type !== NAME_CONSTRAINTS) skipAny(reader)
  else reader.at = reader.end
}

/**
 * This package fetches no CRLs, but TLS refuses a certificate with malformed distribution points (RFC 5280 section
 * 4.2.1.13). A name relative to the CRL issuer is refused, as the RFC advises against it.
 */
function skipDistributionPoints(reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  while (reader.at < reader.end) skipPoint(reader)
  ascend(reader, outer)
}

const FULL_NAME = explicit(0)
const REASONS = implicit(1)
const CRL_ISSUER = explicit(2)

function skipPoint(reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  const isNamed = peekTag(reader) === explicit(0)
  if (isNamed) {
    const afterName = descend(reader, explicit(0))
    skipList(reader, FULL_NAME, skipAltName)
    ascend(reader, afterName)
  }
  if (peekTag(reader) === REASONS) skipBits(reader, REASONS)
  if (peekTag(reader) === CRL_ISSUER) skipList(reader, CRL_ISSUER, skipAltName)
  else if (!isNamed) throw fault(reader, 'has a CRL distribution point without a name or an issuer')
  ascend(reader, outer)
}

/** In the order of their bits (RFC 5280 section 4.2.1.3). */
const KEY_USAGES: readonly KeyUsage[] = [
  'digitalSignature',
  'nonRepudiation',
  'keyEncipherment',
  'dataEncipherment',
  'keyAgreement',
  'keyCertSign',
  'cRLSign',
  'encipherOnly',
  'decipherOnly',
]

export const keyUsagesOf = (bits: number): readonly KeyUsage[] | null =>
  bits < 0 ? null : KEY_USAGES.filter((_, bit) => (bits & (1 << bit)) !== 0)

const oidOf = (type: ExtensionType): string => (typeof type === 'number' ? `2.5.29.${type}` : type)

export function criticalOf(bits: number): readonly string[] {
  const oids: string[] = []
  for (let type = FIRST_KNOWN; type <= LAST_KNOWN; type += 1)
    if ((bits & (1 << (type - FIRST_KNOWN))) !== 0) oids.push(oidOf(type))
  return oids
}
