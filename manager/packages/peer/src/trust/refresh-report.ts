import { createNotifier, type Notifier } from '@leastwise/base'
import type { NodeAbilities, NodeAnnouncement } from '@leastwise/contract'
import type { RefreshFailure } from './node-trust.ts'

/** Tracks whether a node can refresh its signed metadata. Each change causes one event. */
export interface TrustRefreshTracker {
  /** Records the outcome of a refresh; null for a success. */
  readonly note: (failure: RefreshFailure | null) => void
  /** Returns the refresh status that the node reports to its manager. */
  readonly status: () => Pick<NodeAbilities, 'refreshFailure'>
  /** Notifies whenever the error code of the refresh changes. */
  readonly changed: Notifier
}

export function createTrustRefreshTracker(announce: (event: NodeAnnouncement) => void): TrustRefreshTracker {
  const changed = createNotifier()
  let code: string | null = null
  return {
    changed,
    status: () => (code === null ? {} : { refreshFailure: code }),
    note: (failure) => {
      if (code === (failure?.code ?? null)) return
      code = failure?.code ?? null
      announce(
        failure === null
          ? { event: 'trust-refreshed' }
          : { event: 'trust-refresh-failed', code: failure.code, reason: failure.message },
      )
      changed.notify()
    },
  }
}
