import { systemRandom } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { emptyCluster, snapshotEventsOf } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import {
  identityGrantsStatePart,
  listGrantUsesOfNode,
} from '../../../packages/manager/src/state/parts/identity/identity-grants.ts'
import stored from '../../vectors/cluster/identity-grants.json' with { type: 'json' }

const encode = (events: object): Buffer => Buffer.from(JSON.stringify(events))
const snapshotOf = (state: ClusterState, name: string) =>
  [...snapshotEventsOf(state)].filter(({ part }) => part === name)

it('stored grants of identities can be read from the log and from a snapshot', () => {
  const state = decodeClusterSnapshot(encode(stored.snapshot))
  const { identityGrants } = state
  expect(snapshotOf(state, 'identityGrants')).toEqual(stored.snapshot)
  expect(applyEntry(emptyCluster, encode(stored.entry)).state.identityGrants).toEqual({
    ...identityGrants,
    removedNodes: [],
  })
  const uses = listGrantUsesOfNode(identityGrants, { nodeId: 'n'.repeat(25), zone: undefined }, Infinity)
  expect(uses).toMatchObject([{ service: 'shop', endedAt: 1_798_000_002_000 }, { service: 'blog' }])
})

it('a restore asks the operator to check the grants of identities', () => {
  const cluster = decodeClusterSnapshot(encode(stored.snapshot))
  const { restore } = identityGrantsStatePart.incidents
  const measures =
    typeof restore === 'function' ? [...restore(cluster.identityGrants, { cluster, now: 0, random: systemRandom })] : []
  expect(measures).toMatchObject([{ step: { command: ['identity', 'ls'] } }])
})

it('a stored rule with reusable JWTs can be read', () => {
  expect(snapshotOf(applyEntry(emptyCluster, encode(stored.reusableRule)).state, 'joinRules')).toEqual(
    stored.reusableRule,
  )
})
