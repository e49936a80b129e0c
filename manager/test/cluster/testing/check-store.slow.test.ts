import { memoryStore, type Store } from 'leastwise/identity/node'
import { checkStore } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { testStore } from '../../../../test/support/test-store.ts'

type Fault = (table: ReturnType<typeof testStore>) => Partial<Record<keyof Store, unknown>>
type Append = Parameters<Store['append']>
type Read = Parameters<Store['read']>

const FAULTS: Readonly<Record<string, Fault>> = {
  'append must resolve with true or false': ({ store }) => ({
    append: async (...given: Append) => Number(await store.append(...given)),
  }),
  'append must refuse a first index above 0': () => ({ append: async () => true }),
  'index as a number': ({ store }) => ({
    read: async (...given: Read) =>
      (await store.read(...given)).map((each) => ({ ...each, index: String(each.index) })),
  }),
  'in the order of their indexes': ({ store }) => ({
    read: async (...given: Read) =>
      (await store.read(...given)).toSorted((a, b) => String(a.index).localeCompare(String(b.index))),
  }),
  'a record of 300 bytes unchanged': ({ store }) => ({
    append: async (...[name, index, record]: Append) => await store.append(name, index, new Uint8Array(record.buffer)),
  }),
  'a record of 400000 bytes unchanged': ({ store }) => ({
    append: async (...[name, index, record]: Append) => await store.append(name, index, record.subarray(0, 65_535)),
  }),
  'answers in pages': ({ store }) => ({
    read: async (...given: Read) =>
      (await store.read(...given)).filter(({ record }, at) => at * record.length < 1_000_000),
  }),
  'exactly one of several concurrent appends': ({ store }) => ({
    append: async (...[name, index, record]: Append) => {
      const isNext = index === ((await store.read(name, 0)).at(-1)?.index ?? -1) + 1
      await store.append(name, index, record)
      return isNext
    },
  }),
  'trim must delete exactly': () => ({ trim: async () => undefined }),
  'append must refuse a trimmed index': ({ store, rows }) => ({
    append: async (...[name, index, record]: Append) =>
      index < (rows.get(name)?.[0]?.index ?? 0) || (await store.append(name, index, record)),
  }),
}

describe('checkStore', () => {
  it('accepts a right store again, also without trim, and leaves the other names alone', async () => {
    const { read, append } = memoryStore()
    await append('manager', 0, Uint8Array.of(1))
    await checkStore({ read, append })
    await checkStore(async () => ({ read, append }))
    expect(await read('manager', 0)).toEqual([{ index: 0, record: Uint8Array.of(1) }])
  })

  it.each(Object.keys(FAULTS))('names the broken rule: %s', async (rule) => {
    const table = testStore()
    await expect(checkStore({ ...table.store, ...FAULTS[rule]!(table) } as Store)).rejects.toThrow(rule)
  })

  it('refuses connections to different storage, and a value that is no store', async () => {
    await expect(checkStore(memoryStore)).rejects.toThrow('read must show a record')
    await expect(checkStore(undefined as never)).rejects.toThrow(TypeError)
  })
})
