import type { ManagerIdentity } from '../keys/manager-keys.ts'

/** What a change of this manager's keys is made of. */
export interface IdentityChange {
  /** A new key and certificate, durable and in use when it resolves. @param save - Instead of {@link ManagerKeys.saveIdentity}. */
  readonly renew: (save?: (identity: ManagerIdentity) => Promise<void>) => Promise<ManagerIdentity>
  /**
   * Ends the former ones because their keys have lain open: everybody is told. Never rejects.
   *
   * @returns null, or the code of what stood in the way.
   */
  readonly endFormer: () => Promise<string | null>
}

/** This manager's own key and certificate. */
export interface OwnIdentity {
  /** Changes them, or what the key file is under. One at a time: each begins with what the one before has left, and none brings back what another has replaced. */
  readonly change: <T>(task: (parts: IdentityChange) => Promise<T>) => Promise<T>
  /** @param key - `new` for one that nobody has signed for. */
  readonly renew: (key?: 'new') => Promise<ManagerIdentity>
  /**
   * Goes on where a crash left off: whether the log has no other certificate than the one in use, once that is so. If not, renew.
   *
   * @param exposed - Whether the keys of others have lain open.
   */
  readonly settle: (exposed: boolean) => Promise<boolean>
  /** Trusts another bundle. */
  readonly trust: (trustBundle: string) => Promise<void>
}
