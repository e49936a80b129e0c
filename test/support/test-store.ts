import type { Store } from 'leastwise/identity/node'

type Records = Awaited<ReturnType<Store['read']>>

/** A store in memory whose records a test can read and replace. */
export function testStore() {
  const rows = new Map<string, Records>()
  const of = (name: string): Records => rows.get(name) ?? []
  /** Each record that was ever stored. */
  const written: Uint8Array[] = []
  const store: Required<Omit<Store, 'pollMs'>> = {
    read: async (name, from) => of(name).filter(({ index }) => index >= from),
    append: async (name, index, record) => {
      if (index !== (of(name).at(-1)?.index ?? -1) + 1) return false
      rows.set(name, [...of(name), { index, record }])
      written.push(record)
      return true
    },
    trim: async (name, before) =>
      void rows.set(
        name,
        of(name).filter(({ index }) => index >= before),
      ),
  }
  return {
    store,
    rows,
    written,
    /** The bytes of all records that the store holds now. */
    bytes: (): Buffer => Buffer.concat([...rows.values()].flat().map(({ record }) => record)),
    /** Returns a function that puts the present records back. */
    save: (): (() => void) => {
      const saved = [...rows]
      return () => {
        rows.clear()
        for (const [name, records] of saved) rows.set(name, records)
      }
    },
  }
}
