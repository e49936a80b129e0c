import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  emptyMap,
  get,
  mapValues,
  type PersistentMap,
  put,
  remove,
  values,
} from '../../../packages/tokens/src/persistent-map.ts'

// Short keys of two letters include the empty key, keys that are prefixes of others, and long common prefixes.
const name = fc.string({ unit: fc.constantFrom('a', '0'), maxLength: 5 })
const edits = fc.array(
  fc.oneof(fc.tuple(fc.constant('put'), name, fc.integer()), fc.tuple(fc.constant('remove'), name, fc.constant(0))),
  { maxLength: 60 },
)

it('a persistent map behaves like a Map, and leaves every earlier version unchanged', async () => {
  await fc.assert(
    fc.property(edits, (list) => {
      const oracle = new Map<string, number>()
      let map: PersistentMap<number> = emptyMap()
      const versions: [PersistentMap<number>, string][] = []
      for (const [what, at, value] of list) {
        versions.push([map, JSON.stringify(map)])
        map = what === 'put' ? put(map, at, value) : remove(map, [at])
        if (what === 'put') oracle.set(at, value)
        else oracle.delete(at)
        expect(map.size).toBe(oracle.size)
        expect(get(map, at)).toBe(oracle.get(at) ?? null)
      }
      expect([...values(map)].sort()).toEqual([...oracle.values()].sort())
      for (const [version, text] of versions) expect(JSON.stringify(version)).toBe(text)
    }),
  )
})

it('a persistent map has the same structure for the same entries, after any history', async () => {
  await fc.assert(
    fc.property(edits, (list) => {
      let map: PersistentMap<number> = emptyMap()
      const oracle = new Map<string, number>()
      for (const [what, at, value] of list) {
        map = what === 'put' ? put(map, at, value) : remove(map, [at])
        if (what === 'put') oracle.set(at, value)
        else oracle.delete(at)
      }
      const straight = [...oracle].reduce((grown, [at, value]) => put(grown, at, value), emptyMap<number>())
      expect(map).toEqual(straight)
    }),
  )
})

it('a persistent map shares its unchanged branches with the earlier version', () => {
  const small = put(put(emptyMap<number>(), 'aa', 1), 'b0', 2)
  const grown = put(small, 'b1', 3)
  if (small.root === null || grown.root === null || 'key' in small.root || 'key' in grown.root)
    throw new Error('not branches')
  expect(grown.root.children['a']).toBe(small.root.children['a'])
  expect(remove(small, ['zz'])).toBe(small)
})

const entries = fc.array(fc.tuple(name, fc.integer()), { maxLength: 40 })
const mapOf = (list: readonly (readonly [string, number])[]): PersistentMap<number> =>
  list.reduce((map, [key, value]) => put(map, key, value), emptyMap<number>())

it('removing many keys, also repeated and missing ones, gives the map that never had them', async () => {
  await fc.assert(
    fc.property(entries, fc.array(name, { maxLength: 40 }), (list, keys) => {
      const map = mapOf(list)
      expect(remove(map, keys)).toEqual(mapOf(list.filter(([key]) => !keys.includes(key))))
      expect(
        remove(
          map,
          list.map(([key]) => key),
        ),
      ).toEqual(emptyMap())
      expect(map).toEqual(mapOf(list))
    }),
  )
})

it('mapValues gives the map of the new values, and shares a map in which nothing changes', async () => {
  const halveEven = (value: number): number => (value % 2 === 0 ? value / 2 : value)
  await fc.assert(
    fc.property(entries, (list) => {
      const map = mapOf(list)
      expect(mapValues(map, halveEven)).toEqual(mapOf(list.map(([key, value]) => [key, halveEven(value)])))
      expect(mapValues(map, (value) => value).root).toBe(map.root)
      expect(map).toEqual(mapOf(list))
    }),
  )
})
