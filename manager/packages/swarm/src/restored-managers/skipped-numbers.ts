import type { EvictionView } from '@leastwise/membership/eviction/eviction-view.ts'

/**
 * Whether a node that holds evictions has got a list from a restored manager. Each number of a list adds an eviction,
 * unless a restore has skipped numbers.
 */
export const showsRestore = (before: EvictionView, after: EvictionView): boolean =>
  before.set.size > 0 && after.sequence - before.sequence > after.set.size
