import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import type { Store } from '../../../../../blocks/storage/src/stores/store.ts'
import { catchWarnings, IN_PARTS, newKey, openTable, spiedStore } from '../support.ts'

/** A call takes one turn of the event loop, and a write one more for each kilobyte. */
function remote(store: Store): Store {
  const turns = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at += 1) await nextTurn()
  }
  return {
    ...store,
    read: async (...call) => await turns(1).then(async () => await store.read(...call)),
    append: async (...call) => await turns(call[2].length / 1000).then(async () => await store.append(...call)),
  }
}

describe.each([
  ['whole', {}],
  ['in parts', IN_PARTS],
])('two processes whose records are %s', (_, rules) => {
  const unlockKey = newKey('A')

  it('finish a removal, a large change and a due snapshot while the other one writes steadily', async () => {
    const { real, rows } = spiedStore()
    const open = async () => await openTable({ store: remote(real), unlockKey }, rules)
    const [table, busy] = [await open(), await open()]
    await Promise.all([table.set('kept', 'x'.repeat(40_000)), table.set('secret')])
    let [count, isDone] = [0, false]
    const writing = (async () => {
      while (!isDone) await busy.set('count', String((count += 1))).then(async () => await nextTurn())
    })()
    await table.remove('secret')
    const first = rows.get('tokens')![0]!.index
    await table.set('large', 'x'.repeat(110_000))
    isDone = true
    await writing
    expect([count < 100, rows.get('tokens')![0]!.index > first]).toEqual([true, true])
    const { kept: _kept, large: _large, ...rest } = (await open()).state()
    expect(rest).toEqual({ count: String(count) })
  })

  it('store a change of the slower one while the other one writes without a gap', async () => {
    const { real } = spiedStore()
    const [table, busy] = [
      await openTable({ store: remote(remote(real)) }, rules),
      await openTable({ store: remote(real) }, rules),
    ]
    let [count, isDone, nowMs] = [0, false, performance.now()]
    using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 2))
    const writing = (async () => {
      while (!isDone && count < 500) await busy.set('count', String((count += 1)))
    })()
    await table.set('evicted')
    isDone = true
    await writing
    expect(count).toBeLessThan(500)
  })

  it('repeat a removal that loses many races, warn once, and let reads and writes pass between its attempts', async () => {
    const warnings = catchWarnings()
    const { store, real } = spiedStore()
    const [table, other] = [
      await openTable({ store, unlockKey }, rules),
      await openTable({ store: real, unlockKey }, rules),
    ]
    await table.set('secret', 'x'.repeat(5000))
    let [attempts, nowMs] = [0, performance.now()]
    // The other process is as one that has paused for longer than a claim lasts.
    store.append.mockImplementation(async (...call) => {
      if (call[2].length > 5000 && attempts < 25) {
        using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 60_000))
        await other.set('count', String((attempts += 1)))
      }
      return await real.append(...call)
    })
    const removal = table.rewrite(() => [])
    await table.set('passed')
    await table.sync()
    expect(attempts).toBeLessThan(5)
    await removal
    expect([attempts, (await table.sync())['count']]).toEqual([25, '25'])
    expect(warnings()).toEqual(['LEASTWISE_SNAPSHOT_FAILED'])
  })

  it('go on after one has died with a claim', async () => {
    const { store, real } = spiedStore()
    catchWarnings()
    const [dying, table] = [await openTable({ store }, rules), await openTable({ store: real }, rules)]
    await dying.set('a', 'x'.repeat(60_000))
    store.append.mockImplementationOnce(real.append).mockRejectedValue(new Error('killed'))
    await dying.set('b', 'x'.repeat(10_000))
    expect(Object.keys(await table.sync())).toEqual(['a', 'b'])
    let nowMs = performance.now()
    using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 250))
    const began = nowMs
    await table.set('c')
    expect(nowMs - began).toBeGreaterThan(1500)
    expect((await openTable({ store: real }, rules)).keys()).toEqual(['a', 'b', 'c'])
  })

  it.each([{ unlockKey }, {}])(
    'change the unlock key without a restart, and vouch for nothing in between: %#',
    async (key) => {
      const { store } = spiedStore()
      const [first, second] = [await openTable({ store, ...key }, rules), await openTable({ store, ...key }, rules)]
      const next = { unlockKey: newKey('B') }
      await first.lock(next)
      await first.set('evicted')
      const code = 'unlockKey' in key ? 'KEY_FILE_WRONG_KEY' : 'KEY_FILE_LOCKED'
      await expect(second.sync()).rejects.toThrowCode(code)
      store.read.mockRejectedValueOnce(new Error('no connection'))
      await expect(second.sync()).rejects.toThrowCode('STORE_FAILED')
      await expect(second.lock({ unlockKey: newKey('C') })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
      expect(second.currentUntil()).toBe(-Infinity)
      await second.lock(next)
      expect([second.keys(), second.currentUntil()]).toEqual([['evicted'], Infinity])
      await second.set('later')
      expect(Object.keys(await first.sync())).toEqual(['evicted', 'later'])
      await expect(openTable({ store, ...key }, rules)).rejects.toThrowCode(code)
    },
  )

  it('accept no snapshot with the former key after the change', async () => {
    const { store, save, rows } = spiedStore()
    const [table, thief] = [await openTable({ store, unlockKey }, rules), await openTable({ store, unlockKey }, rules)]
    const restore = save()
    await table.lock({ unlockKey: newKey('B') })
    restore()
    for (const key of ['a', 'b', 'c']) await thief.remove(key)
    expect(rows.get('tokens')![0]!.index).toBeGreaterThan(2)
    await expect(table.sync()).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
  })

  it('go on with the new key after a lock whose answer was lost', async () => {
    const { store, real } = spiedStore()
    const table = await openTable({ store, unlockKey }, rules)
    store.append.mockImplementationOnce(async (...call) => {
      await real.append(...call)
      store.read.mockRejectedValue(new Error('no connection'))
      throw new Error('no connection')
    })
    await expect(table.lock({ unlockKey: newKey('B') })).rejects.toThrowCode('STORE_FAILED')
    store.read.mockImplementation(real.read)
    await table.remove('none')
    await table.set('a')
    expect((await openTable({ store, unlockKey: newKey('B') }, rules)).keys()).toEqual(['a'])
  })

  it('decide only once after a lost race was slow to undo, and read without a claim', async () => {
    const { store, real } = spiedStore()
    const open = async () => await openTable({ store: remote(store) }, { ...rules, isUndoSlow: true })
    const tables = [await open(), await open()]
    const realNow = performance.now.bind(performance)
    let [decisions, aheadMs] = [0, 0]
    using _clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + aheadMs)
    const decide = () => [[`key-${(decisions += 1)}`, String((aheadMs += 10))] as const]
    for (let at = 0; at < 10; at += 1) await Promise.all(tables.map(async (table) => await table.commit(decide)))
    expect(decisions).toBeLessThanOrEqual(23)
    store.append.mockClear()
    for (const table of tables) await table.sync()
    expect(store.append).not.toHaveBeenCalled()
    expect((await openTable({ store: real }, rules)).keys()).toHaveLength(20)
  })
})
