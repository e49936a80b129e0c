// Wraps a ready-made store, so that it asks its database server for settings that could lose or hide records.

import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { ReadyStore } from './store-options.ts'

/** What a server tells about itself. Each text ends with a remedy. */
export interface Findings {
  /** How to change each setting with which a crash loses an acknowledged write. */
  readonly unsafe: readonly string[]
  /** How to change a setting with which a crash loses a whole state. No state is created while it holds. */
  readonly volatile: string | undefined
  /** Why a read can lack records that the database has. */
  readonly hiding: string | undefined
}

export const IS_REPLICA = 'the server is a read-only replica or standby, which can lag; connect to the primary'

const NOTHING: Findings = { unsafe: [], volatile: undefined, hiding: undefined }
// Limit: wait of a ready-made store for the settings of its server. Beyond it: it goes on.
const FINDINGS_MS = 2000

export const warnNotDurable = (call: string, remedies: readonly string[]): void =>
  emitWarning(`${call}: this database can lose records, and with them the eviction of a node; ${remedies.join('; ')}`, {
    code: 'LEASTWISE_STORE_NOT_DURABLE',
  })

/**
 * Refuses the first record of a state if a crash of the server would lose that state. A stored state must still open,
 * so it only gets a warning of unsafe settings, after the first call that succeeds. No call waits for that.
 *
 * It also checks each read that lacks a known record. To a manager or block, that looks like a rollback, after which it
 * stops for good. If the server only hides the record, as a lagging replica does, the read fails with that reason.
 *
 * @param inspect - May fail or never end, because a hosted server can refuse the question.
 */
export function withServerChecks(call: string, inspect: () => Promise<Findings>, store: ReadyStore): ReadyStore {
  const find = async (): Promise<Findings> => await inspect().catch(() => NOTHING)
  let isInspected = false
  const warnOnce = async (): Promise<void> => {
    if (isInspected) return
    isInspected = true
    const { unsafe, hiding } = await find()
    if (unsafe.length > 0) warnNotDurable(call, unsafe)
    if (hiding !== undefined) emitWarning(`${call}: ${hiding}`, { code: 'LEASTWISE_STORE_HIDES_RECORDS' })
  }
  const findInTime = async (): Promise<Findings> => {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<Findings>((resolve) => (timer = setTimeout(resolve, FINDINGS_MS, NOTHING)))
    return await Promise.race([find(), late]).finally(() => clearTimeout(timer))
  }
  const failIfHidden = async (): Promise<void> => {
    const { hiding } = await findInTime()
    if (hiding !== undefined) throw new Error(hiding)
  }
  const failIfVolatile = async (): Promise<void> => {
    const { volatile, hiding } = await findInTime()
    // The settings of a replica say nothing about its primary.
    if (volatile !== undefined)
      throw new Error(hiding ?? `a crash of this database would lose a new state; ${volatile}`)
  }
  /** The highest index that this process has read or written, for each name. -1 stands for no record. */
  const lastIndexes = new Map<string, number>()
  const note = (name: string, index: number): void => {
    if (index > (lastIndexes.get(name) ?? -1)) lastIndexes.set(name, index)
  }
  return {
    read: async (name, from) => {
      const known = lastIndexes.get(name) ?? -1
      const records = await store.read(name, from)
      const last = records.at(-1)?.index ?? -1
      // The read lacks a record that this process has seen. If the server does not hide it, it is really lost.
      if (from <= known && last < known) {
        await failIfHidden()
        lastIndexes.delete(name)
      }
      note(name, last)
      void warnOnce()
      return records
    },
    append: async (name, index, record) => {
      if (index === 0) await failIfVolatile()
      const isStored = await store.append(name, index, record)
      if (isStored) note(name, index)
      void warnOnce()
      return isStored
    },
    trim: store.trim,
  }
}
