// An evicted manager may have sent forged answers. So a machine remembers the managers that it has called, and notices
// when one of them is evicted.

import { evictionHitting } from '../../../eviction/eviction-set.ts'
import type { PeerIdentity } from '../../../verifying/verify.ts'
import type { GateEvictions } from '../../tls/peer-gate.ts'

/** The managers that an identity has connected to. After the eviction of one, it must fetch their answers again. */
export interface CalledManagers {
  readonly add: (manager: PeerIdentity) => void
  /** The result rises when one of them is evicted or demoted. */
  readonly countEvicted: () => number
}

export function trackCalledManagers(evictions: GateEvictions, now: () => number): CalledManagers {
  const managersById = new Map<string, PeerIdentity>()
  let evictedCount = 0
  return {
    add: (manager) => void managersById.set(manager.nodeId, { ...manager }),
    countEvicted: () => {
      for (const [nodeId, manager] of managersById) {
        if (evictionHitting(evictions.view.set, manager, now()) === null) continue
        managersById.delete(nodeId)
        evictedCount += 1
      }
      return evictedCount
    },
  }
}
