import { ascend, type DerReader, descend, fault, peekTag, skipAny, skipContent } from '../der/reader.ts'
import { BOOLEAN, explicit, INTEGER, implicit, OCTET_STRING, SEQUENCE } from '../der/tags.ts'
import { readDefaultFalse, readNamedBits, readOid, readSmallInteger, skipBits, skipOid } from '../der/values.ts'
import type { IdentityError } from '../errors.ts'
import { type AltName, skipAltName } from './alt-names.ts'
import { skipDistributionPoints } from './distribution-points.ts'
import { ARC, enterExtension, enterShortExtension, enterValue } from './extension-head.ts'
import { type NameConstraints, readNameConstraints } from './name-constraints.ts'

/** A bit of the key usage extension, which says what a certificate's key may be used for (RFC 5280 section 4.2.1.3). */
export type KeyUsage =
  | 'digitalSignature'
  | 'nonRepudiation'
  | 'keyEncipherment'
  | 'dataEncipherment'
  | 'keyAgreement'
  | 'keyCertSign'
  | 'cRLSign'
  | 'encipherOnly'
  | 'decipherOnly'

/** The extensions of a certificate that this package interprets. A field is `null` if its extension is absent. */
export interface Extensions {
  readonly isCa: boolean
  /** The maximum number of intermediate CAs below this CA. `null` if there is no limit. */
  readonly pathLength: number | null
  readonly keyUsage: readonly KeyUsage[] | null
  /** The extended key usages, as object identifiers in dotted form. */
  readonly extKeyUsage: readonly string[] | null
  /** The DNS names among the subject alternative names. */
  readonly dnsNames: readonly string[]
  /** All subject alternative names, in the order of the certificate. */
  readonly altNames: readonly AltName[]
  /** The restrictions on the names in certificates below this CA. `null` if there are none. */
  readonly nameConstraints: NameConstraints | null
  readonly subjectKeyId: Uint8Array<ArrayBuffer> | null
  readonly authorityKeyId: Uint8Array<ArrayBuffer> | null
  /**
   * The form of the authority key identifier. `none`: the extension is absent. `key`: it has only a key identifier.
   * `other`: it has an issuer and a serial number, or it is empty.
   */
  readonly authorityKeyIdForm: 'none' | 'key' | 'other'
  /** The critical extensions that this package interprets, as object identifiers in dotted form. */
  readonly critical: readonly string[]
  /**
   * The extensions that this package cannot enforce and must not ignore, as object identifiers in dotted form. These
   * are unknown critical extensions, policy constraints even if they are not critical, and name constraints that cannot
   * be applied. Verification refuses a certificate that has any of them.
   */
  readonly unknownCritical: readonly string[]
}

export const SUBJECT_KEY_ID = '2.5.29.14'
export const KEY_USAGE = '2.5.29.15'
export const SUBJECT_ALT_NAME = '2.5.29.17'
export const BASIC_CONSTRAINTS = '2.5.29.19'
export const NAME_CONSTRAINTS = '2.5.29.30'
export const AUTHORITY_KEY_ID = '2.5.29.35'
export const EXT_KEY_USAGE = '2.5.29.37'
export const ANY_USE = '2.5.29.37.0'
/** The object identifier of the extended key usage "TLS server authentication". */
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'
/** The object identifier of the extended key usage "TLS client authentication". */
export const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'

/** The names of the key usage bits, in the order of their bit numbers (RFC 5280 section 4.2.1.3). */
export const KEY_USAGES: readonly KeyUsage[] = [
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

const KEY_ID = implicit(0)
// Docker's node certificates have six extensions. The limit bounds the quadratic search for duplicates.
const MAX_EXTENSIONS = 32

/**
 * The validated extensions of a certificate. Lists and identifiers are given as offsets into the DER, and are decoded
 * on demand.
 */
export interface ExtensionsLayout {
  isCa: boolean
  pathLength: number | null
  /** A bit mask in which bit n stands for entry n of {@link KEY_USAGES}. It is -1 if the extension is absent. */
  keyUsage: number
  /** This field and the following ones are start and end offsets in the DER. They are 0 if the extension is absent. */
  extKeyUsageAt: number
  extKeyUsageEnd: number
  altNamesAt: number
  altNamesEnd: number
  subjectKeyIdAt: number
  subjectKeyIdEnd: number
  authorityKeyIdAt: number
  authorityKeyIdEnd: number
  authorityKeyIdForm: 'none' | 'key' | 'other'
  nameConstraints: NameConstraints | null
  /**
   * A bit mask of the critical extensions. Bit n stands for the standard extension whose last arc is
   * {@link FIRST_KNOWN} + n.
   */
  critical: number
  unknownCritical: readonly string[]
}

const NONE: readonly string[] = Object.freeze([])

/**
 * Reads and validates the extensions of a certificate (RFC 5280 section 4.1.2.9). Throws if an extension occurs twice.
 */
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
  // Bit n of `seen` stands for the standard extension FIRST_KNOWN + n. The rare other extensions go into `others`.
  let seen = 0
  let others: (number | string)[] | null = null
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
      if (type === DISTRIBUTION_POINTS_TYPE) skipDistributionPoints(reader)
      else if (type === NETSCAPE_TYPE) skipBits(reader)
      else if (type !== NAME_CONSTRAINTS_TYPE && isStandard(type)) skipAny(reader)
      else reader.at = reader.end
      if (critical || MUST_BE_CRITICAL.includes(type)) {
        const dotted = typeof type === 'number' ? `${CERTIFICATE_EXTENSION}.${type}` : type
        layout.unknownCritical = [...layout.unknownCritical, dotted]
      }
    }
    ascend(reader, afterExtension)
  } while (reader.at < reader.end)
  ascend(reader, afterList)
  if (layout.pathLength !== null && !layout.isCa) throw fault(reader, 'has a path length without being a CA')
  return layout
}

