import { setTimeout as pause } from 'node:timers/promises'
import { type ClusterStore, requireFoundedAuthority, sleepBetweenRotationSteps } from '@leastwise/manager'

/**
 * How long `advance` waits for a root rotation that makes no progress, as a number of 1 ms pauses. The wait is limited
 * because the rotation may itself be waiting for a disconnected node or for the testbed's clock.
 */
const MAX_PAUSES_WITHOUT_PROGRESS = 300

/**
 * Runs the pending steps of one manager's root rotation when the testbed's clock is advanced. The steps and the
 * certificate renewals take real time, so `advance` has to wait for them.
 */
export interface RootRotationPacer {
  /** The sleep function that the root rotation uses between two steps. */
  readonly pauseRotation: (ms: number, signal: AbortSignal) => Promise<void>
  /**
   * Runs rotation steps until the root rotation has ended, is waiting for old join tokens, or makes no more progress.
   */
  readonly catchUp: (store: Pick<ClusterStore, 'state'>) => Promise<void>
}

export function createRootRotationPacer(now: () => number): RootRotationPacer {
  let waking = new AbortController()
  /**
   * The cluster state in which the root rotation last made no progress. While this state is unchanged, `catchUp` tries
   * one step and does not wait.
   */
  let stalledIn: unknown = null
  return {
    pauseRotation: async (ms, signal) => {
      waking = new AbortController()
      const wake = (): void => {
        waking.abort()
      }
      if (signal.aborted) return
      signal.addEventListener('abort', wake)
      await sleepBetweenRotationSteps(ms, waking.signal)
      signal.removeEventListener('abort', wake)
    },
    catchUp: async (store) => {
      const authority = () => requireFoundedAuthority(store.state())
      for (let quiet = 0; quiet < MAX_PAUSES_WITHOUT_PROGRESS;) {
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
