// An eviction makes peers refuse a node or a certificate whose signature is still valid. This file defines it, and the
// key under which both the server and its peers look it up.

import type { NodeId } from '@leastwise/identity/certificate/node-identity.ts'
import { type Placed, place } from './place.ts'

/** The reason for an eviction, in the terms of RFC 5280 section 5.3.1. */
export type EvictionReason =
  | 'unspecified'
  | 'key-compromise'
  | 'ca-compromise'
  | 'affiliation-changed'
  | 'superseded'
  | 'cessation-of-operation'
  | 'privilege-withdrawn'

interface EvictionFacts {
  readonly reason: EvictionReason
  /** The time of the eviction in epoch milliseconds, in whole seconds. */
  readonly at: number
  /**
   * The time until which the eviction is kept, in epoch milliseconds and whole seconds. It must be after the expiry of
   * every affected certificate.
   */
  readonly until: number
}

/** The eviction of a node or an operator. All certificates with this id are refused. */
export interface NodeEviction extends EvictionFacts {
  readonly kind: 'node'
  readonly nodeId: NodeId
}

/**
 * The eviction of one certificate of a node, an operator or an intermediate. For an intermediate, all certificates that
 * it has issued are refused too.
 */
export interface CertificateEviction extends EvictionFacts {
  readonly kind: 'certificate'
  /** The serial number in lower-case hex, as in `Certificate.serial`. */
  readonly serial: string
  /**
   * The issuer's key identifier in hex, which selects the CRL that lists this certificate. With `null`, the issuer is
   * unknown, and every CRL lists it.
   */
  readonly issuerKeyId: string | null
}

/**
 * The revocation of a whole node or of one certificate. After a change of role, the node's earlier certificates are
 * evicted by their serial numbers.
 */
export type Eviction = NodeEviction | CertificateEviction

/** The fields of a peer that are checked against evictions. */
export interface EvictionSubject {
  readonly nodeId: string
  /** The serial number of the peer's certificate in lower-case hex. */
  readonly serial: string
}

/**
 * Returns a map key for the evicted node or certificate. Two evictions of the same node or certificate have the same
 * key.
 */
export const targetOf = (eviction: Eviction): string =>
  eviction.kind === 'node' ? `n${eviction.nodeId}` : `s${eviction.serial}`

/** Returns the bucket and the hash under which an eviction is stored. */
export const placeOf = (eviction: Eviction): Placed =>
  eviction.kind === 'node' ? placeOfNode(eviction.nodeId) : normalPlaceOfSerial(eviction.serial)

/** Returns the bucket and the hash under which the eviction of this node is stored. */
export const placeOfNode = (nodeId: string): Placed => place('n', nodeId)

/** Returns the bucket and the hash under which the eviction of this serial number is stored. */
export const placeOfSerial = (serial: string): Placed => place('s', serial)

/**
 * Returns the place of a serial number as `Certificate.serial` spells it. Node prints upper case, and OpenSSL may add
 * colons and zeros.
 *
 * @param asGiven - The place of the given spelling. It is returned if that is the normal one.
 */
export function normalPlaceOfSerial(serial: string, asGiven: Placed = placeOfSerial(serial)): Placed {
  if (asGiven.isHex && serial.length % 2 === 0 && !serial.startsWith('00')) return asGiven
  const digits = serial
    .toLowerCase()
    .replace(/[\s:]/g, '')
    .replace(/^(?:0x)?0*/, '')
  return placeOfSerial(digits.length % 2 === 0 ? digits : `0${digits}`)
}
