import type { BundleAnswer, CaAnswer, CrlAnswer, IssuerAnswer } from '../answers/ca.ts'
import type { TaskCaAnswer } from '../answers/oidc.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type ReadOperation,
} from '../calls/operation.ts'

export const readCa: ReadOperation<NoFields, CaAnswer> = {
  path: 'ca/info',
  form: 'read',
  needs: 'read',
  method: 'ca.info',
  fields: {},
}

export const listIssuers: ListOperation<NoFields, IssuerAnswer> = defineListOperation({
  path: 'ca/issuers',
  needs: 'read',
  method: 'ca.issuers',
  filters: [],
})

export const readBundle: ReadOperation<NoFields, BundleAnswer> = {
  path: 'ca/bundle',
  form: 'read',
  needs: 'read',
  method: 'ca.bundle',
  fields: {},
}

export const readTaskCa: CallOperation<NoFields, TaskCaAnswer> = {
  path: 'ca/tasks',
  form: 'call',
  needs: 'read',
  method: 'ca.tasks',
  fields: {},
}

export const signCrl: CallOperation<{ readonly lifetimeMs?: number }, CrlAnswer> = {
  path: 'cluster/crl',
  form: 'call',
  needs: 'all',
  method: 'ca.crl',
  fields: {
    lifetimeMs: {
      kind: 'duration',
      optional: true,
      wire: 'lifeMs',
      flag: '--valid 1d',
      help: 'the time until its next update; a day unless given',
    },
  },
}

/** The calls for the cluster's CA. */
export interface CaMethods<Where extends Place = 'here'> {
  /** Describes the root certificate, and how certificates are issued. */
  readonly info: () => Reading<Where, CaAnswer>
  /** Lists the managers that issue certificates from their own intermediate CA. */
  readonly issuers: () => Reading<Where, readonly IssuerAnswer[]>
  /**
   * Returns the trust bundle in the SPIFFE format, including the keys that sign the identities of tasks. The bundle's
   * sequence number increases with each step of a rotation, and with each restore.
   *
   * @throws ClusterError `NOT_FOUND` if the cluster has no trust domain.
   */
  readonly bundle: () => Reading<Where, BundleAnswer>
  /**
   * Returns the CAs that issue the certificates of tasks. The CAs are created when they are first used, and are
   * independent of the cluster's root. After `oidc.rotate`, give the CAs to each server again.
   *
   * @throws ClusterError `IDENTITY_NOT_CONFIGURED` if the cluster has no trust domain.
   */
  readonly tasks: () => Promise<TaskCaAnswer>
  /**
   * Signs a CRL of the revoked certificates, for use by other software. The CRL is valid for a day unless `lifetimeMs`
   * is given.
   */
  readonly crl: (options?: { readonly lifetimeMs?: number }) => Promise<CrlAnswer>
}

export const createCaMethods = <Where extends Place>({
  call,
  read,
  list,
}: OperationCaller<Where>): CaMethods<Where> => ({
  info: () => read(readCa, {}),
  issuers: (...filter) => list(listIssuers, ...filter),
  bundle: () => read(readBundle, {}),
  tasks: async () => await call(readTaskCa, {}),
  crl: async (options = {}) => await call(signCrl, {}, options),
})
