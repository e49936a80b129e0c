import { type EvictionView, noEvictions } from '@leastwise/membership/eviction/eviction-view.ts'
import { showsRestore } from '@leastwise/swarm/restored-managers/skipped-numbers.ts'
import type { IdentityState } from '../settings/node-storage.ts'

/**
 * Returns a function to call before each list of evictions is saved. The number of a restored manager's list jumps only
 * once. So the function first stores that the node owes its signed lists, in case the process ends before its report.
 *
 * @param saved - The list from before this process.
 */
export function watchForRestores(
  { read, setOwed }: Pick<IdentityState['signedLists'], 'read' | 'setOwed'>,
  saved: EvictionView | null,
): (next: EvictionView) => Promise<void> {
  let last = saved ?? noEvictions
  const note = async (): Promise<void> => {
    if ((await read()).length > 0) await setOwed(true)
  }
  return async (next) => {
    const before = last
    last = next
    // The node's own evictions matter more, so a failure does not stop their save.
    if (showsRestore(before, next)) await note().catch(() => undefined)
  }
}
