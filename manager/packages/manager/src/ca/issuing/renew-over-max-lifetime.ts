import { setTimeout as sleep } from 'node:timers/promises'
import { errorCodeOf } from '@leastwise/contract'
import type { NodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { isOverlong, nextToShorten } from '@leastwise/membership/renewal/overlong.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import type { PresenceTracker } from '../../state/nodes/presence-tracker.ts'

export interface LifetimeShorteningOptions extends Pick<ManagerComponents, 'announce' | 'nodeId' | 'now' | 'store'> {
  readonly presence: Pick<PresenceTracker, 'get'>
  /** Renews this manager's own certificate. The renewal runs in the same queue as the manager's other renewals. */
  readonly renewSelf: () => void
}

const POLL_INTERVAL_MS = 500
/** If this manager's clock is behind, each certificate of another manager seems too long, and so does its renewal. */
const REPEAT_INTERVAL_MS = 60_000

/**
 * Finds nodes whose certificates last longer than the configured lifetime, and asks them to renew. Only connected nodes
 * are asked, a few at a time. The remaining work is derived from the log, so it continues after a restart and includes
 * nodes that reconnect later.
 */
export async function renewCertificatesOverMaxLifetime(
  options: LifetimeShorteningOptions,
  signal: AbortSignal,
): Promise<void> {
  const { nodeId: self, store, presence, renewSelf, now, announce } = options
  let asked = { nodeIds: new Set<string>(), lifetimeMs: 0, since: 0 }
  const next = (state: ClusterState): readonly NodeId[] => {
    const { lifetimeMs } = requireFoundedAuthority(state)
    if (lifetimeMs !== asked.lifetimeMs || Math.abs(now() - asked.since) >= REPEAT_INTERVAL_MS)
      asked = { nodeIds: new Set(), lifetimeMs, since: now() }
    const hasRenewed = (nodeId: string): boolean =>
      asked.nodeIds.has(nodeId) && nodeOf(state.membership, nodeId)?.status === 'issued'
    const isReachable = (nodeId: string): boolean =>
      nodeId !== self && presence.get(nodeId) === 'ready' && !hasRenewed(nodeId)
    return nextToShorten(state.membership, { lifetimeMs, now: now(), isReachable })
  }
  const askNext = async (): Promise<void> => {
    let nodeIds: readonly NodeId[] = []
    await store.commit((state): readonly ClusterCommand[] => {
      nodeIds = next(state)
      return nodeIds.map((nodeId) => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now: now() } }))
    })
    for (const nodeId of nodeIds) asked.nodeIds.add(nodeId)
  }
  // The configured lifetime for which this manager has last started to renew its own certificate. The manager starts
  // one renewal for each change of the lifetime. If that renewal fails, the regular renewal schedule retries.
  let renewedFor: number | null = null
  while (!signal.aborted) {
    try {
      const state = store.state()
      if (next(state).length > 0) await askNext()
      const { lifetimeMs } = requireFoundedAuthority(state)
      const own = nodeOf(state.membership, self)
      if (renewedFor !== lifetimeMs && own !== null && isOverlong(own, { lifetimeMs, now: now() })) {
        renewedFor = lifetimeMs
        renewSelf()
      }
    } catch (error) {
      announce({ event: 'lifetime-delayed', code: errorCodeOf(error) ?? 'INTERNAL' })
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal, ref: false }).catch(() => undefined)
  }
}
