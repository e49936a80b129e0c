// Reads the public keys that a policy lists as signers of container images, and refuses weak ones.

import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { TrustError } from '../../errors.ts'

/** A public key that the policy lists as a signer of images. */
export interface ImageKey {
  /** The key or certificate, in the same PEM text as in the policy. */
  readonly pem: string
  readonly key: KeyObject
}

const MIN_RSA_BITS = 2048

/** `docker trust` and Notary write headers such as `role: NAME` into a PEM file, which OpenSSL does not read. */
const withoutPemHeaders = (pem: string): string =>
  pem
    .split(/[\r\n]/)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.includes(':'))
    .join('\n')

/**
 * Parses a public key or certificate of the policy. Returns `null` for a certificate that is not valid at `now`.
 *
 * @throws {@link TrustError} `KEY_INVALID`
 */
export function openImageKey(pem: string, now: number): ImageKey | null {
  let key: KeyObject
  try {
    const text = withoutPemHeaders(pem)
    const isCertificate = pem.includes('-----BEGIN CERTIFICATE-----')
    const certificate = isCertificate ? new X509Certificate(text) : null
    if (certificate !== null && !(Date.parse(certificate.validFrom) <= now && now < Date.parse(certificate.validTo)))
      return null
    key = certificate?.publicKey ?? createPublicKey(text)
  } catch (error) {
    throw new TrustError('KEY_INVALID', 'the policy names a signer of images whose PEM cannot be read', {
      cause: error,
    })
  }
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key
  if (type !== 'ec' && type !== 'ed25519' && !(type === 'rsa' && (details?.modulusLength ?? 0) >= MIN_RSA_BITS))
    throw new TrustError(
      'KEY_INVALID',
      'the policy names a signer of images with a weak key, or one of an unknown kind',
    )
  return { pem, key }
}
