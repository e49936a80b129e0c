import type { SecretReader } from '@leastwise/secrets/ports.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'

/** A value that expires at its source unless it is renewed there. */
export interface Lease {
  /** The lease's id: 1 to 4,096 bytes of plain text. It is stored in the manager's log, and must not be secret. */
  readonly id: string
  /** The leased value. The receiver must dispose of it. */
  readonly value: Secret
  /** The remaining lifetime, in milliseconds. */
  readonly lifetimeMs: number
}

/** Optional methods of any source. */
export interface SourceOffers {
  /**
   * Returns the canonical location of a value, such as the real path of a file. All paths that lead to the same value
   * give the same string, even in different sources. The zone and service restrictions of a secret apply to every path
   * with the same location.
   */
  readonly locate?: (path: string, options: { readonly signal: AbortSignal }) => Promise<string>
  /**
   * Renews the credential that is used to read the source. Returns the time until the next renewal, in milliseconds. A
   * manager calls this method at startup, and again after that time. `now` is the manager's clock.
   */
  readonly renewAccess?: (options: { readonly signal: AbortSignal; readonly now: () => number }) => Promise<number>
}

/** An external store from which a manager reads values. */
export interface ReadingSource extends SecretReader, SourceOffers {
  /**
   * Returns the name of the path's group. Paths in one group change together, such as the fields of one secret in
   * Vault. This method needs `readGroup`.
   */
  readonly groupOf?: (path: string) => string
  /**
   * Reads paths of one group as they were at one instant. It returns one result for each path, in order: the value, or
   * the error that `read` would throw. An error that affects all paths is thrown.
   */
  readonly readGroup?: (
    paths: readonly string[],
    options: { readonly signal: AbortSignal },
  ) => Promise<readonly (Error | Secret)[]>
}

/**
 * An external service that creates a new value for each request, such as a database account, and can revoke that value.
 *
 * Each lease is renewed at half of its lifetime, and again after a failure. When the source no longer extends the
 * lease, the secret gets a new lease while the old one is still valid. A lease is revoked when its secret is removed,
 * or within 30 seconds after the end of its task.
 */
export interface LeasingSource extends SourceOffers {
  /** Creates a lease. Throws the same errors as `read` of a {@link SecretSource}. */
  readonly lease: (path: string, options: { readonly signal: AbortSignal }) => Promise<Lease>
  /** Returns the remaining lifetime in milliseconds, or null if the lease has ended. */
  readonly renew: (id: string, options: { readonly signal: AbortSignal }) => Promise<number | null>
  /** Revokes a lease. It must also succeed for a lease that has ended. */
  readonly revoke: (id: string, options: { readonly signal: AbortSignal }) => Promise<void>
}

/**
 * An external store or service that provides the values of secrets.
 *
 * `read` throws `SECRET_UNKNOWN` if there is nothing at the path, `SECRET_NOT_GRANTED` if this manager may not read it,
 * and any other error if the source does not answer.
 *
 * An error with a number `retryAfterMs` means that the source is busy. The manager then sends no request for that long.
 * With 0, the manager chooses the pause.
 *
 * Optional members:
 *
 * - `groupOf`, `readGroup`: read paths that change together at one instant.
 * - `locate`: return one canonical location for equivalent paths, so that restrictions apply to all those paths.
 *   Without `locate`, paths that differ only in `.`, `..` and slashes count as one.
 * - `renewAccess`: renew the source's own credential.
 * - `retryAfterMs` on an error: ask for a pause.
 *
 * The message of an error with the code `SECRET_UNKNOWN`, `SECRET_NOT_GRANTED`, `SECRET_VALUE_SIZE`, `USAGE` or
 * `SOURCE_FAILED` is shown to operators, so keep values out of it. The message of any other error is not shown.
 *
 * How the manager commits changes:
 *
 * - Changes of different paths share one commit if the source returns the new values within one second. Keep values
 *   that belong together in one path or one volume.
 * - A field or file that cannot be read keeps its last value, and the others change.
 * - A change that exceeds one entry of the log is committed in several steps.
 * - Tasks that name the same paths within a second share one read.
 *
 * How the zones and services of a secret apply to its source:
 *
 * - The restrictions also hold for a task that reaches the file by `./db`, a symbolic link or another source.
 * - If several restricted secrets read one path, at least one of those secrets must allow the task.
 * - Another secret that reads the same path has its own restrictions.
 * - A task that named the path before the restriction existed keeps its value and gets no new one.
 * - A Vault server that is configured under two host names counts as two sources, and a hard link counts as another
 *   file.
 *
 * The codes of a failed read:
 *
 * - `SECRET_UNKNOWN`: no such path, field, file or mount; the newest version in Vault was deleted or destroyed.
 * - `SECRET_NOT_GRANTED`: the token has expired or was revoked, or its policy forbids the path.
 * - `SECRET_VALUE_SIZE`: the value is empty or too large.
 * - `USAGE`: the token file or identity file is missing, or every user can read it.
 * - `SOURCE_FAILED`: Vault is sealed, busy or unreachable; the mount is of version 1; the field is not a string;
 *   `age-encryption` is missing; the manager was started without the source.
 *
 * The fields of one path in Vault are read at one instant, and so are the files of one directory, also while Kubernetes
 * swaps its `..data` link. Their changes are committed in one step, so a task never has a new certificate with an old
 * key. This also holds at the start of a task that refers to one value by a secret's name and to the other by
 * `SOURCE:PATH`. If the manager cannot get matching values, it refuses that task.
 *
 * With several managers, each reads the sources and renews its own token, and a change is committed once. If a
 * manager's own copy of a volume is out of date, the manager does not write the former value back for two minutes. A
 * manager that cannot read a source reports its secrets as stale, even while another manager can still read that
 * source.
 */
export type SecretSource = LeasingSource | ReadingSource
