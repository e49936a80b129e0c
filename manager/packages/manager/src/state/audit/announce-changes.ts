import type { AnnounceManagerEvent } from '@leastwise/contract'
import { listNumberedAuditRecords } from '../parts/audit-trail.ts'
import type { ClusterStore } from '../store.ts'

/** Emits each later record of the audit trail as an event, whichever manager makes the change. */
export function announceChanges(store: Pick<ClusterStore, 'onChange'>, announce: AnnounceManagerEvent): void {
  store.onChange(({ before, after }) => {
    if (before.audit === after.audit) return
    for (const { at: _, ...record } of listNumberedAuditRecords(after.audit, { position: before.audit.next - 1 }))
      announce({ event: 'changed', ...record })
  })
}
