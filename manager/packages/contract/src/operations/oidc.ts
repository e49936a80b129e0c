import type { OidcDocuments, TaskKeysAnswer } from '../answers/oidc.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import type { CallOperation, NoFields, ReadOperation } from '../calls/operation.ts'

export const readOidcDocuments: ReadOperation<NoFields, OidcDocuments> = {
  path: 'oidc/documents',
  form: 'read',
  needs: 'read',
  method: 'oidc.documents',
  fields: {},
}

export const rotateTaskKeys: CallOperation<{ readonly all?: boolean; readonly force?: boolean }, TaskKeysAnswer> = {
  path: 'oidc/rotate',
  form: 'call',
  needs: 'all',
  method: 'oidc.rotate',
  fields: {
    all: {
      kind: 'boolean',
      optional: true,
      flag: '--all',
      help: 'after a compromise, rotate all keys; logins fail until each server has the new ones',
    },
    force: {
      kind: 'boolean',
      optional: true,
      flag: '--force',
      help: 'rotate although tasks may still use a JWT or a certificate of the former keys',
    },
  },
}

/** The calls for the keys that sign the identities of tasks. */
export interface OidcMethods<Where extends Place = 'here'> {
  /**
   * Returns the discovery document and the public keys. Publish both below the issuer's URL, and publish them again
   * after each rotation.
   *
   * @throws ClusterError `IDENTITY_NOT_CONFIGURED` if the cluster has no issuer.
   */
  readonly documents: () => Reading<Where, OidcDocuments>
  /**
   * Rotates the keys for JWTs and the CA for certificates. The cluster has up to three sets of these keys: former,
   * current and next. The rotation starts signing with the next keys, keeps the current keys valid, and drops the
   * former keys. Running tasks get new identity files at once. No login fails if each server has fetched
   * `oidc.documents()` or `ca.tasks()` since the previous rotation. These keys are never rotated automatically, because
   * exported copies would become outdated.
   *
   * The option `all` replaces all three sets. The removal of a manager has the same effect. Vault accepts a dropped key
   * from its cache until its `auth/jwt/config` is written again. A restored backup has the keys from the time of the
   * backup.
   *
   * @throws ClusterError `TASK_KEYS_IN_USE` if a task may still use a file that the former keys have signed, unless
   * `force` is set.
   */
  readonly rotate: (options?: { readonly all?: boolean; readonly force?: boolean }) => Promise<TaskKeysAnswer>
}

export const createOidcMethods = <Where extends Place>({ call, read }: OperationCaller<Where>): OidcMethods<Where> => ({
  documents: () => read(readOidcDocuments, {}),
  rotate: async (options = {}) => await call(rotateTaskKeys, {}, options),
})
