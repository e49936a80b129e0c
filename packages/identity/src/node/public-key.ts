// Converts public keys to and from the forms that `node:crypto` takes. Each function chooses the fastest form, because
// a conversion can cost more than the signature itself.

import { createPublicKey, type JsonWebKeyInput, KeyObject, webcrypto } from 'node:crypto'
import { CURVES, ED25519_KEY_BYTES, type NodeKeyType } from '../key-types.ts'
import type { VerificationKey } from '../ports.ts'

const base64url = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64url')

/** Keys other than RSA become a JWK, which Node imports in half the time of DER. */
export function publicKeyInput({ keyType, publicKey }: VerificationKey): KeyObject | JsonWebKeyInput {
  if (keyType === 'rsa') return createPublicKey({ key: Buffer.from(publicKey), format: 'der', type: 'spki' })
  if (keyType === 'ed25519') {
    const x = base64url(publicKey.subarray(-ED25519_KEY_BYTES))
    return { key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' }
  }
  const { namedCurve, size } = CURVES[keyType]
  // The DER of an ECDSA key ends with its two coordinates.
  const x = base64url(publicKey.subarray(-2 * size, -size))
  const y = base64url(publicKey.subarray(-size))
  return { key: { kty: 'EC', crv: namedCurve, x, y }, format: 'jwk' }
}

/** Imports a public key as a `KeyObject`, for repeated use. */
export function importPublicKey(key: VerificationKey): KeyObject {
  const input = publicKeyInput(key)
  return 'format' in input ? createPublicKey(input) : input
}

const VERIFYING: webcrypto.KeyUsage[] = ['verify']

/**
 * Imports an ECDSA public key for one use, as a raw point. This import checks that the point is on its curve, which is
 * sufficient for curves of prime order (NIST SP 800-56A section 5.6.2.3.4). A JWK import would also multiply the point
 * by the order, and a DER import is slower still.
 *
 * @returns A promise that needs no background work, because Web Crypto imports the key synchronously.
 */
export async function importPoint(keyType: keyof typeof CURVES, publicKey: Uint8Array): Promise<KeyObject> {
  const { namedCurve, size } = CURVES[keyType]
  // The point is one byte for its form (0x04, uncompressed) and the two coordinates, at the end of the DER. It is
  // copied, because Web Crypto does not accept shared memory.
  const point = publicKey.slice(-2 * size - 1)
  const algorithm = { name: 'ECDSA', namedCurve }
  return KeyObject.from(await webcrypto.subtle.importKey('raw', point, algorithm, true, VERIFYING))
}

// The bytes that precede the key in a SubjectPublicKeyInfo (RFC 5480 section 2 with an uncompressed point, RFC 8410
// section 4).
const PREFIXES: Readonly<Record<NodeKeyType, Uint8Array>> = {
  p256: Uint8Array.from(Buffer.from('3059301306072a8648ce3d020106082a8648ce3d03010703420004', 'hex')),
  p384: Uint8Array.from(Buffer.from('3076301006072a8648ce3d020106052b8104002203620004', 'hex')),
  ed25519: Uint8Array.from(Buffer.from('302a300506032b6570032100', 'hex')),
}

/** Encodes a public JWK as DER SubjectPublicKeyInfo. Node's own encoder takes longer than a signature. */
export function encodePublicJwk(
  { x = '', y = '' }: webcrypto.JsonWebKey,
  keyType: NodeKeyType,
): Uint8Array<ArrayBuffer> {
  return new Uint8Array(Buffer.concat([PREFIXES[keyType], Buffer.from(x, 'base64url'), Buffer.from(y, 'base64url')]))
}
