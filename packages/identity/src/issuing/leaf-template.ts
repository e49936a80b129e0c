// Encodes the signed part of a node's certificate. For speed, the common fields are encoded once as a template. Only
// the public key comes from the request, so a node cannot choose its names or its role.

import type { AltName } from '../certificate/alt-names.ts'
import type { NameConstraints } from '../certificate/name-constraints.ts'
import { encodeNodeSubject, type NodeSubject, nodeName } from '../certificate/node-identity.ts'
import { nodeDomain, nodeNames } from '../certificate/node-names.ts'
import type { Validity } from '../certificate/validity.ts'
import type { Zone } from '../certificate/zone.ts'
import { allocate } from '../der/page.ts'
import { explicit, SEQUENCE } from '../der/tags.ts'
import {
  elementLength,
  encodeElement,
  encodeSequence,
  encodeTime,
  encodeUnsigned,
  writeBytes,
  writeHeader,
  writeText,
} from '../der/writer.ts'
import { IdentityError } from '../errors.ts'
import type { NodeKeyType } from '../key-types.ts'
import type { SpiffeId } from '../spiffe/spiffe-id.ts'
import { isNamePermitted } from '../verifying/name-constraints-match.ts'
import {
  CONSTANT_EXTENSIONS,
  encodeAltNames,
  encodeSubjectKeyId,
  KEY_USAGE_AT,
  lastAltNameLength,
  SIGNING_ALONE,
} from './leaf-profile.ts'
import { SERIAL_BYTES, VERSION_3 } from './new-certificate.ts'

/**
 * A pre-encoded TBSCertificate for all node certificates of one authority, role and cluster. It has placeholders for
 * the fields that differ between certificates.
 */
export interface LeafTemplate {
  /** The encoded version, serial number placeholder, signature algorithm and issuer. */
  readonly head: Uint8Array
  /** The encoded subject, which ends with the node id. */
  readonly subject: Uint8Array
  /** The encoded extensions. The three following fields are offsets into these bytes. */
  readonly tail: Uint8Array
  readonly usageAt: number
  readonly keyIdAt: number
  readonly nodeNameAt: number
  /**
   * A cache of the last encoded validity period. Times are in whole seconds, so consecutive certificates often share
   * it.
   */
  validity: EncodedValidity | null
}

interface EncodedValidity extends Validity {
  readonly der: Uint8Array
}

/** The fields of a certificate template that come from the issuing CA. */
export interface IssuerParts {
  readonly algorithmDer: Uint8Array
  readonly authorityKeyId: Uint8Array
  readonly issuer: Uint8Array
  /** The issuer's restrictions on the names in the certificates that it issues. `null` if there are none. */
  readonly nameConstraints: NameConstraints | null
}

/**
 * The subject of a node's certificate, with the node's zone. All nodes with the same role, cluster and zone share a
 * template.
 */
export interface LeafSubject extends NodeSubject {
  readonly zone?: Zone
}

/** The fields that differ between the certificates of one {@link LeafTemplate}. */
export interface LeafParts extends Validity {
  /** The serial number, with {@link SERIAL_BYTES} bytes. The first byte must be between 1 and 0x7f. */
  readonly serial: Uint8Array
  readonly nodeId: string
  /** The public key as DER SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array
  readonly keyType: NodeKeyType
  /**
   * The subject key identifier. Only its first {@link KEY_ID_BYTES} bytes are used, and it must have at least that
   * many.
   */
  readonly keyId: Uint8Array
}

export const KEY_ID_BYTES = 20
const NODE_ID_LENGTH = 25

// A placeholder for the serial number. A serial number starts with a byte from 1 to 0x7f, so its encoding has a fixed
// length.
const SERIAL = encodeUnsigned(new Uint8Array(SERIAL_BYTES).fill(1))
const SERIAL_AT = VERSION_3.length + SERIAL.length - SERIAL_BYTES

/**
 * Pre-encodes the fields that all node certificates of one authority, role and cluster have in common.
 *
 * @param subject - Any node with that role and cluster.
 * @param spiffeId - If it is given, the template is valid for one certificate only.
 * @throws {@link IdentityError} `GRANT_OUTSIDE_ISSUER` if the issuer's name constraints forbid the names.
 */
