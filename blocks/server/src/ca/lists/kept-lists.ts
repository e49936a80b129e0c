// If a key management service (KMS) has the root's key, each signature costs money, and may fail. So a server reuses
// its signed eviction lists, but only while they lack no eviction and no root. Without such a list, a failure of the
// signer fails the request.
//
// The terms, for a machine that holds version 7 of the list while the CA is at version 9:
// - A step is one version, such as 7.
// - A mark is the text by which the machine names step 7. It also has the hour in which that list was signed.
// - The base is the step that the mark names. The machine gets a continuation: only the entries of steps 8 and 9.
// - Without a known base, it gets the whole list. So the base `undefined` stands for the whole list.
// - A kept list of either kind is up to date if the CA has added no entry since it was signed.

import { asError, timeoutError } from '@leastwise/base'
import { waitAtMost } from '@leastwise/base/node/clock.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { type ListHistory, type ListStep, markOf } from './list-history.ts'

/** This is an hour less than the life of a list, so the machines turn to another server while theirs is valid. */
// Limit: age of a list that a server gives while the `Signer` of its root fails. Beyond it: it delivers no secrets.
const MAX_AGE_MS = 82_800_000
// Limit: wait of a machine's request for a list from a `Signer`.
// Beyond it: it gets the last list if that is still true, or else fails. The signing goes on.
const WAIT_MS = 10_000
/** How long a failed signer is not asked again, in real time. It depends on whether a kept list can answer. */
const REST_MS = { withList: 60_000, without: 1000 }
/** A machine chooses the list that it wants continued, so only this many continuations stay in memory. */
export const MAX_REUSED = 64
/** This mark names no step, so it asks for the whole list. */
const NO_MARK = ''

interface MarkedList {
  readonly mark: string
  readonly list: string
}

interface KeptList extends MarkedList {
  readonly at: number
  /** The requests for a signature are numbered in their order, and this is the number for this list. */
  readonly requestNumber: number
}

type Since = (heldMark: string) => Promise<MarkedList>

interface KeptLists {
  /** Answers the request of a machine. */
  readonly since: Since
  /** Signs the whole list for the application, without a time limit, and keeps it for the machines. */
  readonly signWhole: () => Promise<MarkedList>
}

async function withTimeLimit(signing: Promise<MarkedList>): Promise<MarkedList> {
  const outcome: { list?: MarkedList } = {}
  const settled = signing.then((list) => (outcome.list = list))
  await waitAtMost(settled, WAIT_MS)
  if (outcome.list !== undefined) return outcome.list
  throw timeoutError('SIGNER_FAILED', `the signer of the root has had no result in ${WAIT_MS / 1000} seconds`)
}

/** Returns the kept list that can answer a request without the signer, if there is one. */
type FallbackList = () => MarkedList | undefined

interface SignerFailures {
  /** Whether the last failure is so recent that the signer is not asked again yet. */
  readonly isResting: (fallbackList: FallbackList) => boolean
  /** Begins a rest. It warns if a kept list hides the failure from the machine. */
  readonly note: (error: unknown, fallbackList: FallbackList) => void
  readonly lastError: () => unknown
}

function trackSignerFailures(): SignerFailures {
  let lastFailure = { error: undefined as unknown, at: -Infinity }
  const isResting: SignerFailures['isResting'] = (fallbackList) => {
    const restMs = fallbackList() === undefined ? REST_MS.without : REST_MS.withList
    return performance.now() - lastFailure.at < restMs
  }
  return {
    isResting,
    note: (error, fallbackList) => {
      // The requests that have waited together count as one.
      if (isResting(fallbackList)) return
      lastFailure = { error, at: performance.now() }
      if (fallbackList() !== undefined)
        emitWarning(
          `the server gives its last list of evictions, and cannot sign a new one: ${asError(error).message}`,
          { code: 'LEASTWISE_EVICTIONS_NOT_SIGNED' },
        )
    },
    lastError: () => lastFailure.error,
  }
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
  /** The last list for each base. The whole list has the base `undefined`. */
  const listsByBase = new Map<ListStep | undefined, KeptList>()
  const failures = trackSignerFailures()
  let requestCount = 0

  /** Returns the kept list for this base, if its holder would lack no eviction and no root. */
  const upToDateList = (base?: ListStep): MarkedList | undefined => {
    const { now } = current()
    const list = listsByBase.get(base)
    if (list === undefined) return undefined
    const ageMs = now - list.at
    if (ageMs < 0 || ageMs >= MAX_AGE_MS) return undefined
    // The list's own mark names the step at which it was signed, and not its `base`. No entry may follow that step.
    const step = history.baseOf(list.mark, now)
    const lacksNothing = step !== undefined && history.entries(step).length === 0
    return lacksNothing ? list : undefined
  }
  /** Returns the kept list if signing again would give the same mark: the same step, in the same hour. */
  const listOfThisHour = (base?: ListStep): MarkedList | undefined => {
    const { step, now } = current()
    const list = upToDateList(base)
    return list?.mark === markOf(step, now) ? list : undefined
  }
  const dropContinuations = (): void => {
    for (const base of listsByBase.keys()) if (base !== undefined) listsByBase.delete(base)
  }
  const signAndKeep = async (heldMark: string, base?: ListStep): Promise<MarkedList> => {
    const at = current().now
    requestCount += 1
    const requestNumber = requestCount
    const list = await sign(heldMark)
    // A late signature must not replace a newer list.
    if (requestNumber < (listsByBase.get(base)?.requestNumber ?? 0)) return list
    if (listsByBase.size >= MAX_REUSED) dropContinuations()
    listsByBase.set(base, { ...list, at, requestNumber })
    // A machine that restarts during an outage needs the whole list. So a continuation also has the whole list signed
    // in the background, unless this hour has one. `listOfThisHour` without a base looks for the whole list.
    if (base !== undefined && listOfThisHour() === undefined) signAndKeep(NO_MARK).catch(() => undefined)
    return list
  }

  const since: Since = async (heldMark) => {
    const base = history.baseOf(heldMark, current().now)
    const fallbackList = (): MarkedList | undefined => upToDateList(base) ?? upToDateList()
    try {
      if (!failures.isResting(fallbackList))
        return listOfThisHour(base) ?? (await withTimeLimit(signAndKeep(heldMark, base)))
    } catch (error) {
      failures.note(error, fallbackList)
    }
    // The signer is resting, or has just failed.
    const list = fallbackList()
    if (list === undefined) throw failures.lastError()
    return list
  }
  return { since, signWhole: async () => await signAndKeep(NO_MARK) }
}
