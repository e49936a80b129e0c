// TLS checks the expiry of a certificate only at the handshake. So a stolen key could keep a connection for ever. One
// timer here closes each connection when its peer's certificate expires, and can ask it to finish shortly before.

import type { TLSSocket } from 'node:tls'
import { cutConnection } from './cut-connection.ts'

/**
 * Options of {@link endWithCertificate}: an additional deadline, and a function that closes the connection gracefully.
 */
export interface EndingPlan {
  /** The connection is also destroyed after this time, in epoch milliseconds. */
  readonly latest: number
  /**
   * Asks the connection to close after its requests. It is called once, some time before the connection is destroyed.
   */
  readonly finish: (socket: TLSSocket) => void
}

interface Ending {
  /** The last time at which the peer's certificate is valid, in epoch milliseconds. */
  notAfter: number
  now: () => number
  readonly latest: number
  finish: EndingPlan['finish'] | null
  /** How long before the end `finish` is called, in milliseconds. */
  readonly noticeMs: number
}

/**
 * How long before its end a connection is asked to close. The notice is at most half of the time that a new connection
 * has left, because the peer may present the same certificate on the next connection.
 */
const DRAIN_NOTICE_MS = 600_000

/** With a shorter notice, a connection is not asked to close, because its successor would be asked at once too. */
const SHORTEST_NOTICE_MS = 500

const endings = new Map<TLSSocket, Ending>()

/**
 * The longest pause between two checks of all connections, in milliseconds. So a clock that is set forward is noticed
 * too. A check is cheap, even with thousands of connections.
 */
const LONGEST_PAUSE_MS = 5000
let nextSweep: { readonly at: number; readonly timer: NodeJS.Timeout } | null = null

/**
 * Returns the time until the connection is asked to close. If that is not pending, returns the time until its end. The
 * end is one millisecond after the last valid time.
 */
const dueInMs = ({ notAfter, latest, now, finish, noticeMs }: Ending): number =>
  Math.min(notAfter, latest) + 1 - now() - (finish === null ? 0 : noticeMs)

function sweepConnections(): void {
  clearTimeout(nextSweep?.timer)
  nextSweep = null
  let soonestMs = LONGEST_PAUSE_MS
  for (const [socket, ending] of endings) {
    // A connection is due twice: first for the request to close, which clears `finish`, and then for its end.
    const { finish } = ending
    if (finish !== null && dueInMs(ending) <= 0) {
      ending.finish = null
      finish(socket)
    }
    const leftMs = dueInMs(ending)
    if (leftMs <= 0) cutConnection(socket)
    else soonestMs = Math.min(soonestMs, leftMs)
  }
  if (endings.size > 0) scheduleSweep(soonestMs)
}

/** Schedules a check of all connections, unless an earlier check is scheduled. */
function scheduleSweep(ms: number): void {
  const now = performance.now()
  // An overdue timer is neither cleared nor relied on. It may be a fake timer of an application's test, which never
  // fires.
  if (nextSweep !== null && nextSweep.at > now) {
    if (nextSweep.at <= now + ms) return
    clearTimeout(nextSweep.timer)
  }
  nextSweep = { at: now + ms, timer: setTimeout(sweepConnections, ms).unref() }
}

/**
 * Closes a connection, with all its open requests, when the peer's certificate expires. The holder of that
 * certificate's key has no identity from then on. A second call replaces the expiry and the clock, but keeps the first
 * plan.
 */
export function endWithCertificate(socket: TLSSocket, notAfter: number, now: () => number, plan?: EndingPlan): void {
  if (socket.destroyed) return
  const ending = endings.get(socket) ?? trackConnection(socket, { notAfter, now }, plan)
  ending.notAfter = notAfter
  ending.now = now
  scheduleSweep(Math.min(Math.max(dueInMs(ending), 0), LONGEST_PAUSE_MS))
}

function trackConnection(
  socket: TLSSocket,
  { notAfter, now }: Pick<Ending, 'notAfter' | 'now'>,
  plan?: EndingPlan,
): Ending {
  const latest = plan?.latest ?? Infinity
  const noticeMs = Math.min(DRAIN_NOTICE_MS, Math.floor((Math.min(notAfter, latest) - now()) / 2))
  const finish = noticeMs < SHORTEST_NOTICE_MS ? null : (plan?.finish ?? null)
  const ending = { notAfter, now, latest, finish, noticeMs }
  endings.set(socket, ending)
  socket.once('close', () => {
    endings.delete(socket)
    // Without connections, a sweep only stops the timer.
    if (endings.size === 0) sweepConnections()
  })
  return ending
}

/** Returns a clock that shows `now` at present, and advances with the system clock. */
export function clockAt(now: number): () => number {
  const aheadMs = now - Date.now()
  return () => Date.now() + aheadMs
}
