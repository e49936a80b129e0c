import type { AgentEvent, ServiceIdentityCalls } from '@leastwise/swarm'
import type { IdentityFeed } from '../identities/identity-feed.ts'

/** The failed sessions, beyond one for each manager, after which a request for an identity no longer waits. */
const EXTRA_FAILURES = 2

/** Tells the identities of a node when a session begins, and when no manager can be reached. */
export function connectIdentitiesToSessions({ connect }: IdentityFeed, managerCount: number) {
  let failures = 0
  // Events pass through a queue. So the calls of a session can arrive before the event about the end of the previous one.
  let current: ServiceIdentityCalls | null = null
  return {
    onCalls: (calls: ServiceIdentityCalls, ended: AbortSignal): void => {
      if (ended.aborted) return
      current = calls
      failures = 0
      connect(calls)
      ended.addEventListener('abort', () => {
        if (current !== calls) return
        current = null
        connect('connecting')
      })
    },
    onEvent: ({ type }: AgentEvent): void => {
      if (current !== null) return
      if (type === 'session') connect('connecting')
      if (type !== 'disconnected') return
      failures += 1
      if (failures >= managerCount + EXTRA_FAILURES) connect('unreachable')
    },
  }
}
