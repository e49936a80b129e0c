import type { Secret, SecretReader } from '@leastwise/secrets'

/** A value that ends at its source unless it is renewed there. */
export interface Lease {
  /** 1 to 4,096 bytes of plain text. It is kept in the manager's log and is no secret. */
  readonly id: string
  /** The receiver disposes it. */
  readonly value: Secret
  /** From now on. */
  readonly lifetimeMs: number
}

/** What any source may offer. */
export interface SourceOffers {
  /**
   * Names the place of a value, such as the real path of a file. All spellings of a path give the same string, also in
   * different sources. The limits of a secret hold for each path with its location.
   */
  readonly locate?: (path: string, options: { readonly signal: AbortSignal }) => Promise<string>
  /**
   * Renews the credential with which the source is read. A manager calls it at its start, and again after the
   * milliseconds that it returns. `now` is the manager's clock.
   */
  readonly renewAccess?: (options: { readonly signal: AbortSignal; readonly now: () => number }) => Promise<number>
}

/** A place outside of the cluster that stores values. */
export interface ReadingSource extends SecretReader, SourceOffers {
  /** Names the group of paths that change together, such as the fields of one secret in Vault. It needs `readGroup`. */
  readonly groupOf?: (path: string) => string
  /**
   * Reads paths of one group as they were at one instant. It gives one result for each path, in order: the value, or the
   * error that `read` would throw. It throws an error that concerns all paths.
   */
  readonly readGroup?: (
    paths: readonly string[],
    options: { readonly signal: AbortSignal },
  ) => Promise<readonly (Error | Secret)[]>
}

/** A place outside of the cluster that makes a value for each request, such as an account of a database, and can end it. */
export interface LeasingSource extends SourceOffers {
  /** Throws as `read` of a {@link SecretSource} does. */
  readonly lease: (path: string, options: { readonly signal: AbortSignal }) => Promise<Lease>
  /** Gives the lifetime from now on, or null for a lease that has ended. */
  readonly renew: (id: string, options: { readonly signal: AbortSignal }) => Promise<number | null>
  /** Also for one that has ended. */
  readonly revoke: (id: string, options: { readonly signal: AbortSignal }) => Promise<void>
}

/**
 * A place outside of the cluster that has values of secrets.
 *
 * `read` throws `SECRET_UNKNOWN` if there is nothing at the path, `SECRET_NOT_GRANTED` if this manager may not read it, and any other error if the source does not answer.
 *
 * An error with a number `retryAfterMs` says that the source is busy: the manager asks it nothing for that long. With 0
 * the manager chooses the pause.
 */
export type SecretSource = LeasingSource | ReadingSource
