import type { ManagerPeer } from '../session-update.ts'
import { STREAM_ADDRESS } from './address.ts'

/**
 * The highest score of a manager. Each success moves the score halfway to this value. Each failure moves the score
 * halfway to the negative of this value. Docker's nodes do the same.
 */
const MAX_MANAGER_SCORE = 10

/**
 * The highest score of an address that is no longer in the list of managers. Such an address is tried after the listed
 * addresses have failed twice.
 */
const MAX_UNLISTED_MANAGER_SCORE = -3

/** The managers that a node knows, with a score for each. */
export interface ManagerPool {
  /** Returns the address to try next. `unit` is a random number in [0, 1) that chooses among equal scores. */
  readonly pick: (unit: number) => string
  readonly observe: (address: string, outcome: 'bad' | 'good') => void
  /** Adds addresses that stay in the pool permanently. */
  readonly add: (addresses: readonly string[]) => void
  /** Replaces the list of managers. Returns false, and changes nothing, if the new list is empty or unchanged. */
  readonly replace: (managers: readonly ManagerPeer[]) => boolean
}

/**
 * Creates a pool that always keeps its initial addresses. Behind NAT, the initial addresses may be the only ones that
 * this node can reach, regardless of the addresses that the managers advertise.
 */
export function createManagerPool(first: readonly [string, ...string[]]): ManagerPool {
  let given: readonly string[] = first
  let named: ReadonlySet<string> = new Set(given)
  let scores = new Map<string, number>(given.map((address) => [address, 0]))
  return {
    pick: (unit) => {
      const best = Math.max(...scores.values())
      const candidates = [...scores].filter(([, score]) => score === best).map(([address]) => address)
      return candidates[Math.floor(unit * candidates.length)] ?? first[0]
    },
    observe: (address, outcome) => {
      const score = scores.get(address)
      if (score !== undefined)
        scores.set(address, (score + (outcome === 'good' ? MAX_MANAGER_SCORE : -MAX_MANAGER_SCORE)) / 2)
    },
    add: (addresses) => {
      const fresh = addresses.filter((address) => !given.includes(address))
      given = [...given, ...fresh]
      for (const address of fresh) scores.set(address, scores.get(address) ?? 0)
    },
    replace: (managers) => {
      // Such a node opens no connection, whatever addresses a manager names.
      if (first[0] === STREAM_ADDRESS) return false
      const next = new Set(managers.map(({ address }) => address))
      if (next.size === 0 || (next.size === named.size && [...next].every((address) => named.has(address))))
        return false
      const before = scores
      scores = new Map(
        given.map((address) => [address, Math.min(before.get(address) ?? 0, MAX_UNLISTED_MANAGER_SCORE)]),
      )
      for (const address of next) scores.set(address, before.get(address) ?? 0)
      named = next
      return true
    },
  }
}
