// A driver may send an append again if its answer is lost. The store then refuses the second copy, although it has taken
// the first one. Meanwhile another process may have trimmed that record.
import { readFileSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { openBlock } from '../../../../../blocks/storage/src/block/open-block.ts'
import { parseRecord } from '../../../../../blocks/storage/src/state/records/parse-record.ts'
import { openRecord, tagOfTrimmed } from '../../../../../blocks/storage/src/state/records/store-records.ts'
import { PART_BYTES } from '../../../../../blocks/storage/src/state/store-calls/part-format.ts'
import { IN_PARTS, openTable, spiedStore, type Table } from '../support.ts'

const addOne = ({ sum = '0' }: Table) => [['sum', String(Number(sum) + 1)] as const]

describe.each([
  ['whole records', {}],
  ['records in parts', IN_PARTS],
])('a refused append of %s at a trimmed index', (_, rules) => {
  async function setUp() {
    const { store, real } = spiedStore()
    const onEvent = vi.fn()
    const slow = await openTable({ store, onEvent }, rules)
    const other = await openTable({ store: real }, rules)
    const writeMany = async (count: number): Promise<void> => {
      for (let done = 0; done < count; done += 1) await other.set('other')
    }
    /** Runs `meanwhile` before the next append is refused. With `isStored`, its first copy has arrived before that. */
    const refuseNext = (isStored: boolean, meanwhile: () => Promise<unknown>): void => {
      store.append.mockImplementationOnce(async (...given) => {
        if (isStored) await real.append(...given)
        await meanwhile()
        return await real.append(...given)
      })
    }
    return { store, slow, other, onEvent, writeMany, refuseNext }
  }

  it.each([
    ['our own record', true, 63],
    ["another process's record", false, 64],
  ])('counts once if the snapshot lists %s', async (_, isStored, count) => {
    const { slow, other, writeMany, refuseNext } = await setUp()
    refuseNext(isStored, async () => {
      await writeMany(count)
      await other.remove('other')
      await writeMany(70)
    })
    await slow.commit(addOne)
    expect(await other.sync()).toHaveProperty('sum', '1')
  })

  it('counts once after several snapshots, because each passes the list on', async () => {
    const { slow, other, refuseNext } = await setUp()
    refuseNext(true, async () => {
      for (const key of ['a', 'b', 'c']) await other.remove(key)
    })
    await slow.commit(addOne)
    expect(await other.sync()).toHaveProperty('sum', '1')
  })

  it('fails and emits missed if the snapshot does not list the index', async () => {
    const { slow, other, onEvent, writeMany, refuseNext } = await setUp()
    refuseNext(true, async () => {
      await writeMany(64)
      await other.remove('other')
    })
    await expect(slow.commit(addOne)).rejects.toThrowCode('STORE_FAILED')
    await nextTurn()
    expect(onEvent).toHaveBeenCalledExactlyOnceWith(expect.objectContaining({ event: 'missed' }))
    expect(await slow.commit(addOne)).toHaveProperty('sum', '2')
  })

  it('decides again on the newer state if the record was only a fence', async () => {
    const { store, slow, other, writeMany, refuseNext } = await setUp()
    store.append.mockRejectedValueOnce(new Error('timeout'))
    await expect(slow.commit(addOne)).rejects.toThrowCode('STORE_FAILED')
    refuseNext(false, async () => {
      await writeMany(70)
      await other.remove('none')
    })
    await slow.commit((table) => ('other' in table ? [['other', null]] : []))
    expect(await other.sync()).toEqual({})
  })

  it('does not stop a first start', async () => {
    const { store, real } = spiedStore()
    store.append.mockImplementationOnce(async (...given) => {
      const other = await openTable({ store: real }, rules)
      for (let done = 0; done < 70; done += 1) await other.set('kept')
      await other.remove('none')
      return await real.append(...given)
    })
    expect((await openTable({ store }, rules)).keys()).toEqual(['kept'])
  })
})

it('a large record is not written again if its append has thrown, and its index is trimmed', async () => {
  const { store, real } = spiedStore()
  const slow = await openTable({ store })
  const other = await openTable({ store: real })
  store.append.mockImplementationOnce(async (...given) => {
    await real.append(...given)
    await other.remove('large')
    for (let done = 0; done < 70; done += 1) await other.set('other')
    await other.remove('other')
    throw new Error('timeout')
  })
  const commit = slow.commit((table) => [...addOne(table), ['large', 'x'.repeat(PART_BYTES)]])
  await expect(commit).rejects.toThrowCode('STORE_FAILED')
  expect(await other.sync()).toEqual({ sum: '1' })
})

it('the stored sample of a snapshot lists the tags of the records before it', async () => {
  const path = new URL('../../../../vectors/stores/prior-tags.json', import.meta.url)
  const sample = JSON.parse(readFileSync(path, 'utf8')) as { index: number; record: string; tags: string[] }
  const stored = { index: sample.index, record: Buffer.from(sample.record, 'base64') }
  const { events, position } = await openBlock(
    'tokens',
    { store: spiedStore().store },
    Error as never,
    async (block) => await openRecord(block, null, stored),
  )
  expect(events).toEqual([['a', 'heron']])
  expect([-1, 0, 1, 2, 3].map((index) => tagOfTrimmed(position, index))).toEqual([undefined, ...sample.tags, undefined])
})

it('the list of tags does not disturb the reader of a snapshot that is longer than a string', async () => {
  const snapshot = { id: 'one', priorTags: '00 11', events: [['a', 'b']] }
  expect(await parseRecord(Buffer.from(JSON.stringify(snapshot)), 1)).toEqual(snapshot)
})
