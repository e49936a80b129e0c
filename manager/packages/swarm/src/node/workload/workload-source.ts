/** The public keys that verify the workloads of a trust domain. */
export interface WorkloadBundle {
  readonly trustDomain: string
  /** The CA certificates, in PEM. */
  readonly ca: string
  /** The RSA keys for JWTs. */
  readonly jwks: { readonly keys: readonly Readonly<Record<'e' | 'kid' | 'kty' | 'n', string>>[] }
}

/**
 * The identity that the SPIFFE Workload API serves. If a method fails with the code `IDENTITY_NOT_GRANTED`, the caller
 * gets the status `PERMISSION_DENIED`. Any other failure gives `UNAVAILABLE`.
 */
export interface WorkloadSource {
  /** Returns the current certificate and its PKCS #8 key, in one PEM text. */
  readonly certificate: () => string
  readonly jwt: (audience: string) => Promise<string> | string
  /** Returns one JWT for several audiences. Without this method, such a request is refused. */
  readonly jwtForAll?: (audiences: readonly string[]) => Promise<string> | string
  readonly bundle: () => Promise<WorkloadBundle> | WorkloadBundle
  /** Calls `listener` whenever the certificate or the bundle may have changed, until the result is disposed. */
  readonly onChange: (listener: () => void) => Disposable
  /** Returns the time in epoch milliseconds. */
  readonly now: () => number
}
