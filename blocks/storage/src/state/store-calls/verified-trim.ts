// A driver may change the bytes of a record, and a column may cut a long one, while `append` still reports success. The
// older records are then the only whole state. So a trim, which deletes them, first reads back their replacement.

import { setTimeout as pause } from 'node:timers/promises'
import { reasonOfStoreFailure } from '../../failures/failure-reason.ts'
import type { StoredRecord } from '../../stores/store.ts'
import { digestOf, recordsIn, type StoreMethods } from './store-context.ts'

/**
 * Only a record of at least this length proves that the driver keeps bytes unchanged, because its ciphertext has each
 * byte value. A shorter record can pass a faulty driver by chance.
 */
const MIN_SAMPLE_BYTES = 4096
/** A read that fails or lags proves no damage, so it is repeated after each of these pauses. */
const RETRY_PAUSES_MS = [0, 50, 250]

/** The store has acknowledged a record, and does not return it unchanged. */
export class ReadBackError extends Error {}

interface Failure {
  readonly problem: string
  /** Whether the store has returned other bytes. A further read would not help then. */
  readonly isFinal: boolean
}

const ADVICE =
  'so the older ones stay; run checkStore, and read docs/operations/outages.md#repair-a-damaged-state before a restart'

/**
 * Returns the store of one block, journal or manager, whose `trim` deletes nothing if a later record is damaged. Once
 * the store has returned a long record unchanged, it is trusted with records up to that length.
 */
export function withVerifiedTrim(store: StoreMethods): StoreMethods {
  /** The digests of this process's records that no read has returned yet, by their index. */
  const unverified = new Map<number, string>()
  let trustedBytes = 0

  const readAndCompare = async (name: string, from: number): Promise<readonly StoredRecord[]> => {
    const records = await store.read(name, from)
    for (const stored of recordsIn(records)) {
      const expectedDigest = unverified.get(stored.index)
      if (expectedDigest === undefined || digestOf(stored) !== expectedDigest) continue
      unverified.delete(stored.index)
      if (stored.record.length >= MIN_SAMPLE_BYTES) trustedBytes = Math.max(trustedBytes, stored.record.length)
    }
    return records
  }

  /** Describes the first of these records that the store does not return unchanged. */
  const readBack = async (name: string, indexes: readonly number[]): Promise<Failure | null> => {
    const firstUnverified = (): number | undefined => indexes.find((index) => unverified.has(index))
    const from = firstUnverified()
    if (from === undefined) return null
    try {
      const records = recordsIn(await readAndCompare(name, from))
      const changedIndex = firstUnverified()
      if (changedIndex === undefined) return null
      // Another process may have trimmed the record, after a newer snapshot.
      const [oldest] = recordsIn(await store.read(name, 0))
      const isTrimmed = oldest !== undefined && oldest.index > changedIndex
      if (isTrimmed) return null
      const isFinal = records.some(({ index }) => index === changedIndex)
      return { problem: `the store has changed or cut record ${changedIndex} of "${name}"`, isFinal }
    } catch (error) {
      return {
        problem: `record ${from} of "${name}" cannot be read back (${reasonOfStoreFailure(error)})`,
        isFinal: false,
      }
    }
  }

  const checkRecordsFrom = async (name: string, from: number): Promise<void> => {
    // A manager appends during its trim. The read may miss those records, so the list is made first.
    const indexes = [...unverified.keys()].filter((index) => index >= from)
    let failure = await readBack(name, indexes)
    for (const pauseMs of RETRY_PAUSES_MS) {
      if (failure === null || failure.isFinal) break
      await pause(pauseMs)
      failure = await readBack(name, indexes)
    }
    if (failure !== null) throw new ReadBackError(`${failure.problem}, ${ADVICE}`)
  }

  return {
    read: readAndCompare,
    append: async (name, index, record) => {
      const isStored = await store.append(name, index, record)
      if (isStored && record.length > trustedBytes) unverified.set(index, digestOf({ index, record }))
      return isStored
    },
    trim: async (name, before) => {
      await checkRecordsFrom(name, before)
      for (const index of unverified.keys()) if (index < before) unverified.delete(index)
      await store.trim(name, before)
    },
  }
}
