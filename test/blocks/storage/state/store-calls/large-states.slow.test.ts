import { describe, expect, it, vi } from 'vitest'
import { catchWarnings, newKey, openTable, spiedStore } from '../support.ts'

const VALUE = 'x'.repeat(20_000)
const LIMIT = 400_000

/** A store that refuses large records while `isRefusing` says so. */
function limitedStore(isRefusing: () => boolean = () => true, message = 'the record is too large') {
  const table = spiedStore()
  table.store.append.mockImplementation(async (name, index, record) => {
    if (record.length > LIMIT && isRefusing()) throw new Error(message)
    return await table.real.append(name, index, record)
  })
  return table
}

async function grow(table: Awaited<ReturnType<typeof openTable>>, count: number, kinds = count): Promise<void> {
  for (let at = 0; at < count; at += 1) await table.set(`key-${at % kinds}`, VALUE)
}

describe('a state that outgrows one record of its store', () => {
  it('takes each change, moves to parts, and stops growing in the store', async () => {
    const [{ store, bytes, rows }, warnings] = [limitedStore(), catchWarnings()]
    const [table, other] = [await openTable({ store }), await openTable({ store })]
    await grow(table, 300, 30)
    expect(bytes().length).toBeLessThan(1_400_000)
    expect(new Set(warnings())).toEqual(new Set(['LEASTWISE_SNAPSHOT_FAILED']))
    await other.set('evicted')
    expect((await openTable({ store })).keys()).toHaveLength(31)
    for (const { record } of rows.get('tokens')!)
      expect(Buffer.from(record).toString('latin1', 0, 60)).toMatch(/^leastwise-tokens 3 part \d+ [0-9a-f]{16} \d \d\n/)
  })

  it('also moves to parts if each process makes only one change', async () => {
    const { store, hasParts } = limitedStore()
    catchWarnings()
    for (let at = 0; at < 120 && !hasParts(); at += 1) {
      await using table = await openTable({ store })
      await table.set(`key-${at % 30}`, VALUE)
    }
    expect(hasParts()).toBe(true)
  })

  it('gets a new unlock key, although the store cuts the connection after each refusal', async () => {
    let isCutting = false
    const { store, hasParts } = limitedStore(() => {
      if (isCutting) store.read.mockRejectedValueOnce(new Error('the connection is closed'))
      return isCutting
    })
    const table = await openTable({ store, unlockKey: newKey('A') })
    await grow(table, 30)
    isCutting = true
    await table.lock({ unlockKey: newKey('B') })
    expect([hasParts(), (await openTable({ store, unlockKey: newKey('B') })).keys().length]).toEqual([true, 30])
  })

  it('takes a single change that is too large for a record', async () => {
    const { store } = limitedStore()
    await (await openTable({ store })).set('list', 'x'.repeat(2 * LIMIT))
    expect((await openTable({ store })).state()['list']).toHaveLength(2 * LIMIT)
  })

  it('moves to parts at its first change, if the store gives the size as the reason of its refusal', async () => {
    const refuse = vi.fn((): never => {
      throw Object.assign(new Error('refused'), { code: 'ENTRY_TOO_LARGE' })
    })
    const { store, hasParts } = limitedStore(refuse)
    await (await openTable({ store })).set('list', 'x'.repeat(2 * LIMIT))
    expect(refuse).toHaveBeenCalledOnce()
    expect(hasParts()).toBe(true)
  })

  it('is damaged if a whole record follows a part', async () => {
    const { store, rows, written } = limitedStore()
    await (await openTable({ store })).set('list', 'x'.repeat(2 * LIMIT))
    await store.append('tokens', rows.get('tokens')!.at(-1)!.index + 1, written[0]!)
    await expect(openTable({ store })).rejects.toThrowCode('STATE_FILE_DAMAGED')
  })

  it('has all of its first snapshot in parts or none, whichever call of the store is the last one', async () => {
    const { store, real, save } = limitedStore(() => isLimited)
    let isLimited = false
    await grow(await openTable({ store, unlockKey: newKey('A') }), 22)
    isLimited = true
    catchWarnings()
    const restore = save()
    // The waits for the claims and parts of the dead process pass at once.
    let nowMs = performance.now()
    using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 60_000))
    for (let calls = 0, isDone = false; !isDone; calls += 1) {
      let left = calls
      const append: typeof real.append = async (...call) =>
        (left -= 1) < 0 ? await Promise.reject(new Error('killed')) : await store.append(...call)
      const table = await openTable({ store: { ...real, append }, unlockKey: newKey('A') })
      isDone = await table.lock({ unlockKey: newKey('B') }).then(
        () => true,
        () => false,
      )
      const either = [newKey('A'), newKey('B')]
      const again = await openTable({ store, unlockKey: isDone ? newKey('B') : either })
      expect(again.keys()).toHaveLength(22)
      restore()
    }
  })
})

describe('a large state stays in whole records', () => {
  it('if the store takes it', async () => {
    const { store, hasParts, written } = spiedStore()
    await grow(await openTable({ store }), 70, 30)
    expect([hasParts(), written.some(({ length }) => length > LIMIT)]).toEqual([false, true])
  })

  it('after an outage of all writes', async () => {
    const { store, real, hasParts } = spiedStore()
    const table = await openTable({ store, unlockKey: newKey('A') })
    await grow(table, 30)
    store.append.mockRejectedValue(new Error('no connection'))
    for (let at = 0; at < 6; at += 1)
      await expect(table.lock({ unlockKey: newKey('B') })).rejects.toThrowCode('STORE_FAILED')
    store.append.mockImplementation(real.append)
    await table.lock({ unlockKey: newKey('B') })
    expect(hasParts()).toBe(false)
  })

  it('after four failures of a snapshot in a row, again and again', async () => {
    let failures = 0
    const { store, hasParts } = limitedStore(() => (failures += 1) % 5 !== 0)
    catchWarnings()
    const table = await openTable({ store, unlockKey: newKey('A') })
    await grow(table, 150, 30)
    for (const letter of ['B', 'C']) await table.lock({ unlockKey: newKey(letter) })
    expect([hasParts(), failures > 10]).toEqual([false, true])
  })

  it('on a database whose disk is almost full', async () => {
    const { store, hasParts } = limitedStore(() => true, 'could not extend file: No space left on device')
    catchWarnings()
    await grow(await openTable({ store }), 150, 30)
    expect(hasParts()).toBe(false)
    expect(store.append.mock.calls.filter(([, , record]) => record.length > LIMIT).length).toBeLessThan(35)
  })
})
