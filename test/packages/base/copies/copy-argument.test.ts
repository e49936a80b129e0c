import { runInNewContext } from 'node:vm'
import { copyArgument, copyBytes, copyData, copyWithKeys } from '@leastwise/base'
import { expect, test } from 'vitest'

const MARK = Symbol('mark')

test('a copy shares no data with its original', () => {
  const make = () => ({
    list: [{ id: 1 }],
    bytes: Buffer.from('key'),
    at: new Date(5),
    map: new Map([['a', [1]]]),
    set: new Set(['a']),
    [MARK]: ['kept'],
  })
  const given = make()
  const copy = copyData(given)
  for (const item of given.list) item.id = 2
  given.bytes.fill(0)
  given.at.setTime(6)
  given.map.get('a')?.pop()
  given.set.clear()
  given[MARK].pop()
  expect(copy).toStrictEqual(make())
})

test('copied bytes are in no pool, so a wipe leaves nothing', () => {
  expect(copyBytes(Buffer.from('key')).buffer.byteLength).toBe(3)
})

test('inherited fields stay inherited, and keep their values', () => {
  const defaults = { zones: ['a'] }
  const copy = copyData(Object.assign(Object.create(defaults) as typeof defaults, { id: 1 }))
  defaults.zones.push('b')
  expect([copy.zones, Object.keys(copy)]).toEqual([['a'], ['id']])
})

test('a getter is read once, unless it is the time or is shared', () => {
  let value = 1
  const live = { get: () => value }
  const given = Object.defineProperties({ id: 0, now: 0, roots: 0 }, { id: live, now: live, roots: live })
  const copy = copyArgument(given, ['roots'])
  value = 2
  expect({ ...copy }).toEqual({ id: 1, now: 2, roots: 2 })
})

test('options of a class keep their private state, also in the copy of a copy', () => {
  class Options {
    #calls = 0
    get calls(): number {
      return this.#calls
    }
    count(): void {
      this.#calls += 1
    }
  }
  const given = new Options()
  const copy = copyArgument(copyArgument(given))
  copy.count()
  expect([given.calls, copy.calls, copy instanceof Options]).toEqual([1, 0, true])
  expect(copyData(given)).toBe(given)
})

test('ports, functions, promises and shared fields keep their identity', () => {
  const given = { store: { read: () => 1 }, check: () => 1, later: Promise.resolve(), key: new Uint8Array(1) }
  const copy = copyArgument(given, ['key'])
  for (const name of ['store', 'check', 'later', 'key'] as const) expect(copy[name]).toBe(given[name])
  expect(copyArgument(given.later)).toBe(given.later)
})

test('cycles, deep nesting, __proto__ and other realms are copied', () => {
  const given = JSON.parse('{"__proto__":{"role":"manager"}}') as Record<string, unknown>
  Object.assign(given, { self: given, foreign: runInNewContext('({ id: 1 })') as unknown })
  for (let depth = 0; depth < 20_000; depth += 1) given['deep'] = [given['deep']]
  const copy = copyData(given)
  expect(Object.keys(copy)).toEqual(Object.keys(given))
  expect([copy['role'], copy['self'] === copy, copy['foreign'] === given['foreign']]).toEqual([undefined, true, false])
})

test("a wipe reaches each copied key, and none of the host's", () => {
  const given = { keys: [Uint8Array.of(1)], signer: { key: Uint8Array.of(2), sign: () => 0 } }
  const [copy, wipe] = copyWithKeys(given)
  wipe()
  expect([copy.keys[0]?.[0], given.keys[0]?.[0], given.signer.key[0]]).toEqual([0, 1, 2])
})
