// Parses the public keys in signed metadata, and verifies signatures, with `node:crypto`.

import { constants, createHash, createPublicKey, type KeyObject, verify, X509Certificate } from 'node:crypto'
import type { KeyReader, WrittenKey } from '../../ports.ts'

/** The DER prefix that turns a raw Ed25519 key into a SubjectPublicKeyInfo. */
const ED25519_HEAD = Buffer.from('302a300506032b6570032100', 'hex')
const ED25519_BYTES = 32
const MIN_RSA_BITS = 2048
const CURVES = { 'ecdsa-p256': 'prime256v1', 'ecdsa-p384': 'secp384r1' } as const

function keyObjectOf({ form, bytes }: WrittenKey): KeyObject {
  if (form === 'certificate') return new X509Certificate(Buffer.from(bytes)).publicKey
  if (form === 'raw' && bytes.length !== ED25519_BYTES) throw new RangeError('raw key of another length')
  const der = form === 'raw' ? Buffer.concat([ED25519_HEAD, bytes]) : Buffer.from(bytes)
  return createPublicKey({ key: der, format: 'der', type: 'spki' })
}

function isOfScheme(key: KeyObject, scheme: WrittenKey['scheme']): boolean {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key
  if (scheme === 'ed25519') return type === 'ed25519'
  if (scheme === 'rsa-pss') return type === 'rsa' && (details?.modulusLength ?? 0) >= MIN_RSA_BITS
  return type === 'ec' && details?.namedCurve === CURVES[scheme]
}

/**
 * Hashes the numbers of a key, and not its encoding. One key has several encodings: a point may be compressed, and a
 * number may have zeros before it.
 */
function fingerprintOf(key: KeyObject): string {
  const { kty, crv, x, y, n } = key.export({ format: 'jwk' })
  return createHash('sha256')
    .update(JSON.stringify([kty, crv, x, y, n]))
    .digest('hex')
}

function commonNameOf({ form, bytes }: WrittenKey): { readonly commonName?: string } {
  // The platform gives no subject for a certificate with an empty one.
  const subject: unknown = form === 'certificate' ? new X509Certificate(Buffer.from(bytes)).subject : ''
  const commonName = /^CN=(.+)$/m.exec(String(subject))?.[1]
  return commonName === undefined ? {} : { commonName }
}

/** The {@link KeyReader} that parses public keys and verifies signatures with `node:crypto`. */
export const systemKeys: KeyReader = {
  openKey: (written) => {
    let key: KeyObject
    let fingerprint: string
    try {
      key = keyObjectOf(written)
      if (!isOfScheme(key, written.scheme)) return null
      fingerprint = fingerprintOf(key)
    } catch {
      return null
    }
    const hash = { ed25519: null, 'ecdsa-p256': 'sha256', 'ecdsa-p384': 'sha384', 'rsa-pss': 'sha256' }[written.scheme]
    const options =
      written.scheme === 'rsa-pss'
        ? { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_AUTO }
        : { key, dsaEncoding: written.ecdsa === 'der' ? ('der' as const) : ('ieee-p1363' as const) }
    // OpenSSL would also accept an RSA signature without its leading zero bytes, which RFC 8017 forbids.
    const minBytes = Math.ceil((key.asymmetricKeyDetails?.modulusLength ?? 0) / 8)
    return {
      fingerprint,
      ...commonNameOf(written),
      verify: (data, signature) => {
        try {
          return signature.length >= minBytes && verify(hash, data, options, signature)
        } catch {
          return false
        }
      },
    }
  },
}
