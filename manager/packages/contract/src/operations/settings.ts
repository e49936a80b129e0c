import type { ClusterSettingsAnswer } from '../answers/settings.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import type { CallOperation, NoFields, ReadOperation } from '../calls/operation.ts'

/** New settings of the cluster. A setting that is left out stays as it is. */
export interface SettingsUpdate {
  /**
   * The lifetime of new certificates. A node whose certificate is valid for longer is asked to renew the certificate.
   */
  readonly nodeCertificateLifetimeMs?: number
  /**
   * How long a node with an expired certificate may still reconnect without an operator's approval. The time counts
   * from the expiry. The maximum is 7 days. With 0, approval is always needed.
   */
  readonly recoveryGraceMs?: number
  /** How many ended tasks are kept. */
  readonly taskHistory?: number
}

export const readSettings: ReadOperation<NoFields, ClusterSettingsAnswer> = {
  path: 'cluster/settings',
  form: 'read',
  needs: 'read',
  method: 'settings.get',
  fields: {},
}

export const updateSettings: CallOperation<SettingsUpdate, ClusterSettingsAnswer> = {
  path: 'cluster/update',
  form: 'call',
  needs: 'all',
  method: 'settings.update',
  fields: {
    nodeCertificateLifetimeMs: {
      kind: 'duration',
      optional: true,
      wire: 'certLifetimeMs',
      flag: '--cert-lifetime 30d',
      help: 'the lifetime of new certificates; nodes with a longer one renew',
    },
    recoveryGraceMs: {
      kind: 'duration',
      optional: true,
      flag: '--recovery-grace 7d|none',
      zero: /^none$/,
      help: 'how long after its certificate has expired a node may come back without approval',
    },
    taskHistory: { kind: 'count', optional: true, flag: '--task-history 10000', help: 'how many ended tasks are kept' },
  },
}

/** The calls for the settings of the cluster. */
export interface SettingsMethods<Where extends Place = 'here'> {
  readonly get: () => Reading<Where, ClusterSettingsAnswer>
  /**
   * Changes the given settings, and returns all settings.
   *
   * @example
   * ```ts
   * await manager.settings.update({ taskHistory: 500 })
   * assert.equal(manager.settings.get().taskHistory, 500)
   * ```
   */
  readonly update: (settings: SettingsUpdate) => Promise<ClusterSettingsAnswer>
}

export const createSettingsMethods = <Where extends Place>({
  call,
  read,
}: OperationCaller<Where>): SettingsMethods<Where> => ({
  get: () => read(readSettings, {}),
  update: async (settings) => await call(updateSettings, {}, settings),
})