const twice = (reader: DerReader): IdentityError => fault(reader, 'has the same extension twice')

// The object identifiers of standard extensions begin with joint-iso-itu-t(2) ds(5) certificateExtension(29).
const CERTIFICATE_EXTENSION = '2.5.29'
/** The last arcs of the interpreted extensions range from 14 (subject key identifier) to 37 (extended key usage). */
const FIRST_KNOWN = 14
const LAST_KNOWN = 37
const NAME_CONSTRAINTS_TYPE = 30
const DISTRIBUTION_POINTS_TYPE = 31
/** The Netscape certificate type. Old CAs use it, and TLS still reads it. */
const NETSCAPE_TYPE = '2.16.840.1.113730.1.1'

// The arc id-pe of RFC 5280 section 4.2.2, which includes authority information access.
const PRIVATE_INTERNET = '1.3.6.1.5.5.7.1.'

// Extensions that are treated as critical even if they are not marked so, because they restrict a CA in ways that this
// package cannot enforce. These are unusable name constraints, policy mappings, policy constraints and inhibit
// anyPolicy (RFC 5280 sections 4.2.1.5, 4.2.1.11 and 4.2.1.14). They also include IP address and AS number blocks (RFC
// 3779) and proxy certificates (RFC 3820), which TLS enforces however they are marked.
const MUST_BE_CRITICAL: readonly (number | string)[] = [
  ...[NAME_CONSTRAINTS_TYPE, 33, 36, 54],
  ...[7, 8, 14].map((number) => PRIVATE_INTERNET + String(number)),
]

/**
 * The value of a standard extension must be one DER element, even if it is not interpreted (RFC 5280 section 4.2).
 * Private extensions may contain any bytes.
 */
const isStandard = (type: number | string): boolean => typeof type === 'number' || type.startsWith(PRIVATE_INTERNET)

function readKnown(layout: ExtensionsLayout, type: number | string, reader: DerReader): boolean {
  switch (type) {
    case 14:
      layout.subjectKeyIdAt = skipKeyId(reader, OCTET_STRING)
      layout.subjectKeyIdEnd = reader.at
      return true
    case 15: {
      const bits = readNamedBits(reader)
      if (bits >= 1 << KEY_USAGES.length) throw fault(reader, 'has an unknown key usage')
      layout.keyUsage = bits
      return true
    }
    case 17:
      layout.altNamesAt = skipList(reader, skipAltName)
      layout.altNamesEnd = reader.at
      return true
    case 19: {
      const outer = descend(reader, SEQUENCE)
      if (peekTag(reader) === BOOLEAN) layout.isCa = readDefaultFalse(reader)
      if (peekTag(reader) === INTEGER) layout.pathLength = readSmallInteger(reader)
      ascend(reader, outer)
      return true
    }
    case NAME_CONSTRAINTS_TYPE:
      layout.nameConstraints = readNameConstraints(reader)
      return layout.nameConstraints !== null
    case 35:
      readAuthorityKeyId(layout, reader)
      return true
    case 37:
      layout.extKeyUsageAt = skipList(reader, skipOid)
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
  if (peekTag(reader) === KEY_ID) {
    layout.authorityKeyIdAt = skipKeyId(reader, KEY_ID)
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

/**
 * Skips a SEQUENCE that has at least one element, and returns the offset of its content. `skip` validates and skips
 * each element.
 */
function skipList(reader: DerReader, skip: (reader: DerReader) => unknown): number {
  const outer = descend(reader, SEQUENCE)
  const start = reader.at
  do skip(reader)
  while (reader.at < reader.end)
  ascend(reader, outer)
  return start
}

/**
 * Converts the `keyUsage` bit mask of an {@link ExtensionsLayout} to names. Returns `null` if the extension is absent.
 */
export const keyUsagesOf = (bits: number): readonly KeyUsage[] | null =>
  bits < 0 ? null : KEY_USAGES.filter((_, bit) => (bits & (1 << bit)) !== 0)

/** Reads all remaining object identifiers from the reader, and returns them in dotted form. */
export function listOids(reader: DerReader): readonly string[] {
  const list: string[] = []
  while (reader.at < reader.end) list.push(readOid(reader))
  return list
}

/** Converts the `critical` bit mask of an {@link ExtensionsLayout} to object identifiers in dotted form. */
export function criticalOf(bits: number): readonly string[] {
  const list: string[] = []
  for (let type = FIRST_KNOWN; type <= LAST_KNOWN; type += 1)
    if ((bits & (1 << (type - FIRST_KNOWN))) !== 0) list.push(`${CERTIFICATE_EXTENSION}.${type}`)
  return list
}
