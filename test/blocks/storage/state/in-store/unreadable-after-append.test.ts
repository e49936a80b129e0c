// A store takes a record, but its answer is lost. Before the writer can look, another process makes the state unreadable
// for it. Only `STORE_FAILED` tells a caller that its change may be stored, so that it does not repeat that blindly.
import type { Store } from 'leastwise/identity/node'
import { moveBlocks } from 'leastwise/stores'
import { describe, expect, it } from 'vitest'
import { PART_BYTES } from '../../../../../blocks/storage/src/state/store-calls/part-format.ts'
import { IN_PARTS, newKey, openTable, spiedStore } from '../support.ts'

const [PREVIOUS, NEXT] = [newKey('A'), newKey('B')]

type Append = Parameters<Store['append']>

/** How a store can answer for a record that it has taken. */
const LOST_ANSWERS = [
  ['an error', (): Promise<boolean> => Promise.reject(new Error('timeout'))],
  ['a refusal of its second copy', (): Promise<boolean> => Promise.resolve(false)],
] as const

async function move(source: Store, target: Store): Promise<void> {
  await moveBlocks({ from: { store: source }, to: { store: target }, unlockKey: PREVIOUS, blocks: ['tokens'] })
}

async function setUp(rules = {}) {
  const { store, real } = spiedStore()
  const events: string[] = []
  const slow = await openTable({ store, unlockKey: PREVIOUS, onEvent: ({ event }) => events.push(event) }, rules)
  const other = await openTable({ store: real, unlockKey: PREVIOUS }, rules)
  return { store, real, slow, other, events }
}

describe.each([
  ['whole records', {}],
  ['records in parts', IN_PARTS],
])('when another process changes the unlock key of %s', (_, rules) => {
  it.each(LOST_ANSWERS)('a stored change that has got %s fails with STORE_FAILED', async (_, answer) => {
    const { store, real, slow, other, events } = await setUp(rules)
    store.append.mockImplementationOnce(async (...given) => {
      await real.append(...given)
      await other.lock({ unlockKey: NEXT })
      return await answer()
    })
    const failure = { code: 'STORE_FAILED', cause: { code: 'KEY_FILE_WRONG_KEY' } }
    await expect(slow.set('stored')).rejects.toMatchObject(failure)
    await expect(slow.set('refused')).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    await slow.lock({ unlockKey: NEXT })
    expect(slow.keys()).toEqual(['stored'])
    expect(events).toContain('missed')
  })

  it('a change that the store has clearly refused fails with KEY_FILE_WRONG_KEY', async () => {
    const { store, slow, other } = await setUp(rules)
    store.append.mockImplementationOnce(async () => {
      await other.set('other')
      await other.lock({ unlockKey: NEXT })
      throw new Error('the database is read-only')
    })
    await expect(slow.set('refused')).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
  })

  it('an unconfirmed snapshot of the same state leaves no change in doubt', async () => {
    const { store, real, slow, other } = await setUp(rules)
    store.append.mockImplementationOnce(async (...given) => {
      await real.append(...given)
      await other.lock({ unlockKey: NEXT })
      return false
    })
    await expect(slow.rewrite(() => [])).rejects.toThrowCode('STORE_FAILED')
    expect(slow.isInDoubt()).toBe(false)
  })

  it('a change whose index the other process has taken fails with KEY_FILE_WRONG_KEY', async () => {
    const { store, real, slow, other } = await setUp(rules)
    store.append.mockImplementationOnce(async (...given) => {
      await other.lock({ unlockKey: NEXT })
      return await real.append(...given)
    })
    await expect(slow.set('refused')).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    expect(await other.sync()).toEqual({})
  })
})

it.each(LOST_ANSWERS)('a stored change that has got %s before a move fails with STORE_FAILED', async (_, answer) => {
  const { store, real, slow } = await setUp()
  const target = spiedStore().real
  store.append.mockImplementationOnce(async (...given) => {
    await real.append(...given)
    await move(real, target)
    return await answer()
  })
  await expect(slow.set('stored')).rejects.toMatchObject({ code: 'STORE_FAILED', cause: { code: 'STATE_MOVED' } })
  expect((await openTable({ store: target, unlockKey: PREVIOUS })).keys()).toEqual(['stored'])
})

it('a large record that arrives late, in the place of the test of its size, fails with STORE_FAILED', async () => {
  const { store, real, slow } = await setUp()
  const target = spiedStore().real
  let late: Append
  store.append
    .mockImplementationOnce(async (...given) => {
      late = given
      return await Promise.reject(new Error('timeout'))
    })
    .mockImplementationOnce(async (...given) => {
      await real.append(...late)
      await move(real, target)
      return await real.append(...given)
    })
  await expect(slow.set('large', 'x'.repeat(PART_BYTES))).rejects.toThrowCode('STORE_FAILED')
  expect((await openTable({ store: target, unlockKey: PREVIOUS })).keys()).toEqual(['large'])
})
