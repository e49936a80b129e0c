// Hosts store the state and the events of `clusterRegistry`, and nodes store their trust. Each later release reads these.
import { createPrivateKey } from 'node:crypto'
import * as id from 'leastwise/identity'
import { expect, it } from 'vitest'
import { openSigner } from '../../../../packages/identity/src/node/signer.ts'
import { readClusterSample } from '../support/cluster-sample.ts'
import { evolve, initial, PureHost } from '../support/pure-host.ts'

const sample = readClusterSample()

it('the stored events give the stored state', () => {
  expect(sample.events.reduce(evolve, initial)).toEqual(sample.state)
})

it('a host and its node go on from the stored state and the stored trust', async () => {
  const host = new PureHost()
  host.now = sample.now
  host.cluster = sample.state
  host.keys.splice(
    0,
    1,
    ...sample.keys.map((key) => openSigner(createPrivateKey(key).export({ format: 'der', type: 'pkcs8' }))),
  )
  const peer = await host.verify(sample.node.chain)
  const node = { ...sample.node, nodeId: peer.nodeId, grant: peer }
  expect(id.clusterNodes(host.cluster, host.ports)).toMatchObject([{ zone: 'pay', delaysRotation: true }])

  for (const trust of [host.cluster.trust, node.trust])
    await expect(host.verify(sample.evictedChain, trust)).rejects.toThrowCode('PEER_EVICTED')
  await expect(host.join({ nodeId: sample.prunedId })).rejects.toThrowCode('NODE_EVICTED')
  await host.take(node, sample.list)
  await host.renew(node)
  await host.confirm(node)
  expect(host.finish()).toMatchObject([{ type: 'rotation-finished' }])
})
