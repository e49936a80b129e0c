import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { type Clock, readMonotonic } from '@leastwise/base'
import { createStepDetector } from '@leastwise/swarm/step-detector.ts'
import type { TicketDate } from './proof-format.ts'

// A time ticket is a reading of a verifier's monotonic clock, as `VERIFIER.MILLISECONDS.MAC`. A signer dates a proof by
// adding the time since the ticket has arrived. Only the process that has issued a ticket can read it. A proxy can delay
// a ticket, which makes a proof older. It cannot make a ticket for a later time.

/** The response header in which a verifier tells its time. */
export const TIME_HEADER = 'leastwise-time'

const TICKET_PATTERN = /^([\w-]{8})\.(\d{1,15})\.([\w-]{16})$/
const TIME_HEADER_PATTERN = /^(refused|accepted) (\d{1,15}) (\S+)$/

/** What a verifier tells a signer whose proof does not fit its clock. */
export interface ToldTime {
  /** True if the proof was refused only because of its time. */
  readonly isRefusal: boolean
  /** The time of the verifier, in epoch milliseconds. */
  readonly saidAt: number
  readonly ticket: string
}

export const isTimeTicket = (text: string): boolean => TICKET_PATTERN.test(text)

/** Returns the part of a ticket that is the same in each ticket of one verifier. */
export const issuerOfTicket = (ticket: string): string => ticket.slice(0, 8)

/** Returns for how many milliseconds a verifier had run when it issued this ticket. */
export const uptimeOfTicket = (ticket: string): number => Number(TICKET_PATTERN.exec(ticket)?.[2])

export const formatToldTime = ({ isRefusal, saidAt, ticket }: ToldTime): string =>
  `${isRefusal ? 'refused' : 'accepted'} ${Math.floor(saidAt)} ${ticket}`

/** Returns null for a header that is missing or malformed. */
export function parseToldTime(header: string | null): ToldTime | null {
  if (header === null) return null
  const [, verdict, saidAt, ticket = ''] = TIME_HEADER_PATTERN.exec(header) ?? []
  return isTimeTicket(ticket) ? { isRefusal: verdict === 'refused', saidAt: Number(saidAt), ticket } : null
}

/** The time tickets of one verifier. */
export interface TicketIssuer {
  readonly issue: () => string
  /**
   * Returns when a proof was made, by the verifier's monotonic clock. Returns null if the proof has no valid ticket of
   * this verifier, or was made before its start.
   */
  readonly date: (dates: readonly TicketDate[] | undefined) => number | null
}

export function createTicketIssuer(clock: Pick<Clock, 'monotonic' | 'now'>): TicketIssuer {
  const startedAt = readMonotonic(clock)
  const name = randomBytes(6).toString('base64url')
  const detectStep = createStepDetector(clock)
  let key = randomBytes(32)
  const macOf = (uptime: string): string => {
    // A step forward may be a suspension, in which a proof has aged unnoticed. So it ends all tickets.
    if (detectStep() > 0) key = randomBytes(32)
    return createHmac('sha256', key).update(uptime).digest('base64url').slice(0, 16)
  }
  return {
    issue: () => {
      const uptime = String(Math.max(0, Math.floor(readMonotonic(clock) - startedAt)))
      return `${name}.${uptime}.${macOf(uptime)}`
    },
    date: (dates = []) => {
      for (const [ticket, sinceMs] of dates) {
        const [, issuer, uptime = '', mac = ''] = TICKET_PATTERN.exec(ticket) ?? []
        if (issuer !== name || !timingSafeEqual(Buffer.from(mac), Buffer.from(macOf(uptime)))) continue
        if (Number(uptime) + sinceMs >= 0) return startedAt + Number(uptime) + sinceMs
      }
      return null
    },
  }
}
