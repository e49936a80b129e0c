// The extensions that this package interprets. `extensions-layout.ts` parses them.

import type { AltName } from './names/alt-names.ts'
import type { NameConstraints } from './names/name-constraints.ts'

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

// Extended key usages.
export const ANY_USE = '2.5.29.37.0'
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'
export const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'
