/** The public keys that verify the certificates and JWTs of all services and tasks of a cluster. */
export interface IdentityBundle {
  readonly trustDomain: string
  /** The `iss` of the JWTs; null if the cluster issues none. */
  readonly issuer: string | null
  /** The CAs in PEM, as `ca tasks` prints them. */
  readonly ca: string
  /** The keys for JWTs, as a JWK Set. */
  readonly jwks: {
    readonly keys: {
      readonly kty: 'RSA'
      readonly alg: 'RS256'
      readonly kid: string
      readonly n: string
      readonly e: string
    }[]
  }
}

/**
 * The certificate and the JWTs of a service. The node renews the certificate after half of its lifetime, and when the
 * keys rotate. The private key is never stored, and never leaves the machine.
 */
export interface ServiceIdentity {
  /** `spiffe://DOMAIN/zone/ZONE/service/SERVICE`. The subject of the certificate is `CN=SERVICE.ZONE`. */
  readonly spiffeId: string
  /** The newest keys that the node has received. */
  readonly bundle: IdentityBundle
  /**
   * Returns a JWT with at least half of its lifetime left. JWTs are cached, so call this method for each use. While no
   * manager answers, it returns the last JWT until that expires. With a list, the JWT has all of these audiences.
   * Each of them can then use it at the others.
   *
   * @throws `IDENTITY_NOT_GRANTED`, `MANAGER_UNREACHABLE`, `NODE_CLOSED`, `NODE_EVICTED`
   */
  readonly jwt: (audience: string | readonly string[]) => Promise<string>
  /**
   * Returns the given TLS options, together with `cert` and `key` in PEM. These two are getters, so a client that reads
   * them for each connection follows the renewals. They are empty while the grant is revoked, and after the node has
   * ended. `key` is a `Buffer` that hides itself from logs and JSON, so call `key.toString()` for its text.
   *
   * With `ca`, the result also has a `secureContext`, by which even a copy of it follows the renewals. TLS then ignores a
   * setting such as `crl` that is added to a copy, so put each one into `options`.
   *
   * Node does not check the server of a kept connection. So give an HTTPS request `agent: false`.
   *
   * @throws the errors of `jwt`, if the service has no valid certificate.
   */
  readonly tls: <Options extends object = object>(
    options?: Options,
  ) => Options & { readonly cert: string; readonly key: Buffer | '' }
  /**
   * Yields the certificate, its key and the bundle: at once, and after each change. Use it for servers, and for clients
   * that copy their options. It ends when the signal aborts or the node ends.
   *
   * @throws ClusterError `IDENTITY_NOT_GRANTED` when the grant is revoked.
   */
  readonly watch: (options?: {
    readonly signal?: AbortSignal
  }) => AsyncGenerator<{ readonly cert: string; readonly key: string; readonly bundle: IdentityBundle }, void, void>
}
