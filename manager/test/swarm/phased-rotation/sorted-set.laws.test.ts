import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { createSortedSet } from '../../../packages/swarm/src/phased-rotation/sorted-set.ts'

const numbers = (a: number, b: number): number => a - b

it('law: a sorted set of any size holds, in order, the values that were added and not removed', async () => {
  // A small range of keys causes many repeats. A large range fills several chunks.
  for (const [most, steps] of [
    [20, 200],
    [2000, 3000],
  ] as const) {
    const step = fc.tuple(fc.integer({ min: -most, max: most }), fc.boolean())
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: steps, size: 'max' }),
        fc.integer({ min: -most, max: most }),
        (all, from) => {
          const oracle = new Set<number>()
          const set = createSortedSet(numbers)
          for (const [number, adds] of all) {
            if (!adds) set.remove(number)
            else if (!oracle.has(number)) set.add(number)
            if (adds) oracle.add(number)
            else oracle.delete(number)
          }
          expect(set.size()).toBe(oracle.size)
          expect([...set.values()]).toEqual([...oracle].sort(numbers))
          expect(set.countLast((number) => number >= from)).toBe([...oracle].filter((each) => each >= from).length)
          set.clear()
          expect([...set.values()]).toEqual([])
          expect([set.size(), set.countLast(() => true)]).toEqual([0, 0])
        },
      ),
      { numRuns: 60 },
    )
  }
})

it('a sorted set of ten thousand values needs few comparisons for a removal', () => {
  let compared = 0
  const set = createSortedSet<number>((a, b) => {
    compared += 1
    return a - b
  })
  // This order scatters the insertions over the whole set.
  for (let number = 0; number < 10_000; number += 1) set.add((number * 7919) % 10_007)
  compared = 0
  for (let number = 0; number < 100; number += 1) set.remove((number * 7919) % 10_007)
  expect(set.size()).toBe(9900)
  expect(compared).toBeLessThan(100 * 20)
})
