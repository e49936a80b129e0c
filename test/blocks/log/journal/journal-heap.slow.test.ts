import { join } from 'node:path'
import { generateUnlockKey } from 'leastwise/raftlog/node'
import { expect, it } from 'vitest'
import { fillSmallHeap } from '../support/small-heap.ts'

const PROGRAM = join(import.meta.dirname, '../support/fill-journal.mjs')

it.each([
  ['directory', 'texts', 6000],
  ['directory', 'bytes', 180],
  ['directory', 'records', 60_000],
  ['store', 'texts', 3000],
  ['store', 'bytes', 100],
])(
  'a journal in a %s refuses %s before the heap is full, and takes removals after a restart',
  async (storage, kind, minCount) => {
    const counts = await fillSmallHeap(PROGRAM, storage, generateUnlockKey(), kind)
    expect(Math.min(...counts)).toBeGreaterThan(minCount)
  },
  300_000,
)
