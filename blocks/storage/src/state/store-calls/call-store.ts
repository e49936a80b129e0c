// The boundary to the application's store. Each call gets a time limit and a check of its result, so a faulty database
// gives `STORE_FAILED`, and never a hang. No error quotes a record that holds an unprotected key.

import type { SerialQueue } from '@leastwise/base/async/serial-queue.ts'
import { isBytes } from '@leastwise/base/realms.ts'
import type { Block } from '../../block/open-block.ts'
import { reasonOfStoreFailure, withoutQuery } from '../../failures/failure-reason.ts'
import { DEFAULT_POLL_MS, pollMsOf } from '../../stores/poll-interval.ts'
import type { Store, StoredRecord } from '../../stores/store.ts'
import { outsideCallersContext } from './store-context.ts'
import { withVerifiedTrim } from './verified-trim.ts'

// Limit: time for a call of a `store`. Beyond it: `STORE_FAILED`.
const STORE_TIMEOUT_MS = 30_000
// Limit: time for the next call, if a `store` has not answered. Beyond it: all waiting calls give `STORE_FAILED`.
const SECOND_TIMEOUT_MS = 10_000

/** The methods of a {@link Store} for one block. Each call ends in time, with a checked result or `STORE_FAILED`. */
export interface BlockStore {
  readonly read: (from: number) => Promise<readonly StoredRecord[]>
  readonly append: (stored: StoredRecord) => Promise<boolean>
  readonly trim: (before: number) => Promise<void>
}

/** Whether each item has bytes, and the indexes have no gap. After a `trim`, the first index may be above `from`. */
const isInOrder = (records: readonly Partial<StoredRecord>[], from: number): boolean =>
  records.every((item, offset) => {
    const { index, record } = Object(item) as Partial<StoredRecord>
    const isNext = offset === 0 ? Number(index) >= from : index === Number(records[0]?.index) + offset
    return Number.isSafeInteger(index) && isNext && isBytes(record)
  })

/**
 * Whether the record begins a snapshot that no unlock key protects. Its first line then has the word `clear` and the
 * key. The pattern has no anchor, because each part of a split record begins with a header line of its own.
 */
const hasClearKey = (record: Uint8Array): boolean =>
  /leastwise-[a-z]+ \d+ clear /.test(String.fromCharCode(...record.subarray(0, 128)))

export interface StoreCalls extends BlockStore {
  readonly pollMs: number
  /**
   * Like the queue of the block. A job fails at once if the store has fallen silent while the job waited. The store
   * counts as silent when two calls in a row have timed out.
   */
  readonly inTurn: SerialQueue
  /** Whether this is the error of a call without an answer, after another such call. */
  readonly isSilence: (error: unknown) => boolean
}

const storeError = (Refusal: Block['Refusal'], method: string, problem: string, cause?: unknown): Error =>
  new Refusal('STORE_FAILED', `store.${method} ${problem}`, { cause })

/** Gives the calls of one store their time limit, and notices when two calls in a row get no answer. */
function createTimeLimit(Refusal: Block['Refusal']) {
  /** The time limit of the next call. It is shorter after a timeout, so that waiting calls soon learn of an outage. */
  let nextLimitMs = STORE_TIMEOUT_MS
  /** The error of the last call that was the second in a row without a response. */
  let silenceError: Error | null = null

  const callInTime = async <Result>(method: string, run: () => Promise<Result>): Promise<Result> => {
    const allowedMs = nextLimitMs
    let timer: NodeJS.Timeout | undefined
    let timeoutError: Error | undefined
    nextLimitMs = STORE_TIMEOUT_MS
    try {
      return await new Promise<Result>((resolve, reject) => {
        // The timer is real, because a clock for tests may stand still.
        timer = setTimeout(() => {
          timeoutError = new Error(`no answer in ${allowedMs / 1000} seconds`)
          reject(timeoutError)
        }, allowedMs)
        run().then(resolve, reject)
      })
    } catch (cause) {
      const problem = `has failed (${reasonOfStoreFailure(cause)}); check the store, and try again`
      const error = storeError(Refusal, method, problem, cause)
      if (timeoutError !== undefined) {
        // Only the call right after a first timeout has the shorter limit.
        const isFirstTimeout = allowedMs === STORE_TIMEOUT_MS
        if (isFirstTimeout) nextLimitMs = SECOND_TIMEOUT_MS
        else silenceError = error
      }
      throw error
    } finally {
      clearTimeout(timer)
    }
  }
  return { callInTime, lastSilence: (): Error | null => silenceError }
}

export function callStore({ name, Refusal, inTurn }: Block, hostStore: Store): StoreCalls {
  // `withVerifiedTrim` reads a new snapshot back before the older records are deleted. That check also runs if the
  // application's store has no `trim`, and so deletes nothing. After `lock` has set a new unlock key, the application
  // discards the former key, and the older records are then as good as deleted.
  const store = withVerifiedTrim(outsideCallersContext(hostStore))
  const { callInTime, lastSilence } = createTimeLimit(Refusal)
  return {
    pollMs: pollMsOf(hostStore) ?? DEFAULT_POLL_MS,
    isSilence: (error) => error === lastSilence(),
    inTurn: async (job) => {
      const earlierSilence = lastSilence()
      return await inTurn(async () => {
        const silenceError = lastSilence()
        if (silenceError !== null && silenceError !== earlierSilence) throw silenceError
        return await job()
      })
    },
    read: async (from) => {
      const records: unknown = await callInTime('read', async () => await store.read(name, from))
      if (Array.isArray(records) && isInOrder(records, from)) return records as readonly StoredRecord[]
      throw storeError(
        Refusal,
        'read',
        'has a wrong result; return a list of { index, record } in order, with numbers and bytes',
      )
    },
    append: async ({ index, record }) => {
      const isStored: unknown = await callInTime(
        'append',
        async () =>
          await store.append(name, index, record).catch((error: unknown) => {
            // The error of an ORM holds the parameters of its query, and applications log it.
            throw hasClearKey(record) ? withoutQuery(error) : error
          }),
      )
      if (typeof isStored === 'boolean') return isStored
      throw storeError(Refusal, 'append', 'has a wrong result; return true or false')
    },
    trim: async (before) => {
      await callInTime('trim', async () => await store.trim(name, before))
    },
  }
}
