// Remembers recent joins. A machine whose answer was lost can then repeat its join: it gets the same node id, and does
// not use the token a second time. The memory is bounded, so the oldest joins are forgotten.

import type { Id } from '../id.ts'
import { MIN_REDEMPTIONS_REMEMBERED } from '../limits.ts'
import { emptyMap, filterKeys, get, type PersistentMap, put } from '../persistent-map.ts'

/**
 * Records which public key has redeemed which token, and the node id that it got. New entries go into `young`. When
 * `young` is full, it replaces `old`, whose entries are dropped. So dropping entries takes constant time, and the
 * newest entries are kept longest.
 */
export interface Redemptions {
  readonly young: PersistentMap<Id>
  readonly old: PersistentMap<Id>
}

export const noRedemptions: Redemptions = { young: emptyMap(), old: emptyMap() }

// The hash comes first because it is evenly distributed. The token is identified by its serial number, which is never
// reused. So a new token with an old id does not inherit the old token's redemptions.
const keyOf = (serial: number, publicKeyHash: string): string => `${publicKeyHash}:${serial}`

/**
 * Returns the node id that a public key got when it redeemed the token with this serial number. Returns `null` if no
 * such redemption is recorded.
 */
export function recall(redemptions: Redemptions, serial: number, publicKeyHash: string): Id | null {
  const key = keyOf(serial, publicKeyHash)
  return get(redemptions.young, key) ?? get(redemptions.old, key)
}

export function withRedemption(
  redemptions: Redemptions,
  serial: number,
  publicKeyHash: string,
  nodeId: Id,
): Redemptions {
  let { young, old } = redemptions
  if (young.size >= MIN_REDEMPTIONS_REMEMBERED) {
    old = young
    young = emptyMap()
  }
  return { young: put(young, keyOf(serial, publicKeyHash), nodeId), old }
}

/** Keeps only the redemptions of the tokens with these serial numbers. */
export function keepOnly({ young, old }: Redemptions, serials: ReadonlySet<number>): Redemptions {
  const isKept = (key: string): boolean => serials.has(Number(key.slice(key.lastIndexOf(':') + 1)))
  return { young: filterKeys(young, isKept), old: filterKeys(old, isKept) }
}
