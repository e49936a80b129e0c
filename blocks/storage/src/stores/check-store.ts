// Implements `checkStore`, with which an application tests its own `Store`. Each function `check…` tests one part of
// the contract.

import { randomBytes } from 'node:crypto'
import { equalBytes } from '@leastwise/base/encoding/bytes.ts'
import { isBytes } from '@leastwise/base/realms.ts'
import type { Store } from './store.ts'

/** No record of a manager or a journal is larger. */
const LARGE_BYTES = 400_000
const CONNECTIONS = 4

interface Subject {
  readonly stores: readonly [Store, Store, ...Store[]]
  /** A name without records. */
  readonly name: string
}

function check(isTrue: boolean, rule: string): void {
  if (!isTrue) throw new Error(`checkStore: ${rule}`)
}

/**
 * Returns a test record with each byte value. It is a view into a larger buffer, so a store that writes the whole
 * buffer fails.
 */
const sample = (seed: number, length = 300): Uint8Array =>
  Uint8Array.from({ length: length + 2 }, (_, at) => (seed + at) % 256).subarray(1, -1)

/** @param rule - The rule by which the store must refuse this append, or null if it must store the record. */
async function expectAppend(store: Store, name: string, index: number, record: Uint8Array, rule: string | null = null) {
  const result: unknown = await store.append(name, index, record)
  check(typeof result === 'boolean', 'append must resolve with true or false')
  check(result === (rule === null), rule ?? 'append must store a record at the next index, and resolve with true')
}

function describeChange(written: Uint8Array, read: Uint8Array): string {
  const isCut = written.length === LARGE_BYTES && read.length < written.length
  return isCut
    ? `the store cuts it to ${read.length} bytes, so use a larger type of column`
    : 'the store changes its bytes, so check that neither the driver nor the column treats it as text'
}

/** @param records - The expected records from the index `from` on. */
async function expectRead(store: Store, name: string, from: number, records: readonly Uint8Array[], rule: string) {
  const found = await store.read(name, from)
  check(Array.isArray(found), 'read must resolve with a list')
  for (const each of found) {
    const { index, record } = Object(each) as Record<string, unknown>
    check(typeof index === 'number', 'read must give index as a number')
    check(isBytes(record), 'read must give record as a Uint8Array or a Buffer')
  }
  check(found.length === records.length, rule)
  for (const [at, { index, record }] of found.entries()) {
    check(index === from + at, 'read must give the records in the order of their indexes')
    const wanted = records[at] ?? record
    check(
      equalBytes(record, wanted),
      `read must give a record of ${wanted.length} bytes unchanged; ${describeChange(wanted, record)}`,
    )
  }
}

async function checkSequence({ stores: [store, other], name }: Subject): Promise<void> {
  const records = Array.from({ length: 12 }, (_, index) => sample(index))
  await expectRead(store, name, 0, [], 'read must give an empty list for a name without records')
  await expectAppend(store, name, 1, sample(0), 'append must refuse a first index above 0')
  for (const [index, record] of records.entries()) {
    await expectAppend(store, name, index, record)
    await expectRead(other, name, index, [record], 'read must show a record as soon as its append has resolved')
  }
  for (const index of [0, 11]) await expectAppend(other, name, index, sample(99), 'append must refuse a used index')
  await expectAppend(other, name, 13, sample(99), 'append must refuse an index that leaves a gap')
  // A second name begins with the first one. Its record must not appear in the reads below.
  await expectAppend(other, `${name}.b`, 0, sample(99))
  for (const from of [0, 9, 12])
    await expectRead(
      other,
      name,
      from,
      records.slice(from),
      'read must give the records of one name, from the index on',
    )
}

async function checkLargeRecords({ stores: [store, other], name }: Subject): Promise<void> {
  const records = Array.from({ length: 4 }, (_, index) => sample(index, LARGE_BYTES))
  for (const [index, record] of records.entries()) await expectAppend(store, name, index, record)
  await expectRead(other, name, 0, records, 'read must give all records, also if the database answers in pages')
  // This only cleans up. A small record comes last, so that the large ones can be trimmed.
  await expectAppend(store, name, records.length, sample(0))
  await store.trim?.(name, records.length)
}

