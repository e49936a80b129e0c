import type { NodeAbilities } from '../contract/abilities.ts'
import type { NodeAnnouncement } from '../contract/events.ts'
import type { RefreshFailure } from './node-trust.ts'

/** Tracks whether a node can refresh its signed metadata. Each change causes one event. */
export interface TrustRefreshTracker {
  /** Records the outcome of a refresh; null for a success. */
  readonly note: (failure: RefreshFailure | null) => void
  /** Returns the refresh status that the node reports to its manager. */
  readonly status: () => Pick<NodeAbilities, 'refreshFailure'>
  /** The callbacks to call whenever the error code of the refresh changes. */
  readonly listeners: Set<() => void>
}

export function createTrustRefreshTracker(announce: (event: NodeAnnouncement) => void): TrustRefreshTracker {
  const listeners = new Set<() => void>()
  let code: string | null = null
  return {
    listeners,
    status: () => (code === null ? {} : { refreshFailure: code }),
    note: (failure) => {
      if (code === (failure?.code ?? null)) return
      code = failure?.code ?? null
      announce(
        failure === null
          ? { event: 'trust-refreshed' }
          : { event: 'trust-refresh-failed', code: failure.code, reason: failure.message },
      )
      for (const wake of [...listeners]) wake()
    },
  }
}
