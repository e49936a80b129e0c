import type { BundleAnswer, CaAnswer, CrlAnswer, IssuerAnswer } from '../answers/ca.ts'
import type { TaskCaAnswer } from '../answers/oidc.ts'
import type { OperationCaller, Place, Reading } from '../caller.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type ReadOperation,
} from '../operation.ts'

export const readCa: ReadOperation<NoFields, CaAnswer> = {
  path: 'ca/info',
  form: 'read',
  method: 'ca.info',
  fields: {},
}

export const listIssuers: ListOperation<NoFields, IssuerAnswer> = defineListOperation({
  path: 'ca/issuers',
  method: 'ca.issuers',
  filters: [],
})

export const readBundle: ReadOperation<NoFields, BundleAnswer> = {
  path: 'ca/bundle',
  form: 'read',
  method: 'ca.bundle',
  fields: {},
}

export const readTaskCa: CallOperation<NoFields, TaskCaAnswer> = {
  path: 'ca/tasks',
  form: 'call',
  method: 'ca.tasks',
  fields: {},
}

export const signCrl: CallOperation<{ readonly lifetimeMs?: number }, CrlAnswer> = {
  path: 'cluster/crl',
  form: 'call',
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
  /** Lists the managers that issue from an intermediate of their own. */
  readonly issuers: () => Reading<Where, readonly IssuerAnswer[]>
  /**
   * Gives the trust bundle in the format of SPIFFE, with the keys for tasks. Its sequence number grows with each
   * step of a rotation. After a restore from before a rotation the number is lower, and other trust domains refuse the bundle.
   *
   * @throws ClusterError `NOT_FOUND` if the cluster has no trust domain.
   */
  readonly bundle: () => Reading<Where, BundleAnswer>
  /**
   * Returns the CAs for the certificates of tasks, and creates them at their first use. They are not related to the
   * cluster's root. Give them to each server again after `oidc.rotate`.
   *
   * @throws ClusterError `IDENTITY_NOT_CONFIGURED` if the cluster has no trust domain.
   */
  readonly tasks: () => Promise<TaskCaAnswer>
  /** Signs a CRL of the refused certificates, for other software. It is valid for a day unless `lifetimeMs` is given. */
  readonly crl: (options?: { readonly lifetimeMs?: number }) => Promise<CrlAnswer>
}

export const createCaCalls = <Where extends Place>({ call, read, list }: OperationCaller<Where>): CaMethods<Where> => ({
  info: () => read(readCa, {}),
  issuers: (...filter) => list(listIssuers, ...filter),
  bundle: () => read(readBundle, {}),
  tasks: async () => await call(readTaskCa, {}),
  crl: async (options = {}) => await call(signCrl, {}, options),
})
