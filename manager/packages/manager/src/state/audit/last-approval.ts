import { approveNode } from '@leastwise/contract'
import { RECOVERY_APPROVAL_MS } from '@leastwise/membership/recovery/recoveries.ts'
import { type AuditTrail, listAuditRecords } from '../parts/audit-trail.ts'

/** Only the newest records are searched, so that a full trail does not delay the answer. */
const SEARCHED_RECORDS = 5000

/** Whether the trail has an approval of this node from the last day, and from after the last restore. */
export function wasRecentlyApproved(trail: AuditTrail, nodeId: string, now: number): boolean {
  const record = [...listAuditRecords(trail, trail.next - 1 - SEARCHED_RECORDS)].findLast(
    ({ operation, targets }) =>
      operation === 'restore' || (operation === approveNode.path && targets.some(({ id }) => id === nodeId)),
  )
  return record?.operation === approveNode.path && now - record.at <= RECOVERY_APPROVAL_MS
}
