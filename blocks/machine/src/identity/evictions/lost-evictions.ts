// A worker notices that a new list lacks an eviction which an earlier list had, and reports that to its server.
// The CA was then probably restored. But a copy of the CA for tests looks the same, and a worker may lie, so both sides
// only warn.

import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { Eviction } from '@leastwise/identity/eviction/eviction.ts'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'

// Limit: newest evictions whose loss an `openIdentity` notices.
const MAX_LOST = 256

type NodeEvictions = readonly (Eviction & { readonly kind: 'node' })[]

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
  // The evictions that the next whole list should have, and those that a list has already lacked.
  let newestEvictions: NodeEvictions = []
  let losses: NodeEvictions = []
  return {
    wake,
    ids: () => losses.map(({ nodeId }) => nodeId),
    take: (entries, isWhole, now) => {
      const listedEvictions = entries.filter((entry) => entry.kind === 'node').filter(({ until }) => until > now)
      const listedIds = new Set(listedEvictions.map(({ nodeId }) => nodeId))
      const notListed = (evictions: NodeEvictions): NodeEvictions =>
        evictions.filter(({ nodeId, until }) => until > now && !listedIds.has(nodeId))
      // A continued list repeats no earlier eviction, so only a whole list can show a loss.
      const newLosses = isWhole ? notListed(newestEvictions) : []
      const carriedOver = isWhole ? [] : notListed(newestEvictions)
      // An earlier loss ends when it expires, or when the operator has repeated the eviction.
      losses = [...newLosses, ...notListed(losses)].slice(0, MAX_LOST)
      newestEvictions = [...listedEvictions, ...carriedOver].sort((a, b) => b.at - a.at).slice(0, MAX_LOST)
      if (newLosses.length === 0) return
      const ids = newLosses.map(({ nodeId }) => nodeId).join(', ')
      warnOfRestore(`the CA no longer lists the eviction of ${ids}; if it was restored`)
      request()
    },
  }
}

/**
 * Returns the function with which a server takes the ids that a member misses. The report is unproven, so it changes
 * nothing, and each member causes one warning at most. A node that the backup lacks is named too, because it can renew.
 */
export function createLostReports(isEvicted: (nodeId: string) => boolean): (reporter: string, losses: unknown) => void {
  const namedIds = new Set<string>()
  const reporters = new Set<string>()
  const isNewLoss = (id: unknown): id is string =>
    typeof id === 'string' && /^[0-9a-z]{25}$/.test(id) && !namedIds.has(id) && !isEvicted(id)
  return (reporter, losses) => {
    if (!Array.isArray(losses) || reporters.has(reporter)) return
    const ids = [...new Set(losses.slice(0, MAX_LOST).filter(isNewLoss))]
    if (ids.length === 0) return
    reporters.add(reporter)
    for (const id of ids) namedIds.add(id)
    warnOfRestore(
      `the node ${reporter} reports that this CA has lost the eviction of ${ids.join(', ')}; if it was restored and your records agree`,
    )
  }
}
