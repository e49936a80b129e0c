// Encodes the signed part of a node's certificate, as Docker Swarm does. For speed, all that the nodes of one role,
// cluster and zone have in common is encoded once, as a template with placeholders.

import { concatBytes } from '@leastwise/base'
import { CLIENT_AUTH, SERVER_AUTH } from '../certificate/extensions.ts'
import { type AltName, DNS_NAME, URI } from '../certificate/names/alt-names.ts'
import type { NameConstraints } from '../certificate/names/name-constraints.ts'
import { encodeNodeSubject, type NodeSubject, nodeName, type Role } from '../certificate/names/node-identity.ts'
import { CA_NAME, nodeDomain, nodeNames } from '../certificate/names/node-names.ts'
import type { SpiffeId } from '../certificate/names/spiffe-id.ts'
import type { Zone } from '../certificate/names/zone.ts'
import type { Validity } from '../certificate/validity.ts'
import { explicit, SEQUENCE } from '../der/tags.ts'
import {
  allocate,
  elementLength,
  encodeElement,
  encodeSequence,
  encodeText,
  encodeTime,
  encodeUnsigned,
  writeBytes,
  writeHeader,
  writeText,
} from '../der/writer.ts'
import { IdentityError } from '../errors.ts'
import type { NodeKeyType } from '../key-types.ts'
import { isNamePermitted } from '../verifying/name-constraints-match.ts'
import {
  encodeAltNames,
  encodeLeafUsages,
  encodeSubjectKeyId,
  KEY_ID_BYTES,
  SERIAL_BYTES,
  SIGNING_ALONE,
  VERSION_3,
} from './new-certificate.ts'

/** What an issuer contributes to each of its certificates. The bytes are DER. */
export interface IssuerParts {
  readonly algorithmDer: Uint8Array
  readonly authorityKeyId: Uint8Array
  readonly issuer: Uint8Array
  readonly nameConstraints: NameConstraints | null
}

export interface LeafSubject extends NodeSubject {
  readonly zone?: Zone
}

interface LeafTemplate {
  /** The version, the serial number, the signature algorithm and the issuer. */
  readonly head: Uint8Array
  /** It ends with the node id. */
  readonly subject: Uint8Array
  /** The extensions. The next three fields are offsets into them. */
  readonly tail: Uint8Array
  readonly usageAt: number
  readonly keyIdAt: number
  readonly nodeNameAt: number
  /** That of the last certificate. Times are in whole seconds, so the next one often shares it. */
  validity: (Validity & { readonly der: Uint8Array }) | null
}

/** Throws `GRANT_OUTSIDE_ISSUER` if the issuer's name constraints forbid the node's names. */
export type TemplateSource = (subject: LeafSubject, spiffeId?: SpiffeId) => LeafTemplate

/** Keeps the last template of each role. That is enough, because an issuer normally serves one cluster. */
export function templatesOf(parts: IssuerParts): TemplateSource {
  const lastOfRole = new Map<Role, { clusterId: string; zone: Zone | undefined; template: LeafTemplate }>()
  return (subject, spiffeId) => {
    // A SPIFFE ID has no placeholder, so its template serves one certificate.
    if (spiffeId !== undefined) return compileLeaf(parts, subject, spiffeId)
    const { role, clusterId, zone } = subject
    const last = lastOfRole.get(role)
    if (last?.clusterId === clusterId && last.zone === zone) return last.template
    const template = compileLeaf(parts, subject)
    lastOfRole.set(role, { clusterId, zone, template })
    return template
  }
}

const NODE_ID_LENGTH = 25
/** digitalSignature and keyEncipherment. */
const SIGNING_AND_ENCRYPTING = /* @__PURE__ */ Uint8Array.of(5, 0xa0)
const USAGES = /* @__PURE__ */ encodeLeafUsages(SIGNING_AND_ENCRYPTING, [SERVER_AUTH, CLIENT_AUTH])
/** The key usage is the first extension. Its headers and its critical flag take this many bytes. */
const KEY_USAGE_AT = 14
// `drawSerial` gives each serial number the length of this placeholder.
const SERIAL = /* @__PURE__ */ encodeUnsigned(/* @__PURE__ */ new Uint8Array(SERIAL_BYTES).fill(1))

