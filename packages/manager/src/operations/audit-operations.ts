import { ClusterError, readAudit, signAudit } from '@leastwise/contract'
import { generateSignedHistory } from '../keys/signed-history.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { listAuditRecords } from '../state/parts/audit-trail.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'

export const createAuditHandlers = ({ store, keys, now }: OperationContext): readonly OperationHandler[] => [
  defineHandler(readAudit, ({ after = 0, last = Infinity, follow = false }) => {
    const newest = store.state().audit.next - 1
    // A collector would otherwise skip the records that get these numbers again.
    if (after > newest)
      throw new ClusterError(
        'NOT_FOUND',
        `the audit trail ends with record ${newest}; if the manager was restored, read the trail again from its start`,
      )
    return async function* (signal) {
      let seen = Math.max(after, newest - last)
      for await (const { audit } of store.watch({ signal })) {
        for (const record of listAuditRecords(audit, seen)) {
          signal.throwIfAborted()
          seen = record.number
          yield record
        }
        if (!follow) return
      }
      signal.throwIfAborted()
    }
  }),
  defineHandler(signAudit, () => {
    const { audit } = store.state()
    const { clusterId } = requireFoundedAuthority(store.state())
    return () =>
      generateSignedHistory('audit', audit, listAuditRecords(audit), {
        clusterId,
        identity: keys.identity(),
        now: now(),
      })
  }),
]
