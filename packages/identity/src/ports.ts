import type { KeyType, SignatureAlgorithm } from './algorithms.ts'

export type { Clock, Decider, Digest, KeyWrapper, RandomSource } from '@leastwise/base'

/** A private key that is used but never read: in memory, in an HSM, behind a service. */
export interface Signer {
  readonly keyType: KeyType
  /** The public half as a DER SubjectPublicKeyInfo (RFC 5280 section 4.1.2.7). */
  readonly publicKey: Uint8Array
  /**
   * Signs `data` with the algorithm that goes with the key type: SHA-256, SHA-384 or SHA-512 for P-256, P-384 or P-521,
   * SHA-256 for RSA (PKCS #1 v1.5), Ed25519 as it is. ECDSA results are DER (RFC 3279 section 2.2.3).
   */
  readonly sign: (data: Uint8Array) => Uint8Array<ArrayBuffer> | Promise<Uint8Array<ArrayBuffer>>
}

/** A public key as the verifier takes it. */
export interface VerificationKey {
  readonly keyType: KeyType
  /** DER SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array
}

/** Checks signatures. Anything but `true` (a bad point, a bad encoding) means: not signed by that key; it never throws for bad input. */
export interface SignatureVerifier {
  readonly verify: (
    key: VerificationKey,
    algorithm: SignatureAlgorithm,
    data: Uint8Array,
    signature: Uint8Array,
  ) => boolean | Promise<boolean>
  /**
   * The same answers for a key that is seen for the first time and not expected again, such as that of a request, where importing it is half of
   * the work. Without it, `verify` is asked.
   */
  readonly verifyOnce?: (
    key: VerificationKey,
    algorithm: SignatureAlgorithm,
    data: Uint8Array,
    signature: Uint8Array,
  ) => boolean | Promise<boolean>
}

/** A {@link SignatureVerifier} that answers at once. */
export interface SyncSignatureVerifier extends SignatureVerifier {
  readonly verify: (
    key: VerificationKey,
    algorithm: SignatureAlgorithm,
    data: Uint8Array,
    signature: Uint8Array,
  ) => boolean
}
