import { type Clock, readMonotonic } from '@leastwise/base'
import { LRUCache } from '../bounded-cache.ts'
import { MAX_PROOF_TICKETS, type TicketDate } from './proof-format.ts'
import { MAX_CLOCK_AHEAD_MS, MAX_UPLOAD_AGE_MS } from './proof-freshness.ts'
import { PROOF_LIFETIME_MS } from './replay-guard.ts'
import { issuerOfTicket, parseToldTime, TIME_HEADER, uptimeOfTicket } from './time-tickets.ts'

/** A time ticket, and when it has arrived by the signer's monotonic clock. */
export interface HeldTicket {
  readonly ticket: string
  readonly arrivedAt: number
}

/** The clock of a signer. `now` is the manager's time, as far as the signer knows it. */
export interface SignerClock extends Pick<Clock, 'monotonic' | 'now'> {
  /** Returns the newest ticket of the signer's manager. */
  readonly ticket?: () => HeldTicket | null
  /**
   * Resolves when `now` is as good as it gets, or after a timeout.
   *
   * @param isDoubted - A server seems to have another time, so the manager is asked again.
   */
  readonly settled?: (isDoubted?: boolean) => Promise<void>
  /**
   * Returns a promise if a proof should wait for a better `now`.
   *
   * @param isBlind - True if no response will come back, so a wrong time cannot be corrected.
   */
  readonly readyToSign?: (isBlind: boolean) => Promise<void> | null
}

/** The time of one proof, by each clock that the signer knows. */
export interface ProofDate {
  /** The instant of signing, by the signer's monotonic clock. */
  readonly instant: number
  /** The same instant in epoch milliseconds, by the clock that is furthest behind. */
  readonly now: number
  readonly tickets: readonly TicketDate[]
}

/** Dates proofs, and learns the clocks of the servers from their responses. */
export interface ProofDating {
  /**
   * @param isBlind - True if no response will come back. Only clocks that were read recently are then used.
   */
  readonly date: (origin: string, isBlind: boolean) => ProofDate
  /** Call it with each response. Returns true if the response may be a refusal because of the time. */
  readonly learn: (origin: string, response: Response) => boolean
  /**
   * Call it if `learn` has returned true. Returns the same instant by better clocks, if the proof was refused because of
   * its time. Otherwise it returns null, and the request must not be repeated. A request that only reads gets the
   * present instant, if it is older than the verifier.
   */
  readonly redate: (origin: string, sent: SentProof, response: Response) => Promise<ProofDate | null>
  /** Whether the response refuses a proof of this instant, and comes from a verifier that has started later. */
  readonly isOlderThanVerifier: (instant: number, response: Response) => boolean
}

/** What is known about a proof that was answered. */
export interface SentProof extends ProofDate {
  readonly isUpload: boolean
  /** The instant of the first proof, if the request only reads. Otherwise it is null. */
  readonly readSince: number | null
  /** The refusals of the request so far. */
  readonly refusals: Refusal[]
}

export interface Refusal {
  /** An empty text stands for a verifier that does not tell its time. */
  readonly verifier: string
  /** The verifier's time minus the signer's monotonic time. It changes if the verifier's clock is set. */
  readonly offsetMs: number
}

/** A reading of a server's clock. */
interface ServerClock extends HeldTicket {
  /** The server's time, in epoch milliseconds. */
  readonly saidAt: number
  /** The signer's `now` at the arrival. */
  readonly heardAt: number
}

/** Two monotonic clocks differ by less than this fraction. A proof is dated earlier by it, and so is never ahead. */
const MAX_DRIFT = 0.0002
const MAX_BLIND_READING_AGE_MS = 300_000
/**
 * A request is repeated once for each clock. A balancer may give the repetition to another replica, and a verifier's
 * clock may be set again before the repetition arrives.
 */
// Limit: repetitions of one request by `http.fetch`. Beyond it: the response is returned.
const MAX_REPEATS = 4
const MAX_REMEMBERED_ORIGINS = 1000
/** With these statuses an application says that it has not acted on a request. */
const REFUSAL_STATUSES: ReadonlySet<number> = new Set([401, 403, 503])

const msSince = ({ arrivedAt }: HeldTicket, instant: number): number =>
  Math.floor(instant - arrivedAt - Math.abs(instant - arrivedAt) * MAX_DRIFT)

/** A test may replace the global `fetch` by a stub, whose answer has no headers. */
const readHeader = (response: { readonly headers?: Partial<Headers> } | undefined, name: string): string | null =>
  response?.headers?.get?.(name) ?? null