async function checkRaces({ stores, name }: Subject): Promise<void> {
  for (let index = 0; index < 20; index += 1) {
    const results = await Promise.all(stores.map(async (store, at) => await store.append(name, index, sample(at))))
    const rule = 'exactly one of several concurrent appends at the same index must succeed'
    check(results.filter(Boolean).length === 1, rule)
    await expectRead(stores[0], name, index, [sample(results.findIndex(Boolean))], rule)
  }
}

async function checkTrim({ stores: [store, other], name }: Subject): Promise<void> {
  if (store.trim === undefined) return
  const records = [0, 1, 2].map((index) => sample(index))
  for (const each of [name, `${name}.b`])
    for (const [index, record] of records.entries()) await expectAppend(store, each, index, record)
  // A repeated trim, and a later one with a lower index, must change nothing.
  for (const before of [2, 2, 1]) await store.trim(name, before)
  const indexes = (await other.read(name, 0)).map(({ index }) => index)
  check(indexes.join() === '2', 'trim must delete exactly the records before the index')
  await expectRead(other, `${name}.b`, 0, records, 'trim must keep the records of other names')
  for (const index of [0, 1]) await expectAppend(other, name, index, sample(99), 'append must refuse a trimmed index')
  await expectAppend(other, name, 3, sample(3))
}

/**
 * Finds an `append` that checks the last index, and inserts in a second step. Its rivals start while the first append
 * runs, and have larger records. The winner's record is trimmed at once, so a late insert finds the index free.
 */
async function checkRacesWithTrim({ stores: [store, ...others], name: nameStart }: Subject): Promise<void> {
  if (store.trim === undefined) return
  const largeRecord = sample(2, LARGE_BYTES)
  for (let round = 0; round < 4; round += 1) {
    const name = `${nameStart}.${round}`
    await expectAppend(store, name, 0, sample(0))
    let winnerCount = 0
    const race = async (racer: Store, record: Uint8Array): Promise<void> => {
      if (!(await racer.append(name, 1, record))) return
      winnerCount += 1
      // No block trims its last record, so a store may refuse that.
      await Promise.allSettled([(async () => await store.trim?.(name, 2))()])
    }
    const startRival = async (rival: Store, at: number): Promise<void> => {
      // Reads set the pace, because a test runner may have stopped the timers.
      for (let reads = 0; reads < (at + round) % CONNECTIONS; reads += 1) await rival.read(name, 1)
      await race(rival, largeRecord)
    }
    await Promise.all([race(store, sample(1)), ...others.map(startRival)])
    check(winnerCount === 1, 'append must check the index and write in one atomic step, also during a trim')
  }
}

/**
 * Tests your {@link Store} against the contract, with any test runner. It rejects with an error that names the first
 * broken rule. It leaves about 50 records under names that begin with `check-`, and touches no others. It cannot test
 * whether a record survives a power failure.
 *
 * If your `append` reads the last index and inserts in a second step, a slow insert can take an index that was trimmed
 * meanwhile. `checkStore` tries that race, but cannot control your database's timing, so it may miss it.
 *
 * @param store - The store, or a function that opens it. Each call of the function must connect to the same storage,
 * as another process would.
 *
 * @example
 * ```ts
 * import { checkStore, memoryStore } from 'leastwise/identity/node'
 *
 * await checkStore(memoryStore())
 * ```
 */
export async function checkStore(store: Store | (() => Promise<Store> | Store)): Promise<void> {
  const stores: Store[] = []
  while (stores.length < CONNECTIONS) {
    const opened = typeof store === 'function' ? await store() : store
    const { read, append } = Object(opened) as Partial<Store>
    if (typeof read !== 'function' || typeof append !== 'function')
      throw new TypeError('checkStore: give a store with read and append, or a function that returns one')
    stores.push(opened)
  }
  for (const run of [checkSequence, checkLargeRecords, checkRaces, checkTrim, checkRacesWithTrim])
    await run({ stores: stores as [Store, Store], name: `check-${randomBytes(8).toString('hex')}` })
}
