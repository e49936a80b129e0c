import type { SerialQueue } from '../../async/serial-queue.ts'
import { reasonOfStoreFailure, withoutQuery } from '../../errors/failure-reason.ts'
import { isBytes } from '../../realms.ts'
import type { Block } from '../block/open-block.ts'
import { DEFAULT_POLL_MS, pollMsOf } from '../stores/poll-interval.ts'
import type { Store, StoredRecord } from '../stores/store.ts'
import { outsideCallersContext } from './store-context.ts'
import { withVerifiedTrim } from './verified-trim.ts'

// Limit (Certificates): time for a call of a `store` | $ | `STORE_FAILED`
const STORE_TIMEOUT_MS = 30_000
// Limit (Certificates): time for the next call, if a `store` has not answered | $ | all waiting calls give `STORE_FAILED`
const SECOND_TIMEOUT_MS = 10_000

/** The methods of a {@link Store} for one block. Each call ends in time, with a checked result or `STORE_FAILED`. */
export interface BlockStore {
  readonly read: (from: number) => Promise<readonly StoredRecord[]>
  readonly append: (stored: StoredRecord) => Promise<boolean>
  readonly trim: (before: number) => Promise<void>
}

const isInOrder = (records: readonly Partial<StoredRecord>[], from: number): boolean =>
  records.every((each, at) => {
    const { index, record } = Object(each) as Partial<StoredRecord>
    const isNext = at === 0 ? Number(index) >= from : index === Number(records[0]?.index) + at
    return Number.isSafeInteger(index) && isNext && isBytes(record)
  })

/** Whether the record begins a snapshot that no unlock key protects. The line of a part may come first. */
const hasClearKey = (record: Uint8Array): boolean =>
  /leastwise-[a-z]+ \d+ clear /.test(String.fromCharCode(...record.subarray(0, 128)))

interface StoreCalls extends BlockStore {
  readonly pollMs: number
  /** Like the queue of the block. A job fails at once if the store has fallen silent while the job waited. */
  readonly inTurn: SerialQueue
  /** Whether this is the error of a call without an answer, after another such call. */
  readonly isSilence: (error: unknown) => boolean
}

export function callStore({ name, Refusal, inTurn }: Block, given: Store): StoreCalls {
  const detachedStore = outsideCallersContext(given)
  const store = given.trim === undefined ? detachedStore : withVerifiedTrim(detachedStore)
  let limitMs = STORE_TIMEOUT_MS
  let silence: Error | null = null
  const failed = (method: string, problem: string, cause?: unknown): Error =>
    new Refusal('STORE_FAILED', `store.${method} ${problem}`, { cause })
  const call = async <Result>(method: string, run: () => Promise<Result>): Promise<Result> => {
    const allowedMs = limitMs
    let timer: NodeJS.Timeout | undefined
    let timeout: Error | undefined
    limitMs = STORE_TIMEOUT_MS
    try {
      return await new Promise<Result>((resolve, reject) => {
        // The timer is real, because a clock for tests may stand still.
        timer = setTimeout(() => reject((timeout = new Error(`no answer in ${allowedMs / 1000} seconds`))), allowedMs)
        run().then(resolve, reject)
      })
    } catch (cause) {
      const error = failed(method, `has failed (${reasonOfStoreFailure(cause)}); check the store, and try again`, cause)
      if (timeout !== undefined && allowedMs === STORE_TIMEOUT_MS) limitMs = SECOND_TIMEOUT_MS
      else if (timeout !== undefined) silence = error
      throw error
    } finally {
      clearTimeout(timer)
    }
  }
  return {
    pollMs: pollMsOf(given) ?? DEFAULT_POLL_MS,
    isSilence: (error) => error === silence,
    inTurn: async (job) => {
      const before = silence
      return await inTurn(async () => {
        if (silence !== null && silence !== before) throw silence
        return await job()
      })
    },
    read: async (from) => {
      const records: unknown = await call('read', async () => await store.read(name, from))
      if (Array.isArray(records) && isInOrder(records, from)) return records as readonly StoredRecord[]
      throw failed('read', 'has a wrong result; return a list of { index, record } in order, with numbers and bytes')
    },
    append: async ({ index, record }) => {
      const isStored: unknown = await call(
        'append',
        async () =>
          await store.append(name, index, record).catch((error: unknown) => {
            // The error of an ORM holds the parameters of its query, and hosts log it.
            throw hasClearKey(record) ? withoutQuery(error) : error
          }),
      )
      if (typeof isStored === 'boolean') return isStored
      throw failed('append', 'has a wrong result; return true or false')
    },
    trim: async (before) => {
      await call('trim', async () => await store.trim(name, before))
    },
  }
}