/** Whether a verifier whose time was `serverTime` at the signing has refused a proof. */
const isOutOfTime = ({ now, isUpload }: SentProof, serverTime: number): boolean =>
  now - serverTime > MAX_CLOCK_AHEAD_MS || serverTime - now > (isUpload ? MAX_UPLOAD_AGE_MS : PROOF_LIFETIME_MS)

const isSameClock = (refusal: Refusal, other: Refusal): boolean =>
  refusal.verifier === other.verifier && Math.abs(refusal.offsetMs - other.offsetMs) <= MAX_CLOCK_AHEAD_MS

export function createProofDating(clock: SignerClock): ProofDating {
  /** For each origin, the clocks of the servers behind it. The newest reading comes first. */
  const servers = new LRUCache<string, readonly ServerClock[]>({ max: MAX_REMEMBERED_ORIGINS })

  const dateAt = (instant: number, read: readonly ServerClock[]): ProofDate => {
    const tickets: TicketDate[] = []
    let now = clock.now() - Math.max(0, Math.floor(readMonotonic(clock) - instant))
    for (const server of read) {
      now = Math.min(now, server.saidAt + msSince(server, instant))
      tickets.push([server.ticket, msSince(server, instant)])
    }
    const ofManager = clock.ticket?.() ?? null
    if (ofManager !== null) tickets.push([ofManager.ticket, msSince(ofManager, instant)])
    return { instant, now, tickets }
  }

  const isOlderThanVerifier: ProofDating['isOlderThanVerifier'] = (instant, response) => {
    const told = parseToldTime(readHeader(response, TIME_HEADER))
    return told?.isRefusal === true && readMonotonic(clock) - instant > uptimeOfTicket(told.ticket)
  }
  /**
   * The process before a restart may have served the request, and a proxy can forge the refusal. So only a request that
   * changes nothing gets a later instant, and only while its first proof is valid.
   */
  const chooseInstant = ({ instant, readSince }: SentProof, response: Response): number => {
    const present = readMonotonic(clock)
    const mayBeNew = readSince !== null && present - readSince <= PROOF_LIFETIME_MS
    return mayBeNew && isOlderThanVerifier(instant, response) ? present : instant
  }

  return {
    isOlderThanVerifier,
    date: (origin, isBlind) => {
      const isRecent = ({ heardAt }: ServerClock): boolean => Math.abs(clock.now() - heardAt) < MAX_BLIND_READING_AGE_MS
      const read = servers.get(origin) ?? []
      return dateAt(readMonotonic(clock), isBlind ? read.filter(isRecent) : read)
    },
    learn: (origin, response: Response | undefined) => {
      const status = response?.status ?? 0
      const told = parseToldTime(readHeader(response, TIME_HEADER))
      if (told === null) return status === 401
      const { ticket, saidAt } = told
      const others = (servers.get(origin) ?? []).filter((one) => issuerOfTicket(one.ticket) !== issuerOfTicket(ticket))
      const reading = { ticket, saidAt, arrivedAt: readMonotonic(clock), heardAt: clock.now() }
      servers.set(origin, [reading, ...others].slice(0, MAX_PROOF_TICKETS - 1))
      return told.isRefusal && REFUSAL_STATUSES.has(status)
    },
    redate: async (origin, sent, response) => {
      const told = parseToldTime(readHeader(response, TIME_HEADER))
      if (told === null && sent.refusals.length > 0) return null
      const refusal = {
        verifier: issuerOfTicket(told?.ticket ?? ''),
        offsetMs: (told?.saidAt ?? 0) - readMonotonic(clock),
      }
      if (sent.refusals.some((earlier) => isSameClock(earlier, refusal))) return null
      sent.refusals.push(refusal)
      if (sent.refusals.length > MAX_REPEATS) return null
      if (told !== null) return dateAt(chooseInstant(sent, response), servers.get(origin) ?? [])
      // The server does not tell its time. Its header `Date` is only a hint, because a proxy may have written it. The
      // manager's time decides.
      const hinted = Date.parse(readHeader(response, 'date') ?? '') - (readMonotonic(clock) - sent.instant)
      const isDoubted = isOutOfTime(sent, hinted)
      if (isDoubted) servers.delete(origin)
      await clock.settled?.(isDoubted)
      const next = dateAt(sent.instant, [])
      return isOutOfTime(sent, next.now) && (isDoubted || !servers.has(origin)) ? next : null
    },
  }
}
