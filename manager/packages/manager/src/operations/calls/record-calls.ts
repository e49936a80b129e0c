import { type Clock, createDeadline, whenAborted } from '@leastwise/base'
import { type AnnounceManagerEvent, type AuditTarget, errorCodeOf } from '@leastwise/contract'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import type { ClusterStore } from '../../state/store.ts'
import type { Call } from './caller-check.ts'
import { isRecorded } from './caller-store.ts'

// Limit: wait for the record of a call that changes nothing in the log. Beyond it: the call goes on.
const RECORD_TIMEOUT_MS = 2000

/**
 * Records a call, if its effect is outside the log. It never fails: an operator needs backups and the output
 * of tasks most when the log takes no writes.
 */
export type RecordCall = (call: Call, target: AuditTarget) => Promise<void>

export const createCallRecorder =
  (store: ClusterStore, clock: Clock, announce: AnnounceManagerEvent): RecordCall =>
  async (call, target) => {
    if (!isRecorded(call)) return
    const written = store
      .commit(() => [buildAuditCommand(call.caller.by, call.operation.path, clock.now(), [target])])
      .catch((error: unknown) => {
        announce({ event: 'background-failed', job: 'audit', code: errorCodeOf(error) ?? 'INTERNAL' })
      })
    using patience = createDeadline(undefined, RECORD_TIMEOUT_MS, clock)
    await Promise.race([written, whenAborted(patience.signal)])
  }
