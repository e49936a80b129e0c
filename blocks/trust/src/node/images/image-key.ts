// Reads the public keys that a policy lists as signers of container images, and refuses weak ones.

import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { firstPemBlock } from '@leastwise/identity/certificate/pem-file.ts'
import { TrustError } from '../../errors.ts'

/** A public key that the policy lists as a signer of images. */
export interface ImageKey {
  /** The key or certificate, in the same PEM text as in the policy. */
  readonly pem: string
  readonly key: KeyObject
}

const MIN_RSA_BITS = 2048

/**
 * Parses a public key or certificate of the policy. Returns `null` for a certificate that is not valid at `now`.
 *
 * @throws {@link TrustError} `KEY_INVALID`
 */
export function openImageKey(pem: string, now: number): ImageKey | null {
  let key: KeyObject
  try {
    const certificatePem = firstPemBlock(/^CERTIFICATE$/, pem)
    const certificate = certificatePem === null ? null : new X509Certificate(certificatePem)
    if (certificate !== null && !(Date.parse(certificate.validFrom) <= now && now < Date.parse(certificate.validTo)))
      return null
    key = certificate?.publicKey ?? createPublicKey(firstPemBlock(/^(?:RSA )?PUBLIC KEY$/, pem) ?? '')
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
