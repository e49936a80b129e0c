/** How a public key is written in metadata. */
export interface WrittenKey {
  /** The signature scheme. RSA is PSS with SHA-256 and a salt of any length. */
  readonly scheme: 'ed25519' | 'ecdsa-p256' | 'ecdsa-p384' | 'rsa-pss'
  /** `raw`: 32 bytes of Ed25519; `spki`: DER of a SubjectPublicKeyInfo; `certificate`: PEM, of which the first one counts. */
  readonly form: 'raw' | 'spki' | 'certificate'
  readonly bytes: Uint8Array
  /** How ECDSA signatures are written: DER, or r and s side by side. */
  readonly ecdsa: 'der' | 'plain'
}

/** A public key that can check signatures. */
export interface PublicKey {
  /** The same for the same key, however it was written, and different for different keys. */
  readonly fingerprint: string
  /** The common name of the certificate, if the key was written as one. */
  readonly commonName?: string
  /** Anything but a good signature is `false`; bad input never throws. */
  readonly verify: (data: Uint8Array, signature: Uint8Array) => boolean
}

/** Opens public keys. */
export interface KeyReader {
  /** `null` when it is no key of the scheme, or too weak to count. */
  readonly openKey: (key: WrittenKey) => PublicKey | null
}

/** Where metadata comes from. It is trusted with nothing. */
export interface MetadataSource {
  /** The server's host and port, for error messages. */
  readonly host?: string
  /**
   * The file of that name, or `null` when there is none. A file of more than `maxBytes` is cut off right behind them, so that the caller sees that
   * it is too long. Rejects when the source cannot be asked.
   */
  readonly fetch: (name: string, maxBytes: number) => Promise<Uint8Array | null>
}

/** What a node has seen, stored by the host. An attacker who can restore an older copy can make the node forget. */
export interface TrustMemory {
  /** The bytes that were saved last, or `null` when there never were any. */
  readonly load: () => Promise<Uint8Array | null>
  /** Replaces the bytes in one step; durable before the promise resolves. */
  readonly save: (bytes: Uint8Array) => Promise<void>
}
