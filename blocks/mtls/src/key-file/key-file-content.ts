// What a node's key file holds, and its limits.

/** The content of a node's key file. The join token is deliberately not stored. */
export interface KeyFileContent {
  /** The private key in PKCS #8 DER. */
  readonly privateKey: Uint8Array
  /** The certificate chain in PEM, leaf first. `null` while the node waits for its first certificate. */
  readonly certificateChain: string | null
  /** The roots that the node trusts, in PEM, exactly as received. */
  readonly trustBundle: string
  /**
   * Additional named data that is saved atomically with the key. The file authenticates it but does not encrypt it, so
   * the caller must encrypt any secrets in it.
   */
  readonly companion: Readonly<Record<string, Uint8Array>>
}

/** The information that can be read from a key file without decrypting it. */
export interface KeyFileFacts {
  /** Whether a key is needed to open the file. */
  readonly locked: boolean
  /** The {@link KeyWrapper.id} of the wrapper with which the file was saved. */
  readonly wrapperId: string
}

/**
 * The maximum size of a key file. It is enough for a chain, a trust bundle and a few small companion entries, and
 * prevents reading a huge file into memory.
 */
export const MAX_KEY_FILE_BYTES = 1_048_576

/**
 * The maximum number of entries in the field `companion` of a key file. The field is meant for a few key rings, and not
 * as general storage.
 */
export const MAX_COMPANIONS = 16

/** The {@link KeyWrapper.id} of a key file that can be opened without a key. */
export const CLEAR_WRAPPER_ID = 'clear'
