// A restored CA has forgotten evictions. A test copy looks the same, so both sides only warn.

import { emitWarning } from '@leastwise/base/node'
import type { Eviction } from '../../../eviction/eviction.ts'
import { createTrigger, type Trigger } from '../../../renewal/trigger.ts'

// Limit (Members): newest evictions whose loss an `openIdentity` notices | $ |
const MAX_LOST = 256

const warnOfRestore = (fact: string): void =>
  emitWarning(`${fact}, repeat ca.evict before you put any secret`, { code: 'LEASTWISE_CA_RESTORED' })

/** The evicted nodes that a machine has seen in one list, and misses in a later one. */
export interface LostEvictions extends Pick<Trigger, 'wake'> {
  /** Takes the entries of a verified list. `wake` resolves if they show a further loss. */
  readonly take: (entries: readonly Eviction[], isWhole: boolean, now: number) => void
  readonly ids: () => readonly string[]
}

export function watchLostEvictions(): LostEvictions {
  const { request, wake } = createTrigger()
  let newest: readonly (Eviction & { readonly kind: 'node' })[] = []
  let lost: typeof newest = []
  return {
    wake,
    ids: () => lost.map(({ nodeId }) => nodeId),
    take: (entries, isWhole, now) => {
      const nodes = entries.filter((entry) => entry.kind === 'node').filter(({ until }) => until > now)
      const listed = new Set(nodes.map(({ nodeId }) => nodeId))
      const missing = (from: typeof newest): typeof newest =>
        from.filter(({ nodeId, until }) => until > now && !listed.has(nodeId))
      const news = isWhole ? missing(newest) : []
      lost = [...news, ...missing(lost)].slice(0, MAX_LOST)
      newest = [...nodes, ...(isWhole ? [] : missing(newest))].sort((a, b) => b.at - a.at).slice(0, MAX_LOST)
      if (news.length === 0) return
      const ids = news.map(({ nodeId }) => nodeId).join(', ')
      warnOfRestore(`the CA no longer lists the eviction of ${ids}; if it was restored`)
      request()
    },
  }
}

/**
 * Returns the function with which a server takes the ids that a member misses. The report is unproven, so it changes
 * nothing, and each member causes one warning at most. A node that the backup lacks is named too, because it can renew.
 */
export function createLostReports(isEvicted: (nodeId: string) => boolean): (reporter: string, lost: unknown) => void {
  const named = new Set<string>()
  const reporters = new Set<string>()
  const isNews = (id: unknown): id is string =>
    typeof id === 'string' && /^[0-9a-z]{25}$/.test(id) && !named.has(id) && !isEvicted(id)
  return (reporter, lost) => {
    if (!Array.isArray(lost) || reporters.has(reporter)) return
    const ids = [...new Set(lost.slice(0, MAX_LOST).filter(isNews))]
    if (ids.length === 0) return
    reporters.add(reporter)
    for (const id of ids) named.add(id)
    warnOfRestore(
      `the node ${reporter} reports that this CA has lost the eviction of ${ids.join(', ')}; if it was restored and your records agree`,
    )
  }
}
