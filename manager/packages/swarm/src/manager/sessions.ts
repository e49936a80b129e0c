import { createId } from '@leastwise/tokens/id.ts'
import { SwarmError } from '../errors.ts'
import type { RandomSource } from '../ports.ts'

/** The time between two heartbeats, in milliseconds, as in Docker's dispatcher. */
export const HEARTBEAT_PERIOD_MS = 5000

/**
 * Above this number of nodes the heartbeat period grows, so that the manager's total work for heartbeats stays the
 * same.
 */
const MAX_NODES_AT_BASE_HEARTBEAT_PERIOD = 10_000

/** The manager makes each heartbeat period up to this much shorter or longer, in milliseconds. */
export const HEARTBEAT_SPREAD_MS = 500

/** A node is down after this many periods without a heartbeat. */
export const HEARTBEAT_GRACE = 3

/** A node may register this many times within {@link REGISTRATION_WINDOW_MS}. */
// Limit: sessions that a node opens. Allowed: `MAX_REGISTRATIONS` within 8 seconds. Beyond it: `REGISTRATION_LIMIT`.
export const MAX_REGISTRATIONS = 3

/** The window of the registration limit, in milliseconds. */
export const REGISTRATION_WINDOW_MS = 8000

/**
 * How long a node waits for its assignments if it registers while its last session still seems active, in milliseconds.
 * That session may belong to another process with the same identity. Such a process reconnects within this time.
 */
export const RIVAL_WAIT_MS = 5000

/** The active session of one node. */
export interface Session {
  readonly nodeId: string
  readonly sessionId: string
  /** Aborts when the session ends: replaced, expired or released. */
  readonly signal: AbortSignal
  /** The time of the last heartbeat. */
  readonly heardAt?: () => number
  /**
   * Whether a second process uses the node's identity. The result is `certain` after two processes have connected
   * alternately. The result is `possible` if this session replaced an active session that the connecting process did
   * not know. That result lasts for 5 seconds.
   */
  readonly rival?: (now: number) => 'certain' | 'possible' | null
}

/** One row of {@link SessionRegistry.list}. */
export interface SessionRow {
  readonly nodeId: string
  readonly sessionId: string
  readonly registeredAt: number
  readonly lastHeartbeatAt: number
}

/** The connected nodes, with one session for each. Times are epoch milliseconds. */
export interface SessionRegistry {
  /**
   * Opens a session and ends the node's previous one.
   *
   * @param last - The last session that the node knows. This id distinguishes a reconnecting node from a second process
   * with its identity.
   * @throws {@link SwarmError} `REGISTRATION_LIMIT` when the node has just registered too often.
   */
  readonly register: (nodeId: string, now: number, last?: string) => Session
  /**
   * Records a heartbeat.
   *
   * @returns When to send the next heartbeat, in milliseconds from now.
   * @throws {@link SwarmError} `SESSION_UNKNOWN`
   */
  readonly beat: (nodeId: string, sessionId: string, now: number) => number
  /**
   * Returns the active session with this id.
   *
   * @throws {@link SwarmError} `SESSION_UNKNOWN` when the node has no session, or its session has another id.
   */
  readonly find: (nodeId: string, sessionId: string) => Session
  /** Returns the time at which the session expires without a heartbeat, or `null` if it has ended. */
  readonly deadline: (session: Session) => number | null
  /** Ends a session. Its streams end with the error `reason`. Returns whether the session was still active. */
  readonly end: (session: Session, reason: SwarmError) => boolean
  readonly list: () => readonly SessionRow[]
}

/** Settings of {@link createSessionRegistry}; durations in milliseconds. */
export interface SessionRegistryOptions {
  readonly random: RandomSource
  /** The time between two heartbeats. The default is 5 seconds. */
  readonly periodMs?: number
  /** The maximum random deviation of a heartbeat period. The default is 500 ms. */
  readonly spreadMs?: number
}

/** Called when a session has ended, with the reason. */
type SessionEndListener = (session: Session, reason: unknown) => void

/** The session of one node. Its signal is created on first use. */
class RegisteredSession implements Session {
  readonly nodeId: string
  readonly sessionId: string
  readonly registeredAt: number
  lastHeartbeatAt: number
  periodMs: number
  /** A pseudo-random number from 0 to 65,535 that selects the next heartbeat period within its range. */
  spread: number
  /** The ids of the earlier sessions that this session has replaced, directly or indirectly. */
  readonly replaced: readonly string[]
  /** True after the first heartbeat, which shows that the node's process is running and knows this session. */
  hasHeartbeat = false
  /** True if this process reconnects after a second running process with the same identity has replaced its session. */
  readonly isReturn: boolean
  rivalPossibleUntil: number
  endListeners: readonly SessionEndListener[] = NO_LISTENERS
  #controller: AbortController | null = null
  #end: { readonly reason: SwarmError } | null = null

  constructor(
    given: Pick<
      RegisteredSession,
      'rivalPossibleUntil' | 'isReturn' | 'nodeId' | 'periodMs' | 'registeredAt' | 'replaced' | 'sessionId' | 'spread'
    >,
  ) {
    this.nodeId = given.nodeId
    this.sessionId = given.sessionId
    this.registeredAt = given.registeredAt
    this.lastHeartbeatAt = given.registeredAt
    this.periodMs = given.periodMs
    this.spread = given.spread
    this.replaced = given.replaced
    this.isReturn = given.isReturn
    this.rivalPossibleUntil = given.rivalPossibleUntil
  }
  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController()
      if (this.#end !== null) this.#controller.abort(this.#end.reason)
    }
    return this.#controller.signal
  }
  heardAt(): number {
    return this.lastHeartbeatAt
  }
  rival(now: number): 'certain' | 'possible' | null {
    if (this.isReturn) return this.hasHeartbeat ? 'certain' : 'possible'
    // If the clock was set back, the wait starts again. It does not grow by the size of the step.
    this.rivalPossibleUntil = Math.min(this.rivalPossibleUntil, now + RIVAL_WAIT_MS)
    return now < this.rivalPossibleUntil ? 'possible' : null
  }
  end(reason: SwarmError): void {
    this.#end = { reason }
    this.#controller?.abort(reason)
    for (const listener of this.endListeners) listener(this, reason)
  }
}

