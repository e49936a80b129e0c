import type { RandomSource } from '../ports.ts'
import { randomFraction } from './backoff.ts'

/**
 * An agent whose trust bundle has changed registers again at a random moment within this time, in milliseconds. That
 * spreads the load, because a new bundle reaches all nodes at once.
 */
export const REREGISTRATION_JITTER_MS = 2000

/** Returns a uniform random duration in (0, `mostMs`], in milliseconds. */
export const pickRandomDurationUpTo = (mostMs: number, random: RandomSource): number =>
  mostMs * (1 - randomFraction(random))

/**
 * Chooses the pauses between the heartbeats of one session. The first pause is a random fraction of the period, so the
 * heartbeats of all nodes are spread evenly.
 *
 * Docker's nodes send a heartbeat at once, and then one in each period. Nodes that reconnect together after a manager's
 * restart thus stay synchronized. The manager's jitter of half a second needs minutes to separate them.
 *
 * @returns A function from the period in a heartbeat's answer to the pause after it, in milliseconds.
 */
export function createHeartbeatPauseChooser(random: RandomSource): (periodMs: number) => number {
  let first = true
  return (periodMs) => {
    if (!first) return periodMs
    first = false
    return pickRandomDurationUpTo(periodMs, random)
  }
}
