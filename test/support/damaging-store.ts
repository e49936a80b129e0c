import type { Store } from 'leastwise/identity/node'
import { testStore } from './test-store.ts'

export type Damage = (record: Uint8Array) => Uint8Array

/** What real drivers and columns do to a record. */
export const DAMAGES = {
  'cuts at 64 KiB': (record) => record.subarray(0, 65_535),
  'cuts at the first zero': (record) => (record.includes(0) ? record.subarray(0, record.indexOf(0)) : record),
  'converts to UTF-8': (record) => Buffer.from(Buffer.from(record).toString()),
} satisfies Record<string, Damage>

/** A store that acknowledges each record, and keeps a damaged copy after `setDamage`. */
export function damagingStore() {
  const { store: sound, rows } = testStore()
  let damage: Damage | null = null
  /** For each name, the indexes of the records that were damaged. */
  const damaged = new Map<string, number[]>()
  const append: Store['append'] = async (name, index, record) => {
    const copy = damage?.(record) ?? record
    const isStored = await sound.append(name, index, copy)
    if (isStored && Buffer.compare(copy, record) !== 0) damaged.set(name, [...(damaged.get(name) ?? []), index])
    return isStored
  }
  return {
    store: { ...sound, append, pollMs: 60_000 },
    isDamaged: (): boolean => damaged.size > 0,
    setDamage: (next: Damage | null): void => {
      damage = next
    },
    /**
     * Removes the cause, and deletes the records from the first damaged one on. A damaged record that is gone does not
     * count: after a cut snapshot, a smaller one can fit, and its trim deletes the damage.
     */
    repair: (): void => {
      damage = null
      for (const [name, indexes] of damaged) {
        const records = rows.get(name)!
        const end = records.findIndex(({ index }) => indexes.includes(index))
        if (end !== -1) rows.set(name, records.slice(0, end))
      }
      damaged.clear()
    },
  }
}
