/** What a manager tells a node about identities. A string is empty if the cluster lacks that setting. */
export interface IdentityUpdate {
  readonly trustDomain: string
  readonly issuer: string
  /** Each entry has a CA in PEM, and the fields of an RSA JWK. The first entry signs. */
  readonly keys: readonly {
    readonly id: string
    readonly caCertificate: string
    readonly n: string
    readonly e: string
  }[]
  /** The services that are granted to the node's zone. `lifetimeMs` is 0 for the default lifetimes. */
  readonly services: readonly {
    readonly service: string
    readonly audiences: readonly string[]
    readonly lifetimeMs: number
  }[]
}

/**
 * The calls by which a node gets the identities of services. A node passes a signal as `Context`, and a manager gets the
 * node's session. Neither side gets validated values.
 */
export interface ServiceIdentityCalls<Context = AbortSignal> {
  /** Yields at once, and after each change. A node gets null from a manager that lacks these calls. */
  readonly watch: (context: Context) => AsyncIterable<IdentityUpdate | null>
  /** Issues a JWT. For an empty audience, it issues a certificate in PEM for the request in DER. */
  readonly issue: (
    request: { readonly service: string; readonly audience: string; readonly csr: Uint8Array },
    context: Context,
  ) => Promise<
    { readonly credential: string; readonly keyId: string; readonly lifetimeMs: number } | { readonly refusal: string }
  >
}
