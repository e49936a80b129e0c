import { isBytes } from '../../../realms.ts'
import type { Block } from './open-block.ts'
import type { Store, StoredRecord } from './store.ts'

// Limit (Certificates): time for a call of a `store` | $ | `STORE_FAILED`
const STORE_TIMEOUT_MS = 30_000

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

export function callStore({ name, Refusal }: Block, store: Store): BlockStore {
  const failed = (method: string, problem: string, cause?: unknown): Error =>
    new Refusal('STORE_FAILED', `store.${method} ${problem}`, { cause })
  const call = async <Result>(method: string, run: () => Promise<Result> | undefined): Promise<Result | undefined> => {
    let timer: NodeJS.Timeout | undefined
    try {
      return await new Promise<Result | undefined>((resolve, reject) => {
        // The timer is real, because a clock for tests may stand still.
        timer = setTimeout(() => reject(new Error('no answer in 30 seconds')), STORE_TIMEOUT_MS)
        Promise.resolve(run()).then(resolve, reject)
      })
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : 'no reason given'
      throw failed(method, `has failed (${reason}); check the store, and try again`, cause)
    } finally {
      clearTimeout(timer)
    }
  }
  return {
    read: async (from) => {
      const records: unknown = await call('read', async () => await store.read(name, from))
      if (Array.isArray(records) && isInOrder(records, from)) return records as readonly StoredRecord[]
      throw failed('read', 'has a wrong result; return a list of { index, record } in order, with numbers and bytes')
    },
    append: async ({ index, record }) => {
      const isStored: unknown = await call('append', async () => await store.append(name, index, record))
      if (typeof isStored === 'boolean') return isStored
      throw failed('append', 'has a wrong result; return true or false')
    },
    trim: async (before) => {
      await call('trim', async () => await store.trim?.(name, before))
    },
  }
}
