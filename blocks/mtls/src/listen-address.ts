// Where a server listens, and the option that allows a public address.

/**
 * **Danger**: lets a manager listen on a public address. Its TLS is then the only barrier between the internet and the
 * keys of the cluster. Without this option, a private network is a second barrier.
 */
export const dangerouslyExposeManagerToTheInternet: unique symbol = Symbol.for(
  'leastwise.dangerouslyExposeManagerToTheInternet',
)

/** The host and the port on which a server listens. */
export interface ListenAddress {
  /**
   * An IP address, or a host name that resolves to one. It is required, because a missing host would mean all
   * addresses.
   */
  readonly host: string
  /** The TCP port. With 0, the system chooses a free port. */
  readonly port: number
  /** Allows a public or wildcard address. TLS is then the only barrier between the internet and the cluster's keys. */
  readonly [dangerouslyExposeManagerToTheInternet]?: true
}
