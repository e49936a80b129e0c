import {
  diffMaps,
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'

const key = fc.oneof(
  fc.integer({ min: 0, max: 400 }).map((number) => `task-${number}`),
  // These keys have the same 32-bit hash.
  fc.constantFrom(...collisions()),
)

/** Eighteen keys with colliding hashes, so that a leaf has to grow at the deepest level. */
function collisions(): readonly string[] {
  // FNV-1a by 16-bit units: the second unit can undo any difference of the first within those bits.
  const fnv = (text: string): number => {
    let hash = 0x811c9dc5
    for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
    return hash >>> 0
  }
  const seen = new Map<number, string>()
  const found: string[] = []
  for (let first = 0; first < 65_536 && found.length < 18; first += 1) {
    const text = String.fromCharCode(first)
    const high = fnv(text) & 0xffff0000
    const other = seen.get(high)
    if (other === undefined) {
      seen.set(high, text)
      continue
    }
    const low = (fnv(text) ^ fnv(other)) & 0xffff
    found.push(`${text}a`, other + String.fromCharCode(low ^ 0x61))
  }
  return found
}

it('an ImmutableMap has the same entries as a plain Map after any sequence of changes, and is never mutated', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(key, fc.option(fc.nat(9))), { maxLength: 300 }), (steps) => {
      let map: ImmutableMap<number> = emptyImmutableMap()
      const plain = new Map<string, number>()
      const [early, earlier] = [[] as ImmutableMap<number>[], [] as (readonly number[])[]]
      for (const [at, value] of steps) {
        early.push(map)
        earlier.push([...valuesOfMap(map)])
        map = value === null ? withoutEntry(map, at) : withEntry(map, at, value)
        if (value === null) plain.delete(at)
        else plain.set(at, value)
      }
      expect(map.size).toBe(plain.size)
      for (const [at] of steps) expect(lookUpEntry(map, at)).toBe(plain.get(at) ?? null)
      expect([...valuesOfMap(map)].sort()).toEqual([...plain.values()].sort())
      for (const [index, one] of early.entries()) expect([...valuesOfMap(one)]).toEqual(earlier[index])
    }),
  )
})

it('an ImmutableMap can hold many keys with the same hash', () => {
  const keys = collisions()
  expect(new Set(keys).size).toBeGreaterThan(16)
  const full = keys.reduce((map, each, index) => withEntry(map, each, index), emptyImmutableMap<number>())
  for (const [index, each] of keys.entries()) expect(lookUpEntry(full, each)).toBe(index)
  expect(keys.reduce(withoutEntry, full)).toEqual(emptyImmutableMap())
})

it('an ImmutableMap can list its differences from any earlier version of the map', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(key, fc.option(fc.nat(9))), { maxLength: 300 }), fc.nat(300), (steps, from) => {
      let map: ImmutableMap<{ readonly at: string; readonly value: number }> = emptyImmutableMap()
      let earlier = map
      for (const [number, [at, value]] of steps.entries()) {
        if (number === from) earlier = map
        map = value === null ? withoutEntry(map, at) : withEntry(map, at, { at, value })
      }
      const differing = [...diffMaps(earlier, map)]
      const keys = [...new Set(steps.map(([at]) => at))].filter(
        (at) => lookUpEntry(earlier, at) !== lookUpEntry(map, at),
      )
      expect(differing.map(({ before, after }) => (before ?? after)?.at).sort()).toEqual(keys.sort())
      for (const { before, after } of differing) {
        const at = (before ?? after)?.at ?? ''
        expect([before, after]).toEqual([lookUpEntry(earlier, at), lookUpEntry(map, at)])
      }
    }),
  )
})

it('an ImmutableMap yields its values in the order that the snapshots of a manager have', () => {
  const numbers = [...Array.from({ length: 20 }).keys(), 3]
  const map = numbers.reduce((grown, number) => withEntry(grown, `id-${number}`, number), emptyImmutableMap<number>())
  expect([...valuesOfMap(map)]).toEqual([1, 8, 19, 2, 3, 5, 17, 4, 7, 0, 16, 9, 11, 13, 15, 10, 6, 12, 18, 14])
})
