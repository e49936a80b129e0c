import { type EvictionView, noEvictions } from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { createEvictionOffers } from '../../../../packages/swarm/src/node/client/session/eviction-offers.ts'

const list = Uint8Array.of(1)
const viewAt = (sequence: number): EvictionView => ({ ...noEvictions, sequence, set: { size: 1 } as never })
const signedLists = { keep: async () => await Promise.resolve(), read: async () => await Promise.resolve([list]) }

it('a node without a marker offers its lists once, and only after the number of a list has jumped', async () => {
  const offers = createEvictionOffers(signedLists)
  expect([await offers.owed(), await offers.took(null, viewAt(1), viewAt(2), 0)]).toEqual([[], false])
  expect([await offers.took(null, viewAt(2), viewAt(1000), 0), await offers.owed()]).toEqual([true, [list]])
  await offers.delivered()
  expect(await offers.owed()).toEqual([])
})

it('a node makes the offer that an earlier process owes, and then deletes the marker once', async () => {
  const changes: boolean[] = []
  const setOwed = async (isOwed: boolean) => {
    changes.push(await Promise.resolve(isOwed))
  }
  const offers = createEvictionOffers({ ...signedLists, isOwed: () => true, setOwed })
  expect([await offers.owed(), changes]).toEqual([[list], []])
  await offers.delivered()
  await offers.delivered()
  expect([await offers.owed(), changes]).toEqual([[], [false]])
})