function compileLeaf(parts: IssuerParts, subject: LeafSubject, spiffeId?: SpiffeId): LeafTemplate {
  const { algorithmDer, authorityKeyId, issuer, nameConstraints } = parts
  if (nameConstraints !== null && !isSubjectPermitted(nameConstraints, subject, spiffeId))
    throw new IdentityError(
      'GRANT_OUTSIDE_ISSUER',
      'the name constraints of the issuer forbid the cluster, role, zone or trust domain of the grant; use an issuer that permits it',
    )

  // In Docker, the node's DNS name is its bare id.
  const needsDomain = nameConstraints !== null || subject.zone !== undefined
  const domain = needsDomain ? nodeDomain(subject.clusterId, subject.zone) : ''
  const dnsNames = nodeNames(subject, domain).map((name) => encodeText(DNS_NAME, name))
  // A SPIFFE ID comes first, so that it does not change the node id's offset from the end.
  const uris = spiffeId === undefined ? [] : [encodeElement(URI, new TextEncoder().encode(spiffeId))]
  const altNames = encodeAltNames([...uris, ...dnsNames])
  const bytesAfterNodeId = domain.length + (subject.role === 'manager' ? elementLength(CA_NAME.length) : 0)

  const extensions = [...USAGES, encodeSubjectKeyId(new Uint8Array(KEY_ID_BYTES)), authorityKeyId, altNames]
  const extensionsLength = extensions.reduce((sum, { length }) => sum + length, 0)
  const tail = encodeElement(explicit(3), encodeSequence(...extensions))
  return {
    head: concatBytes([VERSION_3, SERIAL, algorithmDer, issuer]),
    subject: encodeNodeSubject(subject),
    tail,
    usageAt: tail.length - extensionsLength + KEY_USAGE_AT,
    keyIdAt: tail.length - altNames.length - authorityKeyId.length - KEY_ID_BYTES,
    nodeNameAt: tail.length - bytesAfterNodeId - NODE_ID_LENGTH,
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

/** What differs between the certificates of one template. */
interface LeafParts extends Validity {
  readonly serial: Uint8Array
  readonly nodeId: string
  readonly publicKey: Uint8Array
  readonly keyType: NodeKeyType
  /** It begins with the key identifier. */
  readonly keyHash: Uint8Array
}

/** Fills in a template, and returns the TBSCertificate (RFC 5280 section 4.1.1.1) of one node as a new array. */
export function encodeLeaf(template: LeafTemplate, parts: LeafParts): Uint8Array<ArrayBuffer> {
  const { head, subject, tail } = template
  const validity = encodeValidity(template, parts)
  const length = head.length + validity.length + subject.length + parts.publicKey.length + tail.length
  const out = allocate(elementLength(length))
  const headAt = writeHeader(out, 0, SEQUENCE, length)
  let at = writeBytes(out, headAt, head)
  const serialEnd = headAt + VERSION_3.length + SERIAL.length
  writeBytes(out, serialEnd - SERIAL_BYTES, parts.serial)
  at = writeBytes(out, at, validity)
  at = writeBytes(out, at, subject)
  writeText(out, at - NODE_ID_LENGTH, parts.nodeId)
  at = writeBytes(out, at, parts.publicKey)
  writeBytes(out, at, tail)
  // An Ed25519 key cannot encrypt (RFC 9295 section 3).
  if (parts.keyType === 'ed25519') writeBytes(out, at + template.usageAt, SIGNING_ALONE)
  for (let index = 0; index < KEY_ID_BYTES; index += 1) out[at + template.keyIdAt + index] = parts.keyHash[index] ?? 0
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
