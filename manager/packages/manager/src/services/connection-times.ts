import type { SteadyClock } from '@leastwise/contract'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'

/** Measures how long each node has been connected or disconnected. A change of the system clock has no effect. */
export interface NodeConnectionTimes {
  /** Call it when a node may have connected or disconnected. */
  readonly note: (nodeId: string) => void
  readonly forget: (nodeId: string) => void
  /** Restarts all measurements. Call this function when working nodes may wrongly appear as disconnected. */
  readonly reset: () => void
  /**
   * Returns how long the node has been in its current connection state; null if the state is unchanged since the last
   * reset.
   */
  readonly msInState: (nodeId: string) => number | null
  readonly msSinceReset: () => number
}

export function createNodeConnectionTimes(
  presence: Pick<PresenceTracker, 'get'>,
  clock: SteadyClock,
): NodeConnectionTimes {
  const now = clock.isSteady === true ? clock.now : () => performance.now()
  const states = new Map<string, { readonly isReady: boolean; readonly since: number }>()
  let resetAt = now()
  return {
    note: (nodeId) => {
      const isReady = presence.get(nodeId) === 'ready'
      if (isReady !== (states.get(nodeId)?.isReady ?? false)) states.set(nodeId, { isReady, since: now() })
    },
    forget: (nodeId) => {
      states.delete(nodeId)
    },
    reset: () => {
      resetAt = now()
    },
    msInState: (nodeId) => {
      const since = states.get(nodeId)?.since ?? resetAt
      return since > resetAt ? now() - since : null
    },
    msSinceReset: () => now() - resetAt,
  }
}
