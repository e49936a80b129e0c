import { isNodeEvicted } from '@leastwise/membership/eviction/eviction-set.ts'
import type { EvictionView } from '@leastwise/membership/eviction/eviction-view.ts'
import { readListedRemovals } from '../../../restored-managers/offered-list.ts'
import { showsRestore } from '../../../restored-managers/skipped-numbers.ts'
import { MAX_OFFERED_LIST_BYTES } from '../../../wire/limits.ts'
import type { RunAgentOptions } from '../run-agent-options.ts'

type SignedLists = NonNullable<RunAgentOptions['afterRestore']>['signedLists']

/** Returns the newest lists that fit into one offer, the newest first. A failed read gives none. */
export async function readOfferedLists(signedLists: SignedLists): Promise<Uint8Array[]> {
  let bytes = 0
  const kept = await signedLists.read().catch(() => [])
  return kept.toReversed().filter(({ length }) => (bytes += length) <= MAX_OFFERED_LIST_BYTES)
}

/** Keeps the signed lists that remove nodes, and offers them to a manager that was restored. */
export interface EvictionOffers {
  /** Returns the lists for the next stream. */
  readonly owed: () => Promise<Uint8Array[]>
  /** Call it when a stream with these lists has brought a message. */
  readonly delivered: () => Promise<void>
  /**
   * Call it when a list has changed the view. `list` is null for a list in several parts. Resolves with true if the
   * stream has to be opened again, with an offer.
   */
  readonly took: (list: Uint8Array | null, before: EvictionView, after: EvictionView, now: number) => Promise<boolean>
}

export function createEvictionOffers(signedLists: SignedLists): EvictionOffers {
  /** Null until the first stream has looked for the offer of an earlier process. */
  let owed: Uint8Array[] | null = null
  return {
    owed: async () => (owed ??= signedLists.isOwed?.() === true ? await readOfferedLists(signedLists) : []),
    delivered: async () => {
      if (owed?.length === 0) return
      owed = []
      await signedLists.setOwed?.(false).catch(() => undefined)
    },
    took: async (list, before, after, now) => {
      const offer = showsRestore(before, after) ? await readOfferedLists(signedLists) : []
      if (offer.length > 0) owed = offer
      const removals = list === null || after.set === before.set ? [] : readListedRemovals(list).removals
      // The node's own evictions do not depend on this copy, so a full disk is no reason to refuse the list.
      if (list !== null && removals.some(({ nodeId }) => !isNodeEvicted(before.set, nodeId, now)))
        await signedLists.keep(list).catch(() => undefined)
      return offer.length > 0
    },
  }
}
