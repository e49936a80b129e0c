// An ORM can find an open transaction in the async context, and put our query into it. The application's rollback would
// then undo an acknowledged write. So no call of a store runs in the context of the request that has caused it.

import { hash } from 'node:crypto'
import { keepAsyncContext, keepLoadingContext } from '@leastwise/base/async/keep-context.ts'
import { isBytes } from '@leastwise/base/realms.ts'
import type { Store, StoredRecord } from '../../stores/store.ts'

/** An ORM refuses a query in an ended transaction at once. A slower failure is one of the database. */
const MAX_REFUSAL_MS = 1000

/** Runs a function in the async context in which this package was loaded, and so outside any request. */
const inLoadingContext = keepLoadingContext()

export type StoreMethods = Required<Omit<Store, 'pollMs'>>

/**
 * Returns the items with bytes in the result of an application's `read`. That result is not checked yet, and may be
 * anything.
 */
export const recordsIn = (result: unknown): readonly StoredRecord[] =>
  Array.isArray(result) ? (result as StoredRecord[]).filter((row) => isBytes((Object(row) as StoredRecord).record)) : []

export const digestOf = ({ record }: StoredRecord): string => hash('sha256', record, 'base64')

/**
 * Returns the store of one manager or block, whose calls never run in the async context of their caller. They run in
 * the context in which this function was called, the opening's context, because that may name the application's tenant.
 * If the opening ran in a transaction that has since ended, the calls go on outside any request.
 */
export function outsideCallersContext(store: Store): StoreMethods {
  let inContext = keepAsyncContext()
  let lastRecord: { readonly index: number; readonly digest: string } | null = null
  const noteLastRecord = (stored: StoredRecord | undefined): void => {
    if (stored !== undefined) lastRecord = { index: stored.index, digest: digestOf(stored) }
  }

  /**
   * Switches to the loading context if a read works there, and fails in the opening's context.
   *
   * @returns After a switch, the records from the last known one on. An empty list means that this call did not switch.
   */
  const leaveEndedContext = async (name: string): Promise<readonly StoredRecord[]> => {
    const knownRecord = lastRecord
    const inFailingContext = inContext
    if (knownRecord === null || inFailingContext === inLoadingContext) return []
    const read = async (): Promise<unknown> => await store.read(name, knownRecord.index)
    const records = recordsIn(await inLoadingContext(read).catch(() => null))
    // Without its tenant, the store may have read another database. So the known record must be there.
    if (records[0] === undefined || digestOf(records[0]) !== knownRecord.digest) return []
    // If the opening's context works again, the failure had another cause, and that context stays.
    const [secondTry] = await Promise.allSettled([inFailingContext(read)])
    if (secondTry.status === 'fulfilled') return []
    inContext = inLoadingContext
    return records
  }

  /**
   * Runs a call, and repeats it once after leaving an ended context.
   *
   * @param appendIndex - The index of an append. It is not repeated if the store has a record there. Other calls leave
   *   it at `Infinity`, and so may always be repeated.
   */
  const call = async <Result>(name: string, run: () => Promise<Result>, appendIndex = Infinity): Promise<Result> => {
    const beganAt = performance.now()
    try {
      return await inContext(run)
    } catch (error) {
      const hasFailedAtOnce = performance.now() - beganAt < MAX_REFUSAL_MS
      const records = hasFailedAtOnce ? await leaveEndedContext(name) : []
      const newestRecord = records.at(-1)
      if (newestRecord === undefined || newestRecord.index >= appendIndex) throw error
      return await inContext(run)
    }
  }

  return {
    read: async (name, from) => {
      const records = await call(name, async () => await store.read(name, from))
      noteLastRecord(recordsIn(records).at(-1))
      return records
    },
    append: async (name, index, record) => {
      const isStored = await call(name, async () => await store.append(name, index, record), index)
      if (isStored) noteLastRecord({ index, record })
      return isStored
    },
    trim: async (name, before) => await call(name, async () => await store.trim?.(name, before)),
  }
}
