import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import {
  type NetworkKeyRing,
  networkKeysStatePart,
  toWireKeys,
} from '../../../packages/manager/src/state/parts/network-ring.ts'
import { startDockerd } from '../support/dockerd.ts'
import { swarmJoin } from '../support/engine-swarm.ts'
import { startProbeManager } from '../support/probe-manager.ts'

describePeer(
  'the network keys of a stock Docker engine',
  needs('root', 'dockerd', 'docker', 'ip', 'nsenter', 'setpriv'),
  () => {
    it('are those of the ring, also after a change', async () => {
      const change = (ring: NetworkKeyRing | null, now: number): NetworkKeyRing => {
        const fresh = [1, 2, 3].map((at) => new Uint8Array(32).fill((ring?.keys.at(-1)?.number ?? 0) + at))
        const events = networkKeysStatePart.decide(ring, { type: 'change', fresh, evictions: 0, now })
        return events.reduce<NetworkKeyRing | null>(networkKeysStatePart.evolve, ring)!
      }
      using segment = createSegment(['manager', 'engine'])
      await using probe = await startProbeManager(segment.at('manager'))
      await using engine = await startDockerd(segment.at('engine'))
      const first = change(null, 0)
      probe.manager.networkKeys.set(toWireKeys(first))
      expect(await swarmJoin(engine, probe.workerToken, probe.address)).toMatchObject({ code: 0 })
      // The second oldest is the one in use.
      await engine.logLine(/Initial encryption keys: \[\(key: 02020, tag: 0x4\) \(key: 01010, .* \(key: 03030, /)
      probe.manager.networkKeys.set(toWireKeys(change(first, 12 * 3_600_000)))
      const changed =
        'Updating Keys. New: (key: 04040, tag: 0x8), Primary: (key: 03030, tag: 0x6), Pruned: (key: 01010, '
      expect(await engine.logLine(/Updating Keys/)).toContain(changed)
    })
  },
)
