import { SwarmError } from '../errors.ts'
import type { Clock } from '../ports.ts'
import type { SwarmManager } from './port.ts'
import type { Session, SessionRegistry } from './sessions.ts'

// Specification: rules of a session
// - heartbeats: `Heartbeat` answers with the time to the next one: 5 s give or take 0.5 s, and more if the manager has
//   over 10,000 nodes. After three periods without one the session ends with NOT_FOUND.

/**
 * The shortest pause between two checks of all sessions, in milliseconds. It limits the work when many nodes fail in
 * quick succession.
 */
const SHORTEST_SLEEP_MS = 100

const sessionLostError = (): SwarmError => new SwarmError('SESSION_UNKNOWN', 'heartbeats stopped, open a new session')

/** Monitors the heartbeats of the nodes that have an open session stream. */
export interface HeartbeatMonitor {
  readonly add: (session: Session) => void
  /** Ends the session of a node that has disconnected. */
  readonly leave: (nodeId: string) => void
}

/** Ends a session when its stream ends or its heartbeats stop. All sessions share one timer. */
export function createHeartbeatMonitor(
  { presence }: Pick<SwarmManager, 'presence'>,
  { clock, sessions }: { readonly clock: Clock; readonly sessions: SessionRegistry },
): HeartbeatMonitor {
  const connected = new Map<string, Session>()
  let sleep: { readonly until: number; readonly stop: AbortController } | null = null

  /** The sessions whose last heartbeat has a later time than the clock, and the deadline that replaces theirs. */
  const setBack = new WeakMap<Session, { readonly heardAt: number; readonly deadline: number }>()
  /** If the clock was set back, the wait for a heartbeat starts again. It does not grow by the size of the step. */
  const deadlineOf = (session: Session, now: number): number => {
    const [deadline, heardAt] = [sessions.deadline(session) ?? Infinity, session.heardAt?.() ?? now]
    const known = setBack.get(session)
    const current = known?.heardAt === heardAt ? known.deadline : deadline
    if (heardAt <= now) return current
    const restarted = Math.min(current, now + (deadline - heardAt))
    setBack.set(session, { heardAt, deadline: restarted })
    return restarted
  }

  /** Ends the overdue sessions, and returns the time of the next check. */
  const expireSessions = (now: number): number => {
    let next = Infinity
    for (const session of connected.values()) {
      const deadline = deadlineOf(session, now)
      if (now <= deadline) next = Math.min(next, deadline)
      else if (sessions.end(session, sessionLostError())) presence?.(session.nodeId, 'down', session.heardAt?.())
    }
    return next
  }
  const watch = async (): Promise<void> => {
    for (;;) {
      const now = clock.now()
      let until = now + SHORTEST_SLEEP_MS
      try {
        until = Math.max(until, expireSessions(now) + 1)
      } catch {
        // The application's `presence` callback threw for one node. The other sessions are checked after the shortest
        // pause.
      }
      if (connected.size === 0) break
      const stop = new AbortController()
      sleep = { until, stop }
      try {
        await clock.sleep(until - now, { signal: stop.signal })
      } catch {
        if (!stop.signal.aborted) break
      }
    }
    sleep = null
  }
  return {
    add: (session) => {
      connected.set(session.nodeId, session)
      presence?.(session.nodeId, 'ready')
      if (sleep === null) void watch()
      else if ((sessions.deadline(session) ?? Infinity) < sleep.until) sleep.stop.abort()
    },
    leave: (nodeId) => {
      const session = connected.get(nodeId)
      connected.delete(nodeId)
      if (connected.size === 0) sleep?.stop.abort()
      if (session !== undefined && sessions.end(session, sessionLostError())) presence?.(nodeId, 'disconnected')
    },
  }
}
