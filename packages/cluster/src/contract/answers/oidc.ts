/** The documents of OIDC discovery as JSON strings, by their paths below the issuer's URL. */
export type OidcDocuments = Readonly<Record<'.well-known/jwks.json' | '.well-known/openid-configuration', string>>

/** The ids of the keys that sign for tasks. Each id stands for a key for JWTs, and a CA for certificates. */
export interface TaskKeysAnswer {
  /** These keys have signed before the last rotation. Null if there are none. */
  readonly former: string | null
  readonly current: string
  /** These keys are published already, and sign after the next rotation. */
  readonly next: string
}

/** The CAs of the certificates of tasks. */
export interface TaskCaAnswer extends TaskKeysAnswer {
  /** The certificates of the current, the next and the former CA. */
  readonly pem: string
}
