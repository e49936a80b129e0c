/** The zone and name of a sealed secret, or of a reader key. */
export interface SealedName {
  readonly zone: string
  readonly name: string
}

/**
 * The calls of a publisher for sealed secrets. Each change is signed by the top role, and published. If that role needs
 * further signatures, `status` shows the draft, and nodes accept the change only after it is published.
 *
 * After an interruption, repeat the call. The guide "Sealed secrets" shows the whole procedure.
 */
export interface Sealer {
  /**
   * Creates the key with which the secrets of a zone are sealed. Repeating the call with the same `rescue` changes
   * nothing.
   *
   * `rescue` is a public key from `age-keygen`, `age1…`. Its private key can decrypt all values of the zone. With
   * `replace`, a different rescue key replaces the current one, with the same effects as `removeReader`. With
   * `newKey`, the zone gets a new key in any case, and `rescue` may be left out.
   *
   * @throws {@link TrustError} `KEY_INVALID`; `STATE_EXISTS` if the zone has another rescue key.
   */
  readonly createZone: (options: {
    readonly zone: string
    readonly rescue?: string
    readonly replace?: boolean
    readonly newKey?: boolean
  }) => Promise<void>
  /**
   * Creates a reader key, with which one node or a pool of nodes decrypts the zone's secrets. Returns the key, and does
   * not store it.
   *
   * @throws {@link TrustError} `ZONE_UNKNOWN`, `SEALED_FILE_MISSING`; `NAME_INVALID` if a reader has this name.
   */
  readonly addReader: (reader: SealedName) => Promise<string>
  /**
   * Removes a reader key. The zone gets a new key, and all its values are sealed again. Send the files of
   * `sealedFiles` to the server afterwards. The removed key still opens the earlier files, so change the values that
   * `status` lists as `exposed`.
   *
   * The reader is also removed if files or the zone key are missing. `status` lists those values as `lost`. Seal them
   * again, or restore the files and repeat this call.
   *
   * @throws {@link TrustError} `ZONE_UNKNOWN`; `NAME_INVALID` if no reader has this name.
   */
  readonly removeReader: (reader: SealedName) => Promise<void>
  /**
   * Encrypts a value for a zone, and signs it as the secret's only valid value. Returns the age file for
   * `secrets.create` or `secrets.update`. An unchanged value gives the same file again.
   *
   * With `next`, the value is valid beside the current one until `endRotation`.
   *
   * @throws {@link TrustError} `ZONE_UNKNOWN`, `NAME_INVALID`, `SEALED_VALUE_SIZE`
   */
  readonly seal: (
    secret: SealedName & { readonly value: string | Uint8Array; readonly next?: boolean },
  ) => Promise<Uint8Array>
  /**
   * Ends the rotation of a secret. Only the value that `keep` selects stays valid. Without a rotation, it does nothing.
   */
  readonly endRotation: (secret: SealedName & { readonly keep: 'former' | 'new' }) => Promise<void>
  /**
   * Makes the value that the last `seal` has replaced valid again, and returns its encrypted file. The two values
   * change places, so a second call undoes the first.
   *
   * @throws {@link TrustError} `SEALED_FILE_MISSING` if there is none.
   */
  readonly rollBack: (secret: SealedName) => Promise<Uint8Array>
  /**
   * Returns the encrypted files of a zone's current values, by the names of the secrets in lower case. Lost values are
   * left out.
   *
   * @throws {@link TrustError} `ZONE_UNKNOWN`, `SEALED_FILE_MISSING`
   */
  readonly sealedFiles: (options: { readonly zone: string }) => Promise<ReadonlyMap<string, Uint8Array>>
}
