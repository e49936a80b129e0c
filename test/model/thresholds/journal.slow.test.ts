// Runs one program on both sides of each size or count at which a journal changes its way.
// `docs/contributing/tests.md` has the rule.

import { generateUnlockKey, memoryStore, openJournal } from 'leastwise/raftlog/node'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { collectWarnings } from '../../support/warnings.ts'

const KIB = 1024
const MIB = 1024 * KIB

interface Shop {
  orders: unknown[]
  /** The data that takes the journal over a threshold. It is no part of the results. */
  ballast: unknown[]
}
type ShopEvent =
  | { readonly type: 'ordered' | 'refused'; readonly order: unknown }
  | { readonly type: 'kept' | 'ignored'; readonly text: string }
  | { readonly type: 'cleared' | 'shared' }

function createDecider() {
  const initial: Shop = { orders: [], ballast: [] }
  function evolve(shop: Shop, event: ShopEvent): Shop {
    if (event.type === 'cleared') return initial
    if (event.type === 'kept') shop.ballast.push(event.text)
    // An object in two places makes a snapshot use its second format.
    if (event.type === 'shared') shop.ballast.push(shop.orders)
    if (event.type === 'ordered' || event.type === 'refused') shop.orders.push(event.order)
    if (event.type === 'refused') throw new RangeError('sold out')
    return shop
  }
  return { initial, evolve }
}

/** It has each kind of plain data, and keys and texts that look like parts of an encoding. */
const ORDER = {
  at: new Date(0),
  cents: 2n ** 70n,
  bytes: Uint8Array.of(0, 255),
  items: new Map([[{ id: 1 }, new Set(['ä', '\ud800', '"],\\'])]]),
  tagged: { $map: [] },
  parsed: JSON.parse('{"__proto__":{"$big":"1"},"2":null,"1":0.1}') as unknown,
}

type Append = (event: ShopEvent) => Promise<void>
type Load = (append: Append) => Promise<unknown>

function stateOf(bytes: number): Load {
  return async (append) => {
    for (let left = bytes; left > 0; left -= MIB) await append({ type: 'kept', text: 'x'.repeat(Math.min(left, MIB)) })
  }
}

/** A snapshot holds such a state twice. */
function exactStateOf(bytes: number): Load {
  return async (append) => {
    await append({ type: 'shared' })
    await stateOf(bytes / 2)(append)
  }
}

function writes(count: number, bytes = 0): Load {
  return async (append) => {
    for (let at = 0; at < count; at += 1) await append({ type: 'ignored', text: 'x'.repeat(bytes) })
  }
}

function concurrentWrites(count: number, bytes = 0): Load {
  const event = { type: 'ignored', text: 'x'.repeat(bytes) } as const
  return async (append) => await Promise.all(Array.from({ length: count }, async () => await append(event)))
}

/** Returns all that the program sees. */
async function runProgram(storage: 'directory' | 'store', load: Load): Promise<Record<string, unknown>> {
  const unlockKey = generateUnlockKey()
  const place = storage === 'store' ? { store: memoryStore() } : { directory: tempDir() }
  const open = async () => await openJournal({ ...place, ...createDecider(), unlockKey })
  const results: Record<string, unknown> = {}
  let journal = await open()
  await using secondServer = storage === 'store' ? await open() : null
  const look = async (when: string): Promise<void> => {
    await secondServer?.sync()
    results[when] = structuredClone(journal.state.orders)
    if (secondServer !== null) expect(secondServer.state.orders, when).toEqual(journal.state.orders)
  }
  const restart = async (): Promise<void> => {
    await journal.close()
    journal = await open()
  }

  await journal.append({ type: 'ordered', order: 'cleared at once' })
  await journal.append({ type: 'cleared' })
  await journal.append({ type: 'ordered', order: ORDER })
  await load(journal.append)
  results['refusal'] = await journal.append({ type: 'refused', order: 'never' }).catch(String)
  await journal.append({ type: 'ordered', order: 'second' })
  await look('live')
  await restart()
  await look('after a restart')
  await journal.lock({ unlockKey })
  await restart()
  await look('after a snapshot')
  for (const order of ['third', 'fourth']) {
    await journal.append({ type: 'cleared' })
    await journal.append({ type: 'ordered', order })
  }
  await look('after two resets')
  await restart()
  await look('at the end')
  await journal.close()
  return results
}

const EXPECTED = {
  refusal: 'RangeError: sold out',
  live: [ORDER, 'second'],
  'after a restart': [ORDER, 'second'],
  'after a snapshot': [ORDER, 'second'],
  'after two resets': ['fourth'],
  'at the end': ['fourth'],
}

it.each<[string, 'directory' | 'store', Load, Load]>([
  ['a state of 4 KiB', 'directory', stateOf(KIB), stateOf(5 * KIB)],
  ['a state of 4 KiB', 'store', stateOf(KIB), stateOf(5 * KIB)],
  ['a state of 64 KiB', 'directory', stateOf(60 * KIB), stateOf(65 * KIB)],
  ['a state of 400 KiB', 'directory', stateOf(300 * KIB), stateOf(401 * KIB)],
  ['a state of 1 MiB', 'directory', stateOf(900 * KIB), stateOf(1100 * KIB)],
  ['a state of 1 MiB', 'store', stateOf(900 * KIB), stateOf(1100 * KIB)],
  ['a snapshot of 64 MiB', 'directory', exactStateOf(KIB), exactStateOf(65 * MIB)],
  ['64 events', 'store', writes(50), writes(65)],
  ['1,000 writes', 'directory', concurrentWrites(980), concurrentWrites(1001)],
  ['1,024 concurrent writes', 'directory', concurrentWrites(1020), concurrentWrites(1100)],
  ['1 MiB of concurrent writes', 'directory', concurrentWrites(9, 100 * KIB), concurrentWrites(12, 100 * KIB)],
  ['16 MiB of writes', 'directory', writes(15, MIB), writes(17, MIB)],
  ['a record of 4 KiB', 'store', writes(1, 2 * KIB), writes(1, 5 * KIB)],
  ['a record of 32 KiB', 'store', writes(1, 16 * KIB), writes(1, 33 * KIB)],
  ['64 KiB of writes', 'store', writes(30, KIB), writes(70, KIB)],
  ['a record of 256 KiB', 'store', writes(1, 128 * KIB), writes(1, 257 * KIB)],
  ['64 concurrent writes', 'store', concurrentWrites(60), concurrentWrites(130)],
  ['96 KiB of concurrent writes', 'store', concurrentWrites(4, 10 * KIB), concurrentWrites(20, 10 * KIB)],
])('a journal gives the same results below and above %s in a %s', async (_threshold, storage, below, above) => {
  const warnings = collectWarnings('')
  const results = { below: await runProgram(storage, below), above: await runProgram(storage, above) }
  expect(results).toEqual({ below: EXPECTED, above: EXPECTED })
  expect(warnings()).toEqual([])
})
