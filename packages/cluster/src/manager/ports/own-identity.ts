import type { ManagerIdentity } from '../keys/manager-keys.ts'

/** The functions that are available during a change of this manager's keys. */
export interface IdentityChangeMethods {
  /**
   * Gets a new key and certificate. Both are durable and in use when the call resolves.
   *
   * @param save - Is called instead of {@link ManagerKeys.saveIdentity}.
   */
  readonly renew: (save?: (identity: ManagerIdentity) => Promise<void>) => Promise<ManagerIdentity>
  /**
   * Revokes the former certificates because their keys were exposed. All nodes are told. Never rejects.
   *
   * @returns null, or the code of the error that prevented the revocation.
   */
  readonly endFormer: () => Promise<string | null>
}

/** This manager's own key and certificate. */
export interface OwnIdentity {
  /**
   * Changes the key and certificate, or the wrapper of the key file. Changes run one at a time. Each starts from the
   * result of the previous one, so no change restores what another has replaced.
   */
  readonly change: <T>(task: (parts: IdentityChangeMethods) => Promise<T>) => Promise<T>
  /** @param key - `new` requires a key that has never had a certificate. */
  readonly renew: (key?: 'new') => Promise<ManagerIdentity>
  /**
   * Finishes a change that a crash interrupted. Returns whether the certificate in use is then the only one of this
   * manager in the log. If it is not, the caller must renew.
   *
   * @param exposed - Whether the keys of the other certificates were exposed.
   */
  readonly settle: (exposed: boolean) => Promise<boolean>
  /** Returns a signal that fires when another replica next replaces the certificate. Absent without replicas. */
  readonly replacedElsewhere?: () => AbortSignal
  /** Replaces the trust bundle of this manager. */
  readonly trust: (trustBundle: string) => Promise<void>
}