export function compileLeaf(parts: IssuerParts, subject: LeafSubject, spiffeId?: SpiffeId): LeafTemplate {
  const needsDomain = parts.nameConstraints !== null || subject.zone !== undefined
  const domain = needsDomain ? nodeDomain(subject.clusterId, subject.zone) : ''
  checkGrant(parts.nameConstraints, subject, spiffeId)
  const { algorithmDer, authorityKeyId, issuer } = parts
  const head = new Uint8Array(VERSION_3.length + SERIAL.length + algorithmDer.length + issuer.length)
  let at = writeBytes(head, 0, VERSION_3)
  at = writeBytes(head, at, SERIAL)
  at = writeBytes(head, at, algorithmDer)
  writeBytes(head, at, issuer)
  const keyId = encodeSubjectKeyId(new Uint8Array(KEY_ID_BYTES))
  const altNames = encodeAltNames(subject, domain, spiffeId)
  const tail = encodeElement(explicit(3), encodeSequence(CONSTANT_EXTENSIONS, keyId, authorityKeyId, altNames))
  const extensionsLength = CONSTANT_EXTENSIONS.length + keyId.length + authorityKeyId.length + altNames.length
  return {
    head,
    subject: encodeNodeSubject(subject),
    tail,
    usageAt: tail.length - extensionsLength + KEY_USAGE_AT,
    keyIdAt: tail.length - altNames.length - authorityKeyId.length - KEY_ID_BYTES,
    nodeNameAt: tail.length - lastAltNameLength(subject.role, domain) - NODE_ID_LENGTH,
    validity: null,
  }
}

/** Whether an issuer with these constraints may certify all names of a node. */
export function isSubjectPermitted(constraints: NameConstraints, subject: LeafSubject, spiffeId?: SpiffeId): boolean {
  const domain = nodeDomain(subject.clusterId, subject.zone)
  const names: AltName[] = nodeNames(subject, domain).map((value) => ({ kind: 'dns', value }))
  if (spiffeId !== undefined) names.push({ kind: 'uri', value: spiffeId })
  names.push({ kind: 'directory', value: nodeName(subject) })
  return names.every((name) => isNamePermitted(name, constraints))
}

function checkGrant(constraints: NameConstraints | null, subject: LeafSubject, spiffeId?: SpiffeId): void {
  if (constraints === null || isSubjectPermitted(constraints, subject, spiffeId)) return
  throw new IdentityError(
    'GRANT_OUTSIDE_ISSUER',
    'the name constraints of the issuer forbid the cluster, role, zone or trust domain of the grant; use an issuer that permits it',
  )
}

/** Fills in a template, and returns the TBSCertificate (RFC 5280 section 4.1.1.1) of one node as a new array. */
export function encodeLeaf(template: LeafTemplate, parts: LeafParts): Uint8Array<ArrayBuffer> {
  const { head, subject, tail } = template
  const validity = encodeValidity(template, parts)
  const length = head.length + validity.length + subject.length + parts.publicKey.length + tail.length
  const out = allocate(elementLength(length))
  const headAt = writeHeader(out, 0, SEQUENCE, length)
  let at = writeBytes(out, headAt, head)
  writeBytes(out, headAt + SERIAL_AT, parts.serial)
  at = writeBytes(out, at, validity)
  at = writeBytes(out, at, subject)
  writeText(out, at - NODE_ID_LENGTH, parts.nodeId)
  at = writeBytes(out, at, parts.publicKey)
  writeBytes(out, at, tail)
  if (parts.keyType === 'ed25519') writeBytes(out, at + template.usageAt, SIGNING_ALONE)
  for (let index = 0; index < KEY_ID_BYTES; index += 1) out[at + template.keyIdAt + index] = parts.keyId[index] ?? 0
  writeText(out, at + template.nodeNameAt, parts.nodeId)
  return out
}

function encodeValidity(template: LeafTemplate, { notBefore, notAfter }: Validity): Uint8Array {
  const last = template.validity
  if (last?.notBefore === notBefore && last.notAfter === notAfter) return last.der
  const der = encodeSequence(encodeTime(notBefore), encodeTime(notAfter))
  template.validity = { notBefore, notAfter, der }
  return der
}
