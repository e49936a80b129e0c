import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { describe, expect, it, vi } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { mountSmallDisk } from '../../../../support/small-disk.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { catchWarnings, openTable, spiedStore, type Table } from '../support.ts'

const codesOf = async (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  (await Promise.allSettled(calls)).map((one) =>
    one.status === 'fulfilled' ? one.value : ((one.reason as { code?: string }).code ?? (one.reason as Error).message),
  )

const addOnce = (key: string) => (table: Table) => {
  if (key in table) throw new Error('taken')
  return [[key, ''] as const]
}

describe('calls of a block that wait together', () => {
  it('share one read and one record, and each gets its own state or refusal', async () => {
    const { store, real } = spiedStore()
    const table = await openTable({ store })
    for (const spy of [store.read, store.append]) spy.mockClear()
    const calls = [table.commit(addOnce('a')), table.commit(addOnce('a')), table.set('x', 'bad'), table.set('b')]
    expect(await codesOf([...calls, table.sync()])).toEqual([
      { a: '' },
      'taken',
      'evolve has refused',
      { a: '', b: '' },
      { a: '', b: '' },
    ])
    expect([store.read.mock.calls.length, store.append.mock.calls.length]).toEqual([1, 1])
    expect((await openTable({ store: real })).keys()).toEqual(['a', 'b'])
  })

  it('share one line of a state file', async () => {
    const directory = tempDir()
    const table = await openTable({ directory })
    await Promise.all(['a', 'b', 'c'].map(async (key) => await table.set(key)))
    expect(readFileSync(`${directory}/tokens.state`, 'utf8').trim().split('\n')).toHaveLength(3)
  })

  it('get their results in slices, so that their further work does not stall the event loop', async () => {
    const table = await openTable({ store: spiedStore().store })
    let count = 0
    const calls = Array.from({ length: 200 }, async () => await table.sync().then(() => (count += 1)))
    await calls[0]
    expect(await new Promise((resolve) => setImmediate(() => resolve(count)))).toBeLessThan(200)
    await Promise.all(calls)
  })

  it('never share a read that has begun', async () => {
    const { store, real } = spiedStore()
    const [table, other] = [await openTable({ store }), await openTable({ store: real })]
    let late: Promise<Table> | undefined
    store.read.mockImplementationOnce(async (...call) => {
      const records = await real.read(...call)
      await other.set('evicted')
      late = table.sync()
      return records
    })
    expect([await table.sync(), await late]).toEqual([{}, { evicted: '' }])
  })

  it('get no answer that rests on an event whose write has failed, and reads survive that write', async () => {
    const { store } = spiedStore()
    const table = await openTable({ store })
    await table.set('old')
    store.append.mockRejectedValueOnce(new Error('no connection'))
    const calls = [addOnce('a'), addOnce('a'), addOnce('old'), () => []].map(table.commit)
    expect(await codesOf([...calls, table.sync()])).toEqual([
      'STORE_FAILED',
      'STORE_FAILED',
      'taken',
      { old: '' },
      { old: '' },
    ])
  })

  it('all fail if their read fails', async () => {
    const { store } = spiedStore()
    const table = await openTable({ store })
    store.read.mockRejectedValueOnce(new Error('no connection'))
    expect(await codesOf([table.set('a'), table.sync()])).toEqual(['STORE_FAILED', 'STORE_FAILED'])
    expect(await table.set('b')).toEqual({ b: '' })
  })

  it('are stored in order and in small records, also after a failed one, before close resolves', async () => {
    const { store, real } = spiedStore()
    const table = await openTable({ store }, { snapshot: () => [], afterSnapshot: (state) => state })
    store.append.mockRejectedValueOnce(new Error('no connection'))
    const keys = Array.from({ length: 40 }, (_, at) => `key-${at}`)
    const codes = codesOf(keys.map(async (key) => await table.set(key, 'x'.repeat(10_000))))
    await table.close()
    expect(table.keys()).toEqual(keys.slice(10))
    expect((await codes).lastIndexOf('STORE_FAILED')).toBe(9)
    expect(Math.max(...store.append.mock.calls.map(([, , record]) => record.length))).toBeLessThan(110_000)
    await expect(table.sync()).rejects.toThrowCode('ALREADY_CLOSED')
    expect(await real.read('tokens', 0)).not.toEqual([])
  })

  it('leave a small last record, because each poll reads that record again', async () => {
    const { store, rows } = spiedStore()
    const table = await openTable({ store: { ...store, pollMs: 10 } })
    await table.set('a', 'x'.repeat(10_000))
    await until('an empty record', () => rows.get('tokens')!.at(-1)!.record.length < 100)
    expect((await openTable({ store })).keys()).toEqual(['a'])
  })

  it.each(['directory', 'store'])('share one rewrite of a %s, and a refused one writes nothing', async (kind) => {
    const snapshot = vi.fn((table: Table) => Object.entries(table))
    const options = kind === 'store' ? { store: spiedStore().store } : { directory: tempDir() }
    const table = await openTable(options, { snapshot })
    const keys = Array.from({ length: 50 }, (_, at) => `key-${at}`)
    await Promise.all([...keys, 'kept'].map(async (key) => await table.set(key)))
    await expect(table.rewrite(addOnce('kept'))).rejects.toThrow('taken')
    await Promise.all([...keys.map(table.remove), table.close()])
    expect([snapshot.mock.calls.length, (await openTable(options)).keys()]).toEqual([1, ['kept']])
  })

  it('all fail if their rewrite fails, also those without events', async () => {
    const { store } = spiedStore()
    const table = await openTable({ store })
    await table.set('a')
    store.append.mockRejectedValueOnce(new Error('no connection'))
    expect(await codesOf([table.remove('a'), table.rewrite(() => [])])).toEqual(['STORE_FAILED', 'STORE_FAILED'])
    expect(table.keys()).toEqual(['a'])
  })
})

describe('the snapshot of a block', () => {
  it.each(['directory', 'store'])('also frees the memory of what it leaves out of a %s', async (kind) => {
    const snapshot = (table: Table) => Object.entries(table).filter(([key]) => key !== 'expired')
    const table = await openTable(kind === 'store' ? { store: spiedStore().store } : { directory: tempDir() }, {
      snapshot,
    })
    await table.set('expired')
    await table.set('large', 'x'.repeat(70_000))
    expect(table.keys()).toEqual(['large'])
  })

  it('lets the event loop run while it is listed, encoded and replayed', async () => {
    let [nowMs, turns, isDone] = [0, 0, false]
    const table = await openTable({ store: spiedStore().store })
    await Promise.all(Array.from({ length: 100 }, async (_, at) => await table.set(`key-${at}`)))
    using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 1))
    const count = (): unknown => isDone || ((turns += 1), setImmediate(count))
    count()
    await table.remove('key-0')
    isDone = true
    expect(turns).toBeGreaterThan(25)
  })

  it(
    'fails no change on a disk that has room only for the change, also after the disk was full',
    requires('mount'),
    async () => {
      const disk = mountSmallDisk()
      const warnings = catchWarnings()
      const table = await openTable({ directory: disk.directory })
      await table.set('large', 'x'.repeat(150_000))
      await table.set('large', 'y'.repeat(150_000))
      const spare = `${disk.path}/spare`
      writeFileSync(spare, Buffer.alloc(128 * 1024))
      disk.fill()
      await expect(table.set('lost', 'z'.repeat(70_000))).rejects.toThrowCode('DISK_FULL')
      rmSync(spare)
      await table.set('due', 'z'.repeat(70_000))
      await table.set('evicted')
      expect(warnings()).toEqual(['LEASTWISE_SNAPSHOT_FAILED'])
      await table.close()
      expect((await openTable({ directory: disk.directory })).keys()).toEqual(['large', 'due', 'evicted'])
    },
  )
})
