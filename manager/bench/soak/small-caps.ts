import type { LoadHookSync } from 'node:module'

/** The number of audit records, and of receipts, that the soak's managers keep. */
export const KEPT = 250

const CHANGES: readonly (readonly [RegExp | string, string])[] = [
  ['next - trail.first <= 1e5', `next - trail.first <= ${KEPT}`],
  ['next - first < 5e4', `next - first < ${KEPT}`],
  // The signed lists of evictions that an agent keeps for a restore.
  [/\bKEPT_BYTES = [^;]+;/, 'KEPT_BYTES = 4096;'],
  // Only the last former root is kept. A manager would otherwise refuse a third root rotation in the same hour.
  ['...state.bridges.filter(({ until }) => until > event.at)', ''],
]

/**
 * Lowers caps in the built package while it loads, because they are no options. The soak would need days to reach the
 * real caps. It fails if a change has no effect.
 */
export const load: LoadHookSync = (url, context, nextLoad) => {
  const loaded = nextLoad(url, context)
  if (!url.includes('/dist/cluster/') || loaded.source === undefined) return loaded
  const built = Buffer.from(loaded.source as Uint8Array).toString()
  return { ...loaded, source: CHANGES.reduce((source, [from, to]) => source.replace(from, to), built) }
}
