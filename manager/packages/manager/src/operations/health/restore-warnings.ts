import type { Warning } from '@leastwise/contract'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { listReportedRemovals } from '../../nodes/restore/reported-removals.ts'
import { listLostValues } from '../../secrets/lost-values.ts'
import { hasRootRotatedSinceBackup } from '../../state/audit/last-backup.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import type { HeldValue } from '../../state/restores/fleet-reports.ts'
import { restoreWarningEndOf } from '../../state/restores/restore-marks.ts'
import type { OperationContext } from '../operation-context.ts'
import { createWarningIfAny } from './create-warning.ts'

/**
 * A node that distrusts the root shows no certificate, and anybody can fake its call. So the absent workers are named in
 * its place, and only after a restore, or while no worker is connected.
 */
function warnOfDistrust(
  context: OperationContext,
  members: readonly NodeRecord[],
  isRestored: boolean,
): readonly Warning[] {
  if (context.otherClusters?.wasRefused() !== true) return []
  const workers = members.flatMap(({ role, nodeId }) => (role === 'worker' ? nodeId : []))
  const absent = workers.filter((nodeId) => context.presence.get(nodeId) !== 'ready')
  if (isRestored && workers.length === 0) return [{ kind: 'nodes-distrust', count: 1, some: [] }]
  return createWarningIfAny('nodes-distrust', isRestored || absent.length === workers.length ? absent : [])
}

/** A warning shows only a few items. So each secret gets a place, before any secret gets a second one. */
function warnOfLostValues(values: readonly HeldValue[]): readonly Warning[] {
  const names = new Map(values.map(({ name, nodeId }) => [`${name} on ${nodeId}`, name]))
  const items = [...names.keys()].sort()
  const firsts = items.filter((item, at) => names.get(item) !== names.get(items[at - 1] ?? ''))
  const warnings = createWarningIfAny('secrets-lost', [...new Set([...firsts, ...items])])
  return warnings.map((warning) => ({ ...warning, some: warning.some.toSorted() }))
}

/** Lists the warnings about a log that has gone back. */
export function listRestoreWarnings(
  context: OperationContext,
  members: readonly NodeRecord[],
  now: number,
): readonly Warning[] {
  const [state, { presence }] = [context.store.state(), context]
  const end = restoreWarningEndOf(state, now)
  return [
    ...(end === null ? [] : [{ kind: 'restored', count: 1, some: [], at: end } as const]),
    ...createWarningIfAny('removals-reported', listReportedRemovals(state, presence, now)),
    ...warnOfLostValues(listLostValues(state, presence)),
    ...warnOfDistrust(context, members, end !== null),
  ]
}

/** The trail does not record the dumps of a database. So replicas ask for a backup in the last phase of each rotation. */
export function listBackupWarnings({ store, engine }: OperationContext): readonly Warning[] {
  const state = store.state()
  const hasDump = engine.replicas !== undefined && requireFoundedAuthority(state).rotation?.phase === 'finishing'
  return hasRootRotatedSinceBackup(state.audit, hasDump) ? [{ kind: 'backup-outdated', count: 1, some: [] }] : []
}
