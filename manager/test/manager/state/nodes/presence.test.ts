import { parseNodeId } from 'leastwise/identity'
import { memoryLog } from 'leastwise/raftlog'
import { createId } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { createNewCluster } from '../../../../packages/manager/src/founding/new-cluster.ts'
import { forgetPresenceOfRemovedNodes } from '../../../../packages/manager/src/nodes/forget-presence.ts'
import { createSwarmManager } from '../../../../packages/manager/src/server/swarm-manager.ts'
import { createPresenceTracker } from '../../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../../packages/manager/src/state/store.ts'

it('the manager forgets the connection state of an evicted node, whether or not the node was connected', async () => {
  const now = Date.now()
  const store = await openStore(memoryLog())
  const { orders } = await createNewCluster(now)
  await store.commit(() => orders)
  const admitted = async (): Promise<string> => {
    const nodeId = parseNodeId(createId(systemRandom))
    const request = { role: 'worker', csr: 'csr', publicKeyHash: nodeId, availability: 'active' } as const
    await store.commit(() => [{ part: 'membership', command: { type: 'admit', nodeId, ...request, now } }])
    return nodeId
  }
  const [away, here] = [await admitted(), await admitted()]
  const presence = createPresenceTracker()
  const manager = createSwarmManager({ store, presence, now: () => now, announce: () => undefined } as never)
  const stop = new AbortController()
  const forgetting = forgetPresenceOfRemovedNodes({ store, presence, signal: stop.signal })
  onTestFinished(async () => {
    stop.abort()
    await forgetting.catch(() => undefined)
  })
  manager.presence?.(away, 'ready')
  manager.presence?.(away, 'disconnected')
  manager.presence?.(here, 'ready')
  expect([presence.get(away), presence.get(here)]).toEqual(['disconnected', 'ready'])

  for (const nodeId of [away, here].map(parseNodeId))
    await store.commit(() => [{ part: 'membership', command: { type: 'evict', nodeId, reason: 'test', now } }])
  await expect.poll(() => [presence.get(away), presence.get(here)], { timeout: 20_000 }).toEqual([undefined, undefined])
  // Its session ends when it is out already.
  manager.presence?.(here, 'disconnected')
  expect(presence.get(here)).toBeUndefined()
})

it("the time of the last contact with an offline node is the time of the node's disconnect or last heartbeat", () => {
  let now = 1_000_000
  const presence = createPresenceTracker(() => now)
  expect(presence.seen('w1')).toEqual({ host: null, heardAt: null })
  presence.set('w1', 'ready')
  presence.named('w1', 'host-1')
  expect(presence.seen('w1')).toEqual({ host: 'host-1', heardAt: null })
  now += 60_000
  presence.set('w1', 'disconnected')
  expect(presence.seen('w1').heardAt).toBe(now)
  presence.set('w1', 'down', now - 15_000)
  expect(presence.seen('w1').heardAt).toBe(now - 15_000)
  presence.set('w1', 'ready')
  expect(presence.seen('w1').heardAt).toBeNull()
  presence.forget('w1')
  expect(presence.seen('w1')).toEqual({ host: null, heardAt: null })
})

it('the host name that a node reports is truncated to 253 characters', () => {
  const presence = createPresenceTracker()
  presence.named('w1', 'x'.repeat(4096))
  expect(presence.seen('w1').host).toHaveLength(253)
})
