import { setImmediate as turn } from 'node:timers/promises'
import { parseNodeId } from 'leastwise/identity'
import { memoryLog } from 'leastwise/raftlog'
import { createId } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { watchMembership } from '../../../packages/manager/src/nodes/watch-membership.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecretWithId } from '../../cluster/support/cluster-support.ts'

it('a manager rechecks its connections when a node is removed, and stops if the manager itself is removed', async () => {
  const now = Date.now()
  const store = await openStore(memoryLog())
  await store.commit(() => [createSecretWithId('s1', 'db')])
  const { orders } = await createNewCluster(now)
  await store.commit(() => orders)
  const admitted = async (role: 'manager' | 'worker') => {
    const nodeId = parseNodeId(createId(systemRandom))
    const request = { role, csr: 'csr', publicKeyHash: nodeId, availability: 'active' } as const
    await store.commit(() => [{ part: 'membership', command: { type: 'admit', nodeId, ...request, now } }])
    return nodeId
  }
  const [self, worker] = [await admitted('manager'), await admitted('worker')]
  const evict = async (nodeId: typeof self): Promise<void> => {
    await store.commit(() => [{ part: 'membership', command: { type: 'evict', nodeId, reason: 'test', now } }])
    for (let left = 5; left > 0; left -= 1) await turn()
  }
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  let looks = 0
  const recheck = (): number => (looks += 1)
  const watching = watchMembership({
    store,
    nodeId: self,
    recheck,
    beginGrace: () => () => undefined,
    signal: stop.signal,
  })
  watching.catch(() => undefined)
  await turn()
  expect(looks).toBe(1)

  await store.commit(() => [createSecretWithId('s2', 'other')])
  await admitted('worker')
  await turn()
  expect(looks).toBe(1)
  await evict(worker)
  expect(looks).toBe(2)
  await evict(self)
  expect(looks).toBe(3)
  await expect(watching).rejects.toThrowCode('NODE_EVICTED')
})
