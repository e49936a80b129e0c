import { systemClock as clock } from 'leastwise/identity/node/parts'
import { entry } from '../../../../test/mistakes/support/catalogue.ts'
import {
  clusterId,
  digest,
  evictionOf,
  manager,
  now,
  random,
  trust,
  verifier,
  worker,
} from '../../../../test/mistakes/support/cluster.ts'
import { applyAll, revoked, STATES } from '../../../../test/mistakes/support/pure-fixtures.ts'
import { port } from '../../../../test/mistakes/support/values.ts'
import { createEvictionPublisher } from '../../../packages/manager/src/nodes/eviction-publishing/eviction-publisher.ts'

const evictions = [evictionOf(worker), revoked]
const signer = { signer: manager.key, chain: manager.chain }

entry(
  'publishing and holding evictions',
  async ({ identity, together, runsAs, watch }) => {
    const book = applyAll(identity.evictionBook, identity.evictionBook.initial, { type: 'add', evictions })
    const publisher = watch({ createEvictionPublisher }).createEvictionPublisher({
      clusterId,
      readBook: () => book,
      signAs: () => signer,
      clock,
      random,
      digest,
    })
    const takers: string[] = []
    const held = identity.holdEvictions({ clusterId, verifier, digest, save: async () => runsAs(takers.shift()) })
    const stop = held.follow(port({ recheck: () => undefined }))
    publisher.changed()
    await together(async (user, at) => {
      const lists = publisher.lists(0, {})
      const { value } = await lists.next()
      takers.push(user)
      await (at === 0 ? held.intake() : held).take(Uint8Array.from(value!), { ...trust, now: Date.now() })
      await lists.return()
    })
    held.recheck()
    stop()
    return identity.evictionHitting(held.view.set, worker.peer, now)
  },
  {
    reused: {
      ...STATES,
      'holdEvictions 0.save 0': 'state',
      '*.lists.next result.value': 'signed',
    },
  },
)
