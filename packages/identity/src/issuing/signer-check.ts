// Checks that a signer has the private key that it is meant to have.

import { equalBytes, isVerified } from '@leastwise/base'
import { signatureAlgorithmOf } from '../certificate/algorithms.ts'
import { IdentityError } from '../errors.ts'
import type { KeyType } from '../key-types.ts'
import type { SignatureVerifier, Signer, VerificationKey } from '../ports.ts'

// No certificate, request or handshake begins with these bytes.
const PROBE = /* @__PURE__ */ new TextEncoder().encode('leastwise: does this key belong to this certificate')

const isSameKey = (one: VerificationKey, other: VerificationKey): boolean =>
  one.keyType === other.keyType && equalBytes(one.publicKey, other.publicKey)

/** Lets the signer sign a fixed text, and verifies that with the certificate's key. */
export async function isKeyOf(
  signer: Signer,
  certificate: VerificationKey,
  verifier: SignatureVerifier,
): Promise<boolean> {
  const algorithm = signatureAlgorithmOf(certificate.keyType)
  return (
    isSameKey(signer, certificate) &&
    isVerified(await verifier.verify(certificate, algorithm, PROBE, await signer.sign(PROBE)))
  )
}

/** A verifier cannot tell a wrong key from another encoding or hash, which are the defaults of some KMSs. */
export const invalidSignature = (keyType: KeyType): IdentityError =>
  new IdentityError(
    'AUTHORITY_KEY_MISMATCH',
    `a signature does not verify with the signer's public key; pin the version of the key that belongs to it, and return ${signatureAlgorithmOf(keyType)} (ECDSA in DER, RSA in PKCS #1 v1.5)`,
  )

/** Returns the error for a signer that `isKeyOf` has refused. */
export const keyMismatch = (signer: Signer, certificate: VerificationKey): IdentityError =>
  isSameKey(signer, certificate)
    ? invalidSignature(certificate.keyType)
    : new IdentityError(
        'AUTHORITY_KEY_MISMATCH',
        'the private key does not belong to the CA certificate; use the matching key and certificate',
      )

/** Verifies each signature before it is used, because a KMS may begin to sign with a newer version of the key. */
export function verifyingSigner(signer: Signer, verifier: SignatureVerifier): Signer {
  const key: VerificationKey = { keyType: signer.keyType, publicKey: signer.publicKey }
  return {
    ...key,
    sign: async (data) => {
      const signature = await signer.sign(data)
      if (!isVerified(await verifier.verify(key, signatureAlgorithmOf(key.keyType), data, signature)))
        throw invalidSignature(key.keyType)
      return signature
    },
  }
}
