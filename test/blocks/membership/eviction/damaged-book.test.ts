import { evictionBook } from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import {
  type EvictionBook,
  evictionBookEvents,
  evictionsIn,
  evictionsSince,
  findEviction,
  packedIn,
} from '../../../../blocks/membership/src/eviction/eviction-book.ts'
import { testNodeId } from '../../../support/test-authority.ts'

const { initial, decide, evolve } = evictionBook
const eviction = { kind: 'node', nodeId: testNodeId(1), reason: 'unspecified', at: 0, until: 1000 } as const
const book = decide(initial, { type: 'add', evictions: [eviction] }).reduce(evolve, initial)
const damaged = JSON.parse(JSON.stringify(book)) as EvictionBook

it.each(
  Object.entries({
    decide: () => decide(damaged, { type: 'restored' }),
    evolve: () => evolve(damaged, { type: 'evictions-added', evictions: [], sequence: 2 }),
    findEviction: () => findEviction(damaged, eviction),
    evictionsIn: () => [...evictionsIn(damaged)],
    packedIn: () => [...packedIn(damaged)],
    'evictionsSince before': () => [...evictionsSince(damaged, book)],
    'evictionsSince after': () => [...evictionsSince(initial, damaged)],
    evictionBookEvents: () => [...evictionBookEvents(damaged)],
  }),
)('%s throws for a book that went through JSON', (_name, call) => {
  expect(call).toThrow('the eviction book is damaged')
})
