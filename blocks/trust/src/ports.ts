/** An encoded public key from signed metadata, with its signature scheme. */
export interface WrittenKey {
  /** The signature scheme. RSA is PSS with SHA-256 and a salt of any length. */
  readonly scheme: 'ed25519' | 'ecdsa-p256' | 'ecdsa-p384' | 'rsa-pss'
  /**
   * The encoding of `bytes`:
   *
   * - `raw`: the 32 bytes of an Ed25519 key.
   * - `spki`: a SubjectPublicKeyInfo in DER.
   * - `certificate`: certificates in PEM, of which only the first is used.
   */
  readonly form: 'raw' | 'spki' | 'certificate'
  readonly bytes: Uint8Array
  /** The encoding of ECDSA signatures: `der`, or `plain` for r followed by s (IEEE P1363). */
  readonly ecdsa: 'der' | 'plain'
}

/** A public key that can check signatures. */
export interface PublicKey {
  /** An id that is unique to the key, and does not depend on how the key was encoded. */
  readonly fingerprint: string
  /** The common name (CN) of the certificate, if the key was given as a certificate. */
  readonly commonName?: string
  /** Whether `signature` is a valid signature of `data`. It returns `false` for malformed input, and never throws. */
  readonly verify: (data: Uint8Array, signature: Uint8Array) => boolean
}

/** Parses the public keys in signed metadata, so that they can verify signatures. */
export interface KeyReader {
  /** Parses a key. Returns `null` if it is not a valid key for its scheme, or is too weak. */
  readonly openKey: (key: WrittenKey) => PublicKey | null
}

/**
 * The place from which a node gets signed metadata, such as a directory or a web server. It need not be trusted,
 * because all metadata is verified.
 */
export interface MetadataSource {
  /** The server's host and port, for error messages. */
  readonly host?: string
  /**
   * Returns the file with this name, or `null` if it does not exist. A file longer than `maxBytes` is cut to
   * `maxBytes + 1` bytes, so that the caller can tell that it is too long. Rejects if the source cannot be reached.
   */
  readonly fetch: (name: string, maxBytes: number) => Promise<Uint8Array | null>
}

/**
 * The durable storage for a node's trusted root and the newest metadata that it has verified. An attacker who can
 * restore an older copy of it can make the node accept older metadata.
 */
export interface TrustMemory {
  /** Returns the bytes that were saved last, or `null` if nothing was ever saved. */
  readonly load: () => Promise<Uint8Array | null>
  /** Replaces the stored bytes atomically, and resolves when that is durable. */
  readonly save: (bytes: Uint8Array) => Promise<void>
}