const NO_LISTENERS: readonly SessionEndListener[] = []

/**
 * Calls the listener when a session ends. For a session from the application's own registry, this function listens to
 * the session's abort signal. Built-in sessions call the listener directly.
 */
export function onSessionEnd(session: Session, listener: SessionEndListener): void {
  if (session instanceof RegisteredSession) session.endListeners = [...session.endListeners, listener]
  else
    session.signal.addEventListener('abort', () => {
      listener(session, session.signal.reason)
    })
}

interface RegistrationAttempts {
  windowStart: number
  count: number
}

/** The number of replaced sessions whose ids an active session keeps. */
const MAX_REPLACED_SESSION_IDS = 8

/** Creates an empty registry. It has no clock and starts no timers. */
export function createSessionRegistry(options: SessionRegistryOptions): SessionRegistry {
  const { random, periodMs = HEARTBEAT_PERIOD_MS, spreadMs = HEARTBEAT_SPREAD_MS } = options
  const entries = new Map<string, RegisteredSession>()
  /** The registration attempts of each node, with the oldest time window first. */
  const attempts = new Map<string, RegistrationAttempts>()

  /**
   * Returns the random seed for a session's heartbeat periods. The seed is drawn once for each session, because system
   * randomness for each heartbeat would double the cost of a heartbeat.
   */
  const randomSpread = (): number => {
    const [high = 0, low = 0] = random.bytes(2)
    return (high << 8) | low
  }
  /** Returns the next pseudo-random value. The sequence visits all 65,536 values before it repeats one. */
  const nextSpread = (spread: number): number => (spread * 40_501 + 12_345) & 0xffff

  const admit = (nodeId: string, now: number): void => {
    const isOver = ({ windowStart }: RegistrationAttempts): boolean =>
      now - windowStart >= REGISTRATION_WINDOW_MS || now < windowStart
    const known = attempts.get(nodeId)
    if (known === undefined || isOver(known)) {
      attempts.delete(nodeId)
      // Remove expired windows, so that nodes which have left use no memory.
      for (const [id, window] of attempts) {
        if (!isOver(window)) break
        attempts.delete(id)
      }
      attempts.set(nodeId, { windowStart: now, count: 1 })
      return
    }
    if (known.count >= MAX_REGISTRATIONS)
      throw new SwarmError('REGISTRATION_LIMIT', 'node registers too often, wait some seconds before the next session')
    known.count += 1
  }

  /** One error is shared, because each node asks for an unknown session after a restart, and a stack trace is slow. */
  const unknown = new SwarmError('SESSION_UNKNOWN', 'node is not registered with this session, open a new one')
  const entryOf = (nodeId: string, sessionId: string): RegisteredSession => {
    const entry = entries.get(nodeId)
    if (entry?.sessionId !== sessionId) throw unknown
    return entry
  }

  const end = (session: Session, reason: SwarmError): boolean => {
    const entry = entries.get(session.nodeId)
    if (entry?.sessionId !== session.sessionId) return false
    entries.delete(session.nodeId)
    entry.end(reason)
    return true
  }

  return {
    register: (nodeId, now, last = '') => {
      admit(nodeId, now)
      const before = entries.get(nodeId)
      const isReturn = before?.hasHeartbeat === true && before.replaced.includes(last)
      const isKnown = before === undefined || before.sessionId === last || before.replaced.includes(last)
      if (before !== undefined)
        end(before, new SwarmError('SESSION_REPLACED', 'node has registered again, go on with the newer session'))
      const session = new RegisteredSession({
        nodeId,
        sessionId: createId(random),
        registeredAt: now,
        isReturn,
        periodMs: periodMs + spreadMs,
        spread: randomSpread(),
        replaced: before === undefined ? [] : [...before.replaced, before.sessionId].slice(-MAX_REPLACED_SESSION_IDS),
        rivalPossibleUntil: isKnown ? -Infinity : now + RIVAL_WAIT_MS,
      })
      entries.set(nodeId, session)
      return session
    },
    beat: (nodeId, sessionId, now) => {
      const entry = entryOf(nodeId, sessionId)
      entry.lastHeartbeatAt = now
      entry.hasHeartbeat = true
      entry.spread = nextSpread(entry.spread)
      const share = Math.max(1, entries.size / MAX_NODES_AT_BASE_HEARTBEAT_PERIOD)
      entry.periodMs = Math.round(share * (periodMs + spreadMs * (entry.spread / 32_767.5 - 1)))
      return entry.periodMs
    },
    find: entryOf,
    deadline: (session) => {
      const entry = entries.get(session.nodeId)
      return entry?.sessionId === session.sessionId ? entry.lastHeartbeatAt + entry.periodMs * HEARTBEAT_GRACE : null
    },
    end,
    list: () =>
      [...entries.values()].map(({ nodeId, sessionId, registeredAt, lastHeartbeatAt }) => ({
        nodeId,
        sessionId,
        registeredAt,
        lastHeartbeatAt,
      })),
  }
}
