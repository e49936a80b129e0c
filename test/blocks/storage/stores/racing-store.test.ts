import { setTimeout as pause } from 'node:timers/promises'
import { checkStore, memoryStore, type Store } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { isStoreFull } from '../../../../blocks/storage/src/failures/failure-reason.ts'

/** It checks the last index, and later inserts under a unique index. */
function twoStepStore(): Store {
  let rows: { name: string; index: number; record: Uint8Array }[] = []
  const read = async (name: string, from: number) => rows.filter((row) => row.name === name && row.index >= from)
  return {
    read,
    append: async (name, index, record) => {
      if (((await read(name, 0)).at(-1)?.index ?? -1) !== index - 1) return false
      await pause(1)
      if (rows.some((row) => row.name === name && row.index === index)) return false
      rows.push({ name, index, record })
      return true
    },
    trim: async (name, before) => {
      rows = rows.filter((row) => row.name !== name || row.index >= before)
    },
  }
}

it('checkStore finds an append that takes an index which was trimmed after its check', async () => {
  await expect(checkStore(twoStepStore())).rejects.toThrow('in one atomic step')
})

it('checkStore takes a store that refuses to trim its last record', async () => {
  const rows = memoryStore()
  const trim = async (name: string, before: number): Promise<void> => {
    if ((await rows.read(name, before)).length === 0) throw new Error('nothing would remain')
    await rows.trim?.(name, before)
  }
  await expect(checkStore({ ...rows, trim })).resolves.toBeUndefined()
})

it.each([
  [{ code: 'DISK_FULL', message: 'no room' }, true],
  [{ code: 8, message: '8 RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded' }, true],
  [{ code: 8, message: '8 RESOURCE_EXHAUSTED: etcdserver: too many requests' }, false],
])('the error %o of a store means that it is full: %s', (fields, isFull) => {
  expect(isStoreFull(Object.assign(new Error('failed'), fields))).toBe(isFull)
})
