import type { ManagerIdentity } from '../keys/manager-keys.ts'

/** The functions that are available during a change of this manager's keys. */
export interface ManagerIdentityChangeMethods {
  /**
   * Gets a new key and certificate. Both are durable and in use when the call resolves.
   *
   * @param save - Saves the new identity, in place of {@link ManagerKeys.saveIdentity}.
   */
  readonly renew: (save?: (identity: ManagerIdentity) => Promise<void>) => Promise<ManagerIdentity>
  /**
   * Revokes the former certificates because their keys were exposed. All nodes are notified. Never rejects.
   *
   * @returns null, or the code of the error that prevented the revocation.
   */
  readonly endFormer: () => Promise<string | null>
}

/** This manager's own key and certificate. */
export interface ManagerIdentityUpdater {
  /**
   * Changes the key and certificate, or the wrapper of the key file. Changes run one at a time. Each change starts from
   * the result of the previous change, so a replaced key or wrapper is never written back.
   */
  readonly change: <T>(task: (parts: ManagerIdentityChangeMethods) => Promise<T>) => Promise<T>
  /**
   * Renews this manager's certificate.
   *
   * @param key - Pass `new` to require a key that has never had a certificate.
   */
  readonly renew: (key?: 'new') => Promise<ManagerIdentity>
  /**
   * Finishes a key change that a crash interrupted. Returns true if the log afterwards lists only one certificate for
   * this manager, the one in use. Otherwise the caller must renew the certificate.
   *
   * @param exposed - Whether the keys of this manager's other certificates were exposed.
   */
  readonly settle: (exposed: boolean) => Promise<boolean>
  /**
   * Returns a signal that aborts the next time that another replica replaces the certificate. Absent without replicas.
   */
  readonly replacedElsewhere?: () => AbortSignal
  /** Replaces the trust bundle of this manager. */
  readonly trust: (trustBundle: string) => Promise<void>
}
