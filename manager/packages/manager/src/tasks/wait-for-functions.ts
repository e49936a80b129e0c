import { type Clock, createDeadline } from '@leastwise/base'
import { membership as life } from '@leastwise/membership/membership/membership.ts'
import { changedNodes } from '@leastwise/membership/membership/membership-state.ts'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'
import type { ClusterStore } from '../state/store.ts'
import { hasNoHandlersYet, type NodePresenceLookup } from './node-fit.ts'

/**
 * The longest wait while no ready node has a task handler. Other managers report the state of their nodes twice a
 * second.
 */
const WAIT_FOR_FIRST_HANDLER_MS = 1_000
/**
 * The longest wait when some ready node already has a task handler. In that case, waiting only helps to spread tasks
 * over more nodes.
 */
const WAIT_FOR_MORE_HANDLERS_MS = 100

/**
 * Returns a function that waits for nodes to report their first task handler. A program may create a task right after
 * calling `node.run`. Without the wait, that task could be assigned to another node that never calls `node.run`. The
 * returned function waits only once for each node.
 */
export function createHandlerRegistrationWaiter(
  store: Pick<ClusterStore, 'state'>,
  presence: NodePresenceLookup & Pick<PresenceTracker, 'untilChange'>,
  clock: Clock,
): () => Promise<void> {
  let waitedFor: ReadonlySet<string> = new Set()
  const lacks = (id: string): boolean => presence.get(id) === 'ready' && hasNoHandlersYet(presence.abilitiesOf(id))
  return async () => {
    const hosts = [...changedNodes(life.initial, store.state().membership)].filter(
      (id) => presence.get(id) === 'ready' && Array.isArray(presence.abilitiesOf(id)?.handlers),
    )
    const lacking = hosts.filter(lacks)
    const awaited = lacking.filter((id) => !waitedFor.has(id))
    if (hosts.length > 1 && awaited.length > 0) {
      const waitUntil = async (isOver: () => boolean, ms: number): Promise<void> => {
        using deadline = createDeadline(undefined, ms, clock)
        while (!isOver() && !deadline.signal.aborted) await presence.untilChange(deadline.signal)
      }
      if (lacking.length === hosts.length) await waitUntil(() => !lacking.every(lacks), WAIT_FOR_FIRST_HANDLER_MS)
      await waitUntil(() => !awaited.some(lacks), WAIT_FOR_MORE_HANDLERS_MS)
    }
    waitedFor = new Set(hosts.length > 1 ? lacking : [])
  }
}
