// Decides which ended join tokens `openJoinTokens` forgets, so that its state stays small. A forgotten token admits
// nobody.

import { remove, values } from '@leastwise/tokens/persistent-map.ts'
import type { TokenEvent } from '@leastwise/tokens/registry/events.ts'
import { pruneInBatches } from '@leastwise/tokens/registry/registry.ts'
import type { TokenRegistry } from '@leastwise/tokens/registry/state.ts'

/** During an incident, `list` and each refusal must still name a revoked token. */
const REVOKED_KEPT_MS = 7 * 86_400_000

/**
 * Drops the tokens that have ended, except for those that were revoked in the last week.
 *
 * It drops all of them, and not only one batch as the command `prune` does. A rotation backdates `revokedAt` to before
 * the earliest expiry among the tokens that it revokes. If an old expired token stayed, new revocations would look old,
 * and would be forgotten before their week is over.
 */
export function decidePrune(registry: TokenRegistry, now: number): readonly TokenEvent[] {
  const recentlyRevokedIds = [...values(registry.tokens)]
    .filter(({ revokedAt }) => (revokedAt ?? -Infinity) > now - REVOKED_KEPT_MS)
    .map(({ id }) => id)
  // Those tokens are hidden from the pruning, so it cannot drop them.
  return pruneInBatches({ ...registry, tokens: remove(registry.tokens, recentlyRevokedIds) }, now)
}
