import { join } from 'node:path'
import { expect, it } from 'vitest'
import { fillSmallHeap } from '../../../../test/blocks/log/support/small-heap.ts'

it.each([
  ['texts', 6000],
  ['bytes', 180],
])(
  'an own state refuses %s before the heap is full, and takes removals after a restart',
  async (kind, minCount) => {
    const counts = await fillSmallHeap(join(import.meta.dirname, '../support/fill-own-state.mjs'), kind)
    expect(Math.min(...counts)).toBeGreaterThan(minCount)
  },
  300_000,
)
