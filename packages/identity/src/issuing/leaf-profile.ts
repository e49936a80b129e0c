import { concatBytes } from '@leastwise/base'
import { DNS_NAME, URI } from '../certificate/alt-names.ts'
import {
  BASIC_CONSTRAINTS,
  CLIENT_AUTH,
  EXT_KEY_USAGE,
  KEY_USAGE,
  SERVER_AUTH,
  SUBJECT_ALT_NAME,
  SUBJECT_KEY_ID,
} from '../certificate/extensions.ts'
import type { NodeSubject, Role } from '../certificate/node-identity.ts'
import { CA_NAME, nodeNames } from '../certificate/node-names.ts'
import { BIT_STRING } from '../der/tags.ts'
import { encodeElement, encodeOctets, encodeOid, encodeSequence, encodeText, TRUE } from '../der/writer.ts'
import type { SpiffeId } from '../spiffe/spiffe-id.ts'

/** Encodes a non-critical certificate extension. `type` is its object identifier in dotted form. */
export const encodeExtension = (type: string, value: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeSequence(encodeOid(type), encodeOctets(value))

/** Encodes a critical certificate extension. `type` is its object identifier in dotted form. */
export const encodeCritical = (type: string, value: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeSequence(encodeOid(type), TRUE, encodeOctets(value))

// The key usages are digitalSignature and keyEncipherment, as in Docker's node certificates. These are bits 0 and 2,
// with five unused bits.
const encodeKeyUsage = (): Uint8Array => encodeCritical(KEY_USAGE, encodeElement(BIT_STRING, Uint8Array.of(5, 0xa0)))

/**
 * The offset of the two bytes of the key usage in {@link CONSTANT_EXTENSIONS}: the count of unused bits, and the usage
 * bits.
 */
export const KEY_USAGE_AT: number = /* @__PURE__ */ findKeyUsage()

function findKeyUsage(): number {
  return encodeKeyUsage().length - 2
}

/**
 * The two bytes of the key usage for an Ed25519 key, which cannot encrypt: only digitalSignature (RFC 9295 section 3).
 */
export const SIGNING_ALONE: Uint8Array = /* @__PURE__ */ Uint8Array.of(7, 0x80)

/**
 * The encoded extensions with which every node certificate begins: the key usage, TLS server and client authentication,
 * and basic constraints that say "not a CA".
 */
export const CONSTANT_EXTENSIONS: Uint8Array<ArrayBuffer> = /* @__PURE__ */ encodeConstantExtensions()

function encodeConstantExtensions(): Uint8Array<ArrayBuffer> {
  return concatBytes([
    encodeKeyUsage(),
    encodeExtension(EXT_KEY_USAGE, encodeSequence(encodeOid(SERVER_AUTH), encodeOid(CLIENT_AUTH))),
    encodeCritical(BASIC_CONSTRAINTS, encodeSequence()),
  ])
}

const ALT_NAME_TYPE = /* @__PURE__ */ encodeOid(SUBJECT_ALT_NAME)
const KEY_ID_TYPE = /* @__PURE__ */ encodeOid(SUBJECT_KEY_ID)

/** Encodes the subject key identifier extension. */
export const encodeSubjectKeyId = (keyId: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeSequence(KEY_ID_TYPE, encodeOctets(encodeOctets(keyId)))

/** Returns the number of bytes that follow the node id in the result of {@link encodeAltNames}. */
export const lastAltNameLength = (role: Role, domain: string): number =>
  domain.length + (role === 'manager' ? 2 + CA_NAME.length : 0)

/**
 * Encodes the subject alternative names of a node. As in Docker, the DNS names are the role, the node id, and for a
 * manager the name of the CA. A SPIFFE ID comes first, so that it does not change the node id's offset from the end.
 *
 * @param domain - The suffix of the node id's DNS name. It is empty as in Docker, or names the zone and the cluster if
 *   the node has a zone or the issuer has name constraints.
 */
export function encodeAltNames(subject: NodeSubject, domain: string, spiffeId?: SpiffeId): Uint8Array<ArrayBuffer> {
  const uris = spiffeId === undefined ? [] : [encodeElement(URI, new TextEncoder().encode(spiffeId))]
  const names = nodeNames(subject, domain).map((name) => encodeText(DNS_NAME, name))
  return encodeSequence(ALT_NAME_TYPE, encodeOctets(encodeSequence(...uris, ...names)))
}
