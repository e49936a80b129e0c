import { ClusterError, type ClusterSettingsAnswer, readSettings, updateSettings } from '@leastwise/contract'
import { MAX_RECOVERY_GRACE_MS } from '@leastwise/membership/recovery/recoveries.ts'
import { overlongNodes } from '@leastwise/membership/renewal/overlong.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'

export function createSettingsHandlers({ store, now }: OperationContext): readonly OperationHandler[] {
  const settings = (): ClusterSettingsAnswer => {
    const state = store.state()
    const { lifetimeMs } = requireFoundedAuthority(state)
    const overlong = overlongNodes(state.membership, { lifetimeMs, now: now() }).length
    const { graceMs: recoveryGraceMs } = state.recoveries
    return { nodeCertificateLifetimeMs: lifetimeMs, recoveryGraceMs, overlong, taskHistory: state.tasks.history }
  }
  return [
    defineHandler(readSettings, settings),
    defineHandler(
      updateSettings,
      async ({ nodeCertificateLifetimeMs: lifetimeMs, recoveryGraceMs: graceMs, taskHistory }) => {
        if (lifetimeMs === 0) throw new ClusterError('USAGE', 'certificates cannot live for 0 s; choose a longer time')
        if ((graceMs ?? 0) > MAX_RECOVERY_GRACE_MS)
          throw new ClusterError('USAGE', 'the recovery grace has at most 7 days; choose a shorter time')
        const commands: ClusterCommand[] = []
        if (lifetimeMs !== undefined)
          commands.push({ part: 'authority', command: { type: 'set-lifetime', lifetimeMs } })
        if (graceMs !== undefined)
          commands.push({ part: 'recoveries', command: { type: 'set-recovery-grace', graceMs } })
        if (taskHistory !== undefined)
          commands.push({ part: 'tasks', command: { type: 'set-history', limit: taskHistory } })
        await store.commit(() => commands)
        return settings()
      },
    ),
  ]
}
