import { setTimeout as pause } from 'node:timers/promises'
import { pauseBetweenSteps } from '../manager/ca/root/rotation-driver.ts'
import { requireFoundedAuthority } from '../manager/state/founded-cluster.ts'
import type { ClusterStore } from '../manager/state/store.ts'

/**
 * How many pauses of a millisecond `advance` waits for a rotation that makes no progress. The wait is limited because
 * the rotation may wait for a disconnected node, or for the testbed's clock.
 */
const MAX_PAUSES_WITHOUT_PROGRESS = 300

/** Lets the root rotation of one manager keep up with the testbed's clock. Its steps and renewals take real time. */
export interface RootRotationPacer {
  /** The rotation driver's wait between two steps. */
  readonly pauseRotation: (ms: number, signal: AbortSignal) => Promise<void>
  /** Runs steps until the rotation has ended, waits for old join tokens, or makes no more progress. */
  readonly catchUp: (store: Pick<ClusterStore, 'state'>) => Promise<void>
}

export function createRootRotationPacer(now: () => number): RootRotationPacer {
  let waking = new AbortController()
  /** The state in which the last wait saw no progress. Later calls try one step in it, and do not wait again. */
  let stalledIn: unknown = null
  return {
    pauseRotation: async (ms, signal) => {
      waking = new AbortController()
      const wake = (): void => {
        waking.abort()
      }
      if (signal.aborted) return
      signal.addEventListener('abort', wake)
      await pauseBetweenSteps(ms, waking.signal)
      signal.removeEventListener('abort', wake)
    },
    catchUp: async (store) => {
      const authority = () => requireFoundedAuthority(store.state())
      for (let quiet = 0; quiet < MAX_PAUSES_WITHOUT_PROGRESS; ) {
        const before = authority()
        const { rotation } = before
        if (rotation === null) return
        const isWaiting = rotation.phase === 'planned' || now() < (rotation.tokensUntil ?? 0)
        waking.abort()
        await pause(1)
        if (authority() !== before) quiet = 0
        else if (isWaiting || before === stalledIn) return
        else quiet += 1
      }
      stalledIn = authority()
    },
  }
}
