import { ClusterError, readAudit, signAudit } from '@leastwise/contract'
import { generateSignedHistory } from '../keys/signed-history.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { listAuditRecords, listNumberedAuditRecords, newestAuditNumberOf } from '../state/parts/audit-trail.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'

export const createAuditHandlers = ({ store, keys, now }: OperationContext): readonly OperationHandler[] => [
  defineHandler(readAudit, ({ after = 0, last = Infinity, follow = false }) => {
    const [newest, newestPosition] = [newestAuditNumberOf(store.state().audit), store.state().audit.next - 1]
    // A collector would otherwise skip the records that get these numbers again.
    if (after > newest)
      throw new ClusterError(
        'NOT_FOUND',
        `the audit trail ends with record ${newest}; if the manager has gone back to an older state, read the trail again from its start`,
      )
    return async function* (signal) {
      let position = Math.max(0, newestPosition - last)
      for await (const { audit } of store.watch({ signal })) {
        for (const record of listNumberedAuditRecords(audit, { number: after, position })) {
          signal.throwIfAborted()
          yield record
        }
        if (!follow) return
        position = audit.next - 1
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
