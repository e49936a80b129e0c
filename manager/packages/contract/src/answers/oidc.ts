/** The documents of OIDC discovery as JSON strings, by their paths below the issuer's URL. */
export type OidcDocuments = Readonly<Record<'.well-known/jwks.json' | '.well-known/openid-configuration', string>>

/**
 * The ids of the keys that sign the identities of tasks. Each id identifies both a key for JWTs and a CA for
 * certificates.
 */
export interface TaskKeysAnswer {
  /** The id of the keys that were used for signing before the last rotation; null if there are none. */
  readonly former: string | null
  readonly current: string
  /** The id of the keys that will be used for signing after the next rotation. These keys are already published. */
  readonly next: string
}

/** The CAs of the certificates of tasks. */
export interface TaskCaAnswer extends TaskKeysAnswer {
  /** The certificates of the current, the next and the former CA. */
  readonly pem: string
}
