// Each signature of a KMS costs money, and may fail. So a server keeps its last lists for the requests of its machines.

import { asError } from '@leastwise/base'
import { emitWarning, waitAtMost } from '@leastwise/base/node'
import { type ListHistory, type ListStep, markOf } from './list-history.ts'

/** The machines turn to another server while their list is still valid. */
// Limit (Certificates): age of a list that a server gives while the `Signer` of its root fails | $ | it delivers no secrets
const MAX_AGE_MS = 82_800_000
// Limit (Certificates): wait of a machine's request for a list from a `Signer` | $ | it gets the last list if that is still true, or else fails. The signing goes on
const WAIT_MS = 10_000
/** After a failure, the signer rests for this much real time: with a list to give, and without one. */
const REST_MS = { withList: 60_000, without: 1000 }
/** A machine chooses the list that it wants continued, so only this many continuations stay in memory. */
export const MAX_REUSED = 64

interface MarkedList {
  readonly mark: string
  readonly list: string
}

interface KeptList extends MarkedList {
  readonly at: number
  /** Rises with each request for a signature. */
  readonly turn: number
}

type Since = (held: string) => Promise<MarkedList>

interface KeptLists {
  /** Answers the request of a machine. */
  readonly since: Since
  /** Signs the whole list for the host, without a time limit, and keeps it for the machines. */
  readonly signWhole: () => Promise<MarkedList>
}

async function inTime(signing: Promise<MarkedList>): Promise<MarkedList> {
  const ended: { list?: MarkedList } = {}
  const noted = signing.then((list) => (ended.list = list))
  await waitAtMost(noted, WAIT_MS)
  if (ended.list !== undefined) return ended.list
  throw new DOMException(`the signer of the root has had no result in ${WAIT_MS / 1000} seconds`, 'TimeoutError')
}

/**
 * Lets `sign` run once an hour for an unchanged list. If it fails, an older list with the same content takes its place.
 *
 * @param current - Records the present state in `history`.
 */
export function keepLists(
  sign: Since,
  history: ListHistory,
  current: () => { readonly step: ListStep; readonly now: number },
): KeptLists {
  /** The last list for each base. The whole list has none. */
  const kept = new Map<ListStep | undefined, KeptList>()
  let turns = 0
  let failure = { error: undefined as unknown, at: -Infinity }

  /** Returns the kept list for this base, if its holder would lack no eviction and no root. */
  const stillTrue = (base?: ListStep): MarkedList | undefined => {
    const { now } = current()
    const list = kept.get(base)
    if (list === undefined || now < list.at || now - list.at >= MAX_AGE_MS) return undefined
    const step = history.baseOf(list.mark, now)
    return step !== undefined && history.entries(step).length === 0 ? list : undefined
  }
  const ofThisHour = (base?: ListStep): MarkedList | undefined => {
    const { step, now } = current()
    const list = stillTrue(base)
    return list?.mark === markOf(step, now) ? list : undefined
  }
  const signAndKeep = async (held: string, base?: ListStep): Promise<MarkedList> => {
    const at = current().now
    const turn = ++turns
    const list = await sign(held)
    // A late signature must not replace a newer list.
    if (turn < (kept.get(base)?.turn ?? 0)) return list
    if (kept.size >= MAX_REUSED) for (const other of kept.keys()) if (other !== undefined) kept.delete(other)
    kept.set(base, { ...list, at, turn })
    // A machine that restarts during an outage needs the whole list.
    if (base !== undefined && ofThisHour() === undefined) signAndKeep('').catch(() => undefined)
    return list
  }

  const since: Since = async (held) => {
    const base = history.baseOf(held, current().now)
    const spare = (): MarkedList | undefined => stillTrue(base) ?? stillTrue()
    const rests = (): boolean => performance.now() - failure.at < (spare() ? REST_MS.withList : REST_MS.without)
    try {
      if (!rests()) return ofThisHour(base) ?? (await inTime(signAndKeep(held, base)))
    } catch (error) {
      // The requests that have waited together count as one.
      if (!rests()) {
        failure = { error, at: performance.now() }
        if (spare())
          emitWarning(
            `the server gives its last list of evictions, and cannot sign a new one: ${asError(error).message}`,
          )
      }
    }
    const list = spare()
    if (list === undefined) throw failure.error
    return list
  }
  return { since, signWhole: async () => await signAndKeep('') }
}
