// A state that is created during a change of the unlock key has replaced no key. It learns the round from the CA.
import { memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { moveBlocks } from 'leastwise/stores'
import { openJoinTokens } from 'leastwise/tokens/node'
import { afterAll, beforeEach, describe, expect, it } from 'vitest'
import { collectWarnings } from '../../../../support/warnings.ts'
import { newKey } from '../support.ts'

const PREVIOUS = newKey('A')
const NEXT = newKey('B')
const ROUND_1 = [PREVIOUS, NEXT]
const ROUND_2 = [NEXT, PREVIOUS]

type Open = (options: { store: Store; unlockKey: string | string[] }) => Promise<{ close: () => Promise<void> }>

/** Serves the other blocks, so that only their own keys decide whether they open. */
const ca = await openCa({ store: memoryStore() })
afterAll(ca.close)

const BLOCKS = {
  journal: async (options) => await openJournal({ ...options, name: 'tenant', initial: 0, evolve: (sum) => sum }),
  tokens: async (options) => await openJoinTokens({ ...options, trustBundle: () => ca.trustBundle }),
  secrets: async (options) => await openSecrets({ ...options, ca }),
  identity: async (options) => await openIdentity({ ...options, ca }),
} satisfies Record<string, Open>

async function start(open: Open, store: Store, ...rounds: readonly (string | string[])[]): Promise<void> {
  for (const unlockKey of rounds) await (await open({ store, unlockKey })).close()
}

async function keysThatOpen(open: Open, store: Store): Promise<string[]> {
  const keys = [PREVIOUS, NEXT]
  const openings = await Promise.allSettled(keys.map(async (key) => await start(open, store, key)))
  return keys.filter((_, at) => openings[at]?.status === 'fulfilled')
}

async function storeInRound2(): Promise<Store> {
  const store = memoryStore()
  await start(openCa, store, PREVIOUS, ROUND_2)
  return store
}

let warnings: () => unknown[]
beforeEach(() => {
  warnings = collectWarnings()
})

describe.each(Object.entries(BLOCKS))('%s', (_, open) => {
  it.each([
    ['round 2', [ROUND_2, ROUND_1]],
    ['round 1', [ROUND_1]],
  ])('keeps the new key if a process of %s creates it in round 2', async (_name, rounds) => {
    const store = await storeInRound2()
    await start(open, store, ...rounds)
    expect(await keysThatOpen(open, store)).toEqual([NEXT])
    expect(warnings()).toEqual([expect.stringContaining('stays locked with the second unlock key')])
  })

  it('has the previous key if it is created in round 1, and gets the new key in round 2', async () => {
    const store = memoryStore()
    await start(openCa, store, PREVIOUS)
    await start(open, store, ROUND_1)
    expect(await keysThatOpen(open, store)).toEqual([PREVIOUS])
    await start(openCa, store, ROUND_2)
    await start(open, store, ROUND_2)
    expect(await keysThatOpen(open, store)).toEqual([NEXT])
  })
})

it('a new state gets the previous key once lock has returned the CA to it', async () => {
  const store = await storeInRound2()
  await using returned = await openCa({ store, unlockKey: NEXT })
  await returned.lock({ unlockKey: PREVIOUS })
  await start(BLOCKS.journal, store, ROUND_1)
  expect(await keysThatOpen(BLOCKS.journal, store)).toEqual([PREVIOUS])
})

it('a CA with another key does not keep a pair from changing a journal', async () => {
  const store = memoryStore()
  await start(openCa, store, newKey('C'))
  await start(BLOCKS.journal, store, ROUND_1, ROUND_2)
  expect(await keysThatOpen(BLOCKS.journal, store)).toEqual([NEXT])
})

it('an opening fails, and keeps the key, if the store fails to give the records of the CA', async () => {
  const store = await storeInRound2()
  await start(BLOCKS.journal, store, ROUND_2)
  const read: Store['read'] = async (name, from) => {
    if (name === 'ca') throw new Error('the database is down')
    return await store.read(name, from)
  }
  await expect(start(BLOCKS.journal, { ...store, read }, ROUND_1)).rejects.toThrowCode('STORE_FAILED')
  expect(await keysThatOpen(BLOCKS.journal, store)).toEqual([NEXT])
})

it('a move with the keys of round 1 does not retire the new key of a state from round 2', async () => {
  const source = await storeInRound2()
  await start(BLOCKS.tokens, source, ROUND_2)
  const store = memoryStore()
  await moveBlocks({ from: { store: source }, to: { store }, unlockKey: ROUND_1, blocks: ['ca', 'tokens'] })
  for (const open of [openCa, BLOCKS.tokens]) {
    await start(open, store, ROUND_2)
    expect(await keysThatOpen(open, store)).toEqual([NEXT])
  }
})
