import { AsyncResource } from 'node:async_hooks'

/**
 * Queues a call under `queueName`, and calls `begin` when it is the call's turn. The returned function removes the call
 * from the queue, unless the call is already at the front.
 */
export type EnqueueCall = (queueName: string, begin: () => void) => () => void

/**
 * Starts one call from each queue in each turn of the event loop. A peer that sends many calls thus delays only itself.
 * A call never starts in the turn in which its request arrived. So a call can safely reset streams, which is unsafe
 * while the peer's input is being processed.
 */
export function createCallQueues(): EnqueueCall {
  /**
   * For each queue, the call that starts in the next turn of the event loop. `others` holds the remaining calls of each
   * queue.
   */
  let first = new Map<string, () => void>()
  const others = new Map<string, Set<() => void>>()

  // A turn begins the calls of all peers, so it must not have the async context of one connection.
  const turn: () => void = AsyncResource.bind(() => {
    const now = first
    first = new Map()
    for (const queueName of now.keys()) {
      const waiting = others.get(queueName)
      const [next] = waiting ?? []
      if (next === undefined) others.delete(queueName)
      else {
        waiting?.delete(next)
        first.set(queueName, next)
      }
    }
    if (first.size > 0) setImmediate(turn)
    for (const begin of now.values()) begin()
  })

  return (queueName, begin) => {
    if (first.has(queueName)) others.set(queueName, (others.get(queueName) ?? new Set<() => void>()).add(begin))
    else {
      if (first.size === 0) setImmediate(turn)
      first.set(queueName, begin)
    }
    return () => {
      others.get(queueName)?.delete(begin)
    }
  }
}
