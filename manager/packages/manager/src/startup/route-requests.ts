import {
  ClusterError,
  type EventStream,
  followEvents,
  type ManagerAnnouncement,
  type RequestResponder,
  readStatus,
  unlockManager,
} from '@leastwise/contract'
import { VERSION } from '@leastwise/contract/version'
import { createDispatcher, type FindResponder } from '../operations/calls/dispatch.ts'
import { defineHandler } from '../operations/handler.ts'
import { toStatusAnswer } from '../operations/health/health-operations.ts'
import type { ServingManager } from './serving.ts'

/** A manager that may be locked, or still starting. */
export interface ManagerLifecycle {
  /** Returns null until the manager is unlocked and has started. */
  readonly serving: () => ServingManager | null
  readonly isStarting: () => boolean
  readonly open: (unlockKey: Uint8Array) => Promise<void>
  readonly events: EventStream<ManagerAnnouncement>
}

/**
 * Routes the requests of operators. Until the manager is unlocked and has started, it answers only `status`, `events`
 * and `unlock`.
 */
export function createOperatorRequestRouter({ serving, isStarting, open, events }: ManagerLifecycle): FindResponder {
  const status = () => {
    const now = serving()
    const state = isStarting() ? 'starting' : 'locked'
    return now === null
      ? ({ state, clusterId: '', nodeId: '', address: '', pid: process.pid } as const)
      : toStatusAnswer(now)
  }
  let unlocking: Promise<void> = Promise.resolve()
  const own = createDispatcher(
    [
      defineHandler(readStatus, ({ cluster }) => ({
        ...status(),
        ...(cluster === true ? { degraded: false, conditions: [], version: VERSION } : {}),
      })),
      defineHandler(
        followEvents,
        ({ follow }) =>
          (signal: AbortSignal) =>
            follow === true ? events.read({ signal }) : events.recent(),
      ),
      defineHandler(unlockManager, async ({ unlockKey }, caller) => {
        if (serving() !== null) throw new ClusterError('NOT_LOCKED', 'the manager is not locked')
        // Unlock attempts run one at a time, because the log can be opened only once.
        unlocking = unlocking
          .catch(() => undefined)
          .then(async () => {
            if (serving() !== null) return
            await open(unlockKey)
            await serving()?.recordCall({ caller, operation: unlockManager }, { kind: 'node', id: status().nodeId })
          })
        await unlocking
        return status()
      }),
    ],
    () => Promise.resolve(),
    events.announce,
  )
  const refuse: RequestResponder = () => {
    if (isStarting()) throw new ClusterError('STARTING', 'the manager is starting; try again in a moment')
    throw new ClusterError('LOCKED', 'the manager is locked; give it its unlock key with leastwise unlock')
  }
  return (path, caller) => {
    const now = serving()
    return now === null
      ? (own.find(path, caller) ?? refuse)
      : (now.operations.find(path, caller) ?? own.find(path, caller))
  }
}
