// A server names the evictions that its CA has lost in a restore, in the field `lost` of its responses. The worker
// refuses those nodes until a response omits them. The server's note may be wrong, and is not signed by the CA, so the
// worker stores nothing of it.

import type { HeldEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import { type CheckNotLost, lostEvictionRefusal } from './seen-evictions.ts'

export interface NamedLosses {
  readonly checkNotLost: CheckNotLost
  readonly isEmpty: () => boolean
  /** Returns the refused ids, as the server has sent them. The result is the same object until they change. */
  readonly ids: () => ReadonlySet<unknown>
  /**
   * Takes the field `lost` of a response.
   *
   * @param applyList - Applies the list of that response. An omitted node stays refused until this has succeeded,
   *   because the list has the eviction that the operator has repeated.
   */
  readonly take: (lost: unknown, applyList: () => Promise<void>) => Promise<void>
}

export function trackNamedLosses(
  ownId: string,
  evictions: Pick<HeldEvictions, 'recheck' | 'view'>,
  now: () => number,
): NamedLosses {
  let refusedIds: ReadonlySet<unknown> = new Set()
  return {
    isEmpty: () => refusedIds.size === 0,
    ids: () => refusedIds,
    checkNotLost: ({ nodeId, role }) => {
      // An evicted server could otherwise keep this worker for ever, by naming all other servers.
      const isNeededForList = role === 'manager' && now() > evictions.view.validUntil
      if (refusedIds.has(nodeId) && !isNeededForList)
        throw lostEvictionRefusal(
          `this worker's server has seen the eviction of ${nodeId}, which its CA lacks; if the server's identity.evicted is right, repeat ca.evict`,
        )
    },
    take: async (lost, applyList) => {
      const namedIds = new Set<unknown>(Array.isArray(lost) ? lost : [])
      namedIds.delete(ownId)
      if (!namedIds.isSubsetOf(refusedIds)) {
        refusedIds = refusedIds.union(namedIds)
        evictions.recheck()
      }
      if (refusedIds.size === namedIds.size) return
      try {
        await applyList()
        refusedIds = namedIds
        evictions.recheck()
      } catch {
        // The caller applies the list too, and reports this error.
      }
    },
  }
}
