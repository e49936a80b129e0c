import { parseNodeId } from 'leastwise/identity'
import { memoryLog } from 'leastwise/raftlog'
import type { SessionUpdate } from 'leastwise/swarm'
import { createId } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { createCertificateIssuing } from '../../../packages/manager/src/ca/issuing/issuing.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { createSwarmManager } from '../../../packages/manager/src/server/swarm-manager.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { mintToken } from '../../cluster/support/cluster-support.ts'
import { DESCRIPTION } from '../../support/swarm-probe.ts'

it("a node's session gets an update when the list of managers changes, but not for unrelated changes of the cluster state", async () => {
  const now = Date.now()
  const store = await openStore(memoryLog())
  const { orders, nodeId } = await createNewCluster(now)
  await store.commit(() => orders)
  const stop = new AbortController()
  const { signal } = stop
  const issuing = createCertificateIssuing({ store, now: () => now, rootSigner: null, signal })
  const managers = () => [...store.state().managers].map(([id, { address }]) => ({ nodeId: id, address, weight: 1 }))
  await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address: '127.0.0.1:1' } }])
  const manager = createSwarmManager({
    joinRefusals: { report: () => undefined },
    ...{ store, issuing, presence: createPresenceTracker(), now: () => now, announce: () => undefined },
    managers: managers as never,
  })

  const heard: SessionUpdate[] = []
  const updates = manager.session({ nodeId: parseNodeId(nodeId) } as never, DESCRIPTION, { signal })
  const session = updates[Symbol.asyncIterator]()
  const listening = (async () => {
    for (let next = await session.next(); next.done !== true; next = await session.next()) heard.push(next.value)
  })()
  const settled = async (count: number): Promise<void> => {
    while (heard.length < count) await new Promise<void>((resolve) => setImmediate(resolve))
    for (let turn = 0; turn < 10; turn += 1) await new Promise<void>((resolve) => setImmediate(resolve))
  }
  await settled(1)
  expect(heard[0]?.managers).toEqual([{ nodeId, address: '127.0.0.1:1', weight: 1 }])
  for (let number = 0; number < 5; number += 1) await store.commit(() => [mintToken()])
  await settled(1)
  expect(heard).toHaveLength(1)

  const second = createId(systemRandom)
  await store.commit(() => [
    { part: 'managers', command: { type: 'announce', nodeId: second, address: '127.0.0.1:2' } },
  ])
  await settled(2)
  expect(heard[1]?.managers.map(({ address }) => address)).toEqual(['127.0.0.1:1', '127.0.0.1:2'])
  await store.commit(() => [{ part: 'managers', command: { type: 'withdraw', nodeId: second } }])
  await settled(3)
  expect(heard[2]?.managers).toHaveLength(1)
  await session.return?.()
  await listening
  stop.abort()
})
