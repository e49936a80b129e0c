import { describe, expect, it } from 'vitest'
import { withVerifiedTrim } from '../../../../../blocks/storage/src/state/store-calls/verified-trim.ts'
import { checkStore } from '../../../../../blocks/storage/src/stores/check-store.ts'
import type { Store } from '../../../../../blocks/storage/src/stores/store.ts'
import { DAMAGES, damagingStore } from '../../../../support/damaging-store.ts'
import { catchWarnings, IN_PARTS, newKey, openTable, spiedStore } from '../support.ts'

describe('a trim', () => {
  it('reads back only until the store has returned a record of that length', async () => {
    const { store: spies } = spiedStore()
    const store = withVerifiedTrim(spies)
    const reads: number[] = []
    for (const [index, length] of [100, 100, 5000, 5000, 100, 5001].entries()) {
      await store.append('a', index, new Uint8Array(length))
      await store.trim('a', index)
      reads.push(spies.read.mock.calls.length)
    }
    expect(reads).toEqual([1, 2, 3, 3, 3, 4])
  })

  it('deletes nothing if the store has dropped an acknowledged record', async () => {
    const { store: spies } = spiedStore()
    const store = withVerifiedTrim(spies)
    await store.append('a', 0, Uint8Array.of(1))
    spies.append.mockResolvedValueOnce(true)
    await store.append('a', 1, Uint8Array.of(2))
    await expect(store.trim('a', 1)).rejects.toThrow('changed or cut record 1 of "a"')
    expect(spies.trim).not.toHaveBeenCalled()
  })

  it('repeats a read that fails or lags', async () => {
    const { store: spies } = spiedStore()
    const store = withVerifiedTrim(spies)
    await store.append('a', 0, Uint8Array.of(1))
    await store.append('a', 1, Uint8Array.of(2))
    spies.read.mockRejectedValueOnce(new Error('reset')).mockResolvedValueOnce([])
    await store.trim('a', 1)
    expect(await store.read('a', 0)).toHaveLength(1)
  })

  it('does not miss a record that another process has trimmed', async () => {
    const { real } = spiedStore()
    const store = withVerifiedTrim(real)
    await store.append('a', 0, Uint8Array.of(1))
    await real.append('a', 1, Uint8Array.of(2))
    await real.trim('a', 1)
    await expect(store.trim('a', 0)).resolves.toBeUndefined()
  })
})

describe.each([
  ['whole records', {}],
  ['records in parts', IN_PARTS],
])('with %s in a column that cuts the snapshot, lock rejects', (_name, rules) => {
  async function failToLock() {
    catchWarnings()
    const { store, setDamage, repair } = damagingStore()
    const table = await openTable({ store, unlockKey: newKey('A') }, rules)
    await table.set('large', 'x'.repeat(70_000))
    await table.set('more', 'x'.repeat(100))
    setDamage(DAMAGES['cuts at 64 KiB'])
    await expect(table.lock({ unlockKey: newKey('B') })).rejects.toThrow('keep both unlock keys')
    const reopen = async (letter: string) => await openTable({ store, unlockKey: newKey(letter) }, rules)
    return { table, setDamage, repair, reopen }
  }

  it('and the former key opens the older records', async () => {
    const { repair, reopen } = await failToLock()
    await expect(reopen('B')).rejects.toThrow('a column that cuts long records')
    repair()
    expect((await reopen('A')).keys()).toEqual(['large', 'more'])
  })

  it('and the running process stores all changes once the column is larger', async () => {
    const { table, setDamage, reopen } = await failToLock()
    await table.set('later')
    setDamage(null)
    await table.lock({ unlockKey: newKey('A') })
    expect((await reopen('A')).keys()).toEqual(['large', 'more', 'later'])
  })
})

describe('lock rejects', () => {
  const cut = DAMAGES['cuts at 64 KiB']

  /** Only the snapshot of this table is longer than 64 KiB. */
  async function fillAndLock(store: Store): Promise<void> {
    catchWarnings()
    const table = await openTable({ store, unlockKey: newKey('A') }, IN_PARTS)
    await table.set('one', 'x'.repeat(40_000))
    await table.set('two', 'x'.repeat(40_000))
    await table.lock({ unlockKey: newKey('B') })
  }

  it('if a driver reports a cut part as refused, and the state stays whole', async () => {
    const { real } = spiedStore()
    const appendTwiceIfLong: Store['append'] = async (name, index, record) => {
      if (record.length > 65_535) await real.append(name, index, cut(record))
      return await real.append(name, index, cut(record))
    }
    await expect(fillAndLock({ ...real, append: appendTwiceIfLong })).rejects.toThrow('damage')
    const reopened = await openTable({ store: real, unlockKey: newKey('A') }, IN_PARTS)
    expect(reopened.keys()).toEqual(['one', 'two'])
  })

  it('if a store without trim cuts the snapshot', async () => {
    const { store, setDamage } = damagingStore()
    setDamage(cut)
    await expect(fillAndLock({ read: store.read, append: store.append })).rejects.toThrow('keep both unlock keys')
  })

  it('if the store takes a snapshot that it cannot return', async () => {
    const { real } = spiedStore()
    const read: Store['read'] = async (name, from) => {
      const records = await real.read(name, from)
      if (records.some(({ record }) => record.length > 65_535)) throw new Error('response too large')
      return records
    }
    await expect(fillAndLock({ ...real, read })).rejects.toThrow(/keep both unlock keys.*response too large/)
  })
})

it.each([
  ['cuts at 64 KiB', 'cuts it to 65535 bytes'],
  ['cuts at the first zero', 'changes its bytes'],
  ['converts to UTF-8', 'changes its bytes'],
] as const)('checkStore names the cause if a store %s', async (fault, cause) => {
  const { store, setDamage } = damagingStore()
  setDamage(DAMAGES[fault])
  await expect(checkStore(store)).rejects.toThrow(cause)
})
