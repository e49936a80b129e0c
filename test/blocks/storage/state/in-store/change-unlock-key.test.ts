import { readFileSync } from 'node:fs'
import { memoryStore, type Store } from 'leastwise/identity/node'
import { moveBlocks } from 'leastwise/stores'
import { expect, it, vi } from 'vitest'
import { collectWarnings } from '../../../../support/warnings.ts'
import { IN_PARTS, newKey, openTable } from '../support.ts'

const [PREVIOUS, NEXT, THIRD] = [newKey('A'), newKey('B'), newKey('C')]

async function keysThatOpen(store: Store, rules = {}): Promise<string[]> {
  const keys = [PREVIOUS, NEXT, THIRD]
  const openings = await Promise.allSettled(keys.map(async (unlockKey) => await openTable({ store, unlockKey }, rules)))
  return keys.filter((_, at) => openings[at]?.status === 'fulfilled')
}

async function storeAfterChange(rules = {}): Promise<Store> {
  const store = memoryStore()
  for (const unlockKey of [PREVIOUS, [PREVIOUS, NEXT], [NEXT, PREVIOUS]]) await openTable({ store, unlockKey }, rules)
  return store
}

it.each([
  ['whole records', {}],
  ['records in parts', IN_PARTS],
])('a late process works with %s, and does not bring the replaced key back', async (_, rules) => {
  const warnings = collectWarnings()
  const store = await storeAfterChange(rules)
  const server = await openTable({ store, unlockKey: NEXT }, rules)
  // Each of these calls writes a snapshot, which must keep the retired key.
  await server.remove('a')
  await server.lock({ unlockKey: NEXT })
  const onEvent = vi.fn()
  for (const name of ['b', 'c']) {
    const late = await openTable({ store, unlockKey: [PREVIOUS, NEXT], onEvent }, rules)
    await late.remove('a')
    await late.set(name)
  }
  expect(await server.sync()).toEqual({ b: '', c: '' })
  expect(await keysThatOpen(store, rules)).toEqual([NEXT])
  expect(onEvent).not.toHaveBeenCalled()
  expect(warnings()).toEqual([expect.stringContaining('call lock'), expect.stringContaining('call lock')])
})

it('lock returns to the replaced key, and a pair can then repeat the change', async () => {
  const store = await storeAfterChange()
  const table = await openTable({ store, unlockKey: [NEXT, PREVIOUS] })
  await table.lock({ unlockKey: PREVIOUS })
  expect(await keysThatOpen(store)).toEqual([PREVIOUS])
  await openTable({ store, unlockKey: [NEXT, PREVIOUS] })
  expect(await keysThatOpen(store)).toEqual([NEXT])
})

it('warns in round 2 if round 1 has locked a state that round 2 created, and lock repairs that', async () => {
  const warnings = collectWarnings()
  const store = memoryStore()
  await openTable({ store, unlockKey: [NEXT, PREVIOUS] })
  await openTable({ store, unlockKey: [PREVIOUS, NEXT] })
  const server = await openTable({ store, unlockKey: [NEXT, PREVIOUS] })
  expect(await keysThatOpen(store)).toEqual([PREVIOUS])
  expect(warnings()).toEqual([expect.stringContaining('call lock')])
  await server.lock({ unlockKey: NEXT })
  expect(await keysThatOpen(store)).toEqual([NEXT])
})

it.each([
  ['after the change', NEXT],
  ['in round 2', [NEXT, PREVIOUS]],
])('a move %s keeps the replaced key out of its target, and of a source that opens again', async (_, unlockKey) => {
  collectWarnings()
  const [source, target] = [await storeAfterChange(), memoryStore()]
  const move = { from: { store: source }, unlockKey, blocks: ['tokens'] } as const
  await moveBlocks({ ...move, to: { store: target } })
  await moveBlocks({ ...move, targetIsLost: true })
  for (const store of [target, source]) {
    await openTable({ store, unlockKey: [PREVIOUS, NEXT] })
    expect(await keysThatOpen(store)).toEqual([NEXT])
  }
})

it('a move that changes the key retires the key that it replaces', async () => {
  collectWarnings()
  const [source, store] = [memoryStore(), memoryStore()]
  await openTable({ store: source, unlockKey: PREVIOUS })
  await moveBlocks({ from: { store: source }, to: { store }, unlockKey: [NEXT, PREVIOUS], blocks: ['tokens'] })
  await openTable({ store, unlockKey: [PREVIOUS, NEXT] })
  expect(await keysThatOpen(store)).toEqual([NEXT])
})

it.each([
  ['in round 1', false],
  ['in round 2', true],
])('a move %s with the keys of round 1 does not keep the next key out', async (_, isLate) => {
  const [source, store] = [isLate ? await storeAfterChange() : memoryStore(), memoryStore()]
  if (!isLate) await openTable({ store: source, unlockKey: PREVIOUS })
  await moveBlocks({ from: { store: source }, to: { store }, unlockKey: [PREVIOUS, NEXT], blocks: ['tokens'] })
  await openTable({ store, unlockKey: [NEXT, PREVIOUS] })
  expect(await keysThatOpen(store)).toEqual([NEXT])
})

it('the next change retires the key that it replaces', async () => {
  collectWarnings()
  const store = await storeAfterChange()
  await openTable({ store, unlockKey: [THIRD, NEXT] })
  await openTable({ store, unlockKey: [NEXT, THIRD] })
  expect(await keysThatOpen(store)).toEqual([THIRD])
})

it('the stored sample of a snapshot opens, and keeps its retired key out', async () => {
  collectWarnings()
  const path = new URL('../../../../vectors/stores/retired-key.json', import.meta.url)
  const sample = JSON.parse(readFileSync(path, 'utf8')) as Record<'record' | 'replacedKey' | 'unlockKey', string>
  const store = memoryStore()
  await store.append('tokens', 0, Buffer.from('a record that the snapshot has replaced'))
  await store.append('tokens', 1, Buffer.from(sample.record, 'base64'))
  await store.trim?.('tokens', 1)
  const late = await openTable({ store, unlockKey: [sample.replacedKey, sample.unlockKey] })
  expect(late.state()).toEqual({ a: 'heron' })
  expect(await keysThatOpen(store)).toEqual([sample.unlockKey])
})
