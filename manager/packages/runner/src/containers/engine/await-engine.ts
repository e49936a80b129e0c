import type { Clock } from '@leastwise/base'
import { errorCodeOf, toPublicError, warnOnce } from '@leastwise/contract'
import { listWorkerContainers, type WorkerContainer } from '../cleanup/remove-containers.ts'
import type { EngineApi } from './engine-api.ts'

/**
 * What the start of a node does about an engine that does not run yet.
 *
 * - `fail`: it fails at once.
 * - `wait`: it waits, and fails after a time limit.
 * - `go-on`: the node opens, and runs containers when the engine answers.
 */
export type IfEngineIsAway = 'fail' | 'go-on' | 'wait'

// Limit: wait of a starting worker, or of its first tasks, for the container engine. Allowed: 5 minutes.
// Beyond it: `CONTAINER_ENGINE_UNREACHABLE`.
export const ENGINE_WAIT_MS = 300_000
const RETRY_PAUSE_MS = 1000

interface Waiting {
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** Lists the containers of all workers at the start of a node. Returns null if the node goes on without the engine. */
export async function listAtStart(
  api: EngineApi,
  ifAway: IfEngineIsAway,
  { clock, signal }: Waiting,
): Promise<readonly WorkerContainer[] | null> {
  const endsAt = clock.now() + ENGINE_WAIT_MS
  for (;;) {
    try {
      return await listWorkerContainers(api, signal)
    } catch (error) {
      const { message } = toPublicError(error)
      // A missing right does not come with time.
      const isAway = errorCodeOf(error) === 'CONTAINER_ENGINE_UNREACHABLE' && !message.includes('EACCES')
      if (ifAway === 'fail' || !isAway || clock.now() >= endsAt) throw error
      const wait = ifAway === 'wait' ? 'for five minutes' : 'with its containers until the engine answers'
      warnOnce('LEASTWISE_CONTAINER', `The worker waits ${wait}. CONTAINER_ENGINE_UNREACHABLE: ${message}`)
      if (ifAway === 'go-on') return null
    }
    await clock.sleep(RETRY_PAUSE_MS, { signal })
  }
}

/** Lists the containers of all workers, and tries until the engine answers. */
export async function listWhenEngineAnswers(
  api: EngineApi,
  { clock, signal }: Waiting,
): Promise<readonly WorkerContainer[]> {
  for (;;) {
    const listed = await listWorkerContainers(api, signal).catch(() => null)
    if (listed !== null) return listed
    await clock.sleep(RETRY_PAUSE_MS, { signal })
  }
}
