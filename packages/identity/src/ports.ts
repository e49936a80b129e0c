import type { KeyType, SignatureAlgorithm } from './key-types.ts'

export type { Clock, Decider, Digest, KeyWrapper, RandomSource } from '@leastwise/base'

/** Signs with a private key without revealing it. The key can be in memory, in an HSM, or in a remote service. */
export interface Signer {
  readonly keyType: KeyType
  /** The public key as DER SubjectPublicKeyInfo (RFC 5280 section 4.1.2.7). */
  readonly publicKey: Uint8Array
  /**
   * Signs `data`. The key type determines the algorithm: ECDSA with SHA-256, SHA-384 or SHA-512 for P-256, P-384 or
   * P-521, PKCS #1 v1.5 with SHA-256 for RSA, and pure Ed25519. An ECDSA signature must be in DER (RFC 3279 section
   * 2.2.3).
   */
  readonly sign: (data: Uint8Array) => Uint8Array<ArrayBuffer> | Promise<Uint8Array<ArrayBuffer>>
}

/** A public key with its type, for a {@link SignatureVerifier}. */
export interface VerificationKey {
  readonly keyType: KeyType
  /** The public key as DER SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array
}

/**
 * Verifies signatures. The result is `true` only for a valid signature. For an invalid key or encoding it is `false`,
 * and no error is thrown.
 */
export interface SignatureVerifier {
  readonly verify: (
    key: VerificationKey,
    algorithm: SignatureAlgorithm,
    data: Uint8Array,
    signature: Uint8Array,
  ) => boolean | Promise<boolean>
  /**
   * An optional variant of `verify` for a key that is used only once, such as the key in a CSR. It must give the same
   * results, but can import the key more cheaply. Without it, `verify` is used.
   */
  readonly verifyOnce?: (
    key: VerificationKey,
    algorithm: SignatureAlgorithm,
    data: Uint8Array,
    signature: Uint8Array,
  ) => boolean | Promise<boolean>
}

/** A {@link SignatureVerifier} whose `verify` is synchronous. */
export interface SyncSignatureVerifier extends SignatureVerifier {
  readonly verify: (
    key: VerificationKey,
    algorithm: SignatureAlgorithm,
    data: Uint8Array,
    signature: Uint8Array,
  ) => boolean
}
