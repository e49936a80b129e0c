import { setMaxListeners } from 'node:events'
import { parseNodeId } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { isSerialEvicted } from '../../../../blocks/membership/src/eviction/eviction-set.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import {
  CLEANUP_INTERVAL_MS,
  removeExpiredEntries,
} from '../../../packages/manager/src/nodes/eviction/remove-expired.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { type ClusterStore, openStore } from '../../../packages/manager/src/state/store.ts'
import { nodeId } from '../../cluster/support/cluster-support.ts'

const DAY_MS = 86_400_000

const admitted = (number: number, now: number): readonly ClusterCommand[] => {
  const key = { nodeId: parseNodeId(nodeId(number)), csr: 'csr', publicKeyHash: `key ${number}` }
  const certificate = { certificate: 'c', serial: `0a${number}f`, notAfter: now + DAY_MS }
  return [
    { part: 'membership', command: { type: 'admit', role: 'worker', now, ...key } },
    { part: 'membership', command: { type: 'record-certificate', ...key, ...certificate }, now },
    { part: 'membership', command: { type: 'evict', nodeId: key.nodeId, reason: 'test', now } },
  ]
}

describe('expired eviction records', () => {
  it('an eviction record is removed after it expires, and nothing is written to the state log before the expiry', async () => {
    const clock = manualClock()
    const log = memoryLog()
    const store = await openStore(log)
    await store.commit(() => admitted(1, clock.now()))
    await clock.advance(DAY_MS)
    await store.commit(() => admitted(2, clock.now()))
    const stop = new AbortController()
    // The clock of tests forgets none of them.
    setMaxListeners(0, stop.signal)
    const running = removeExpiredEntries(
      { store, now: clock.now, sleep: clock.sleep, announce: () => undefined },
      stop.signal,
    )
    const sizes = () => {
      const { membership, evictions } = store.state()
      return { nodes: membership.evictions.size, book: evictions.size, set: evictions.set.size }
    }
    await clock.advance(DAY_MS)
    expect(sizes()).toEqual({ nodes: 2, book: 4, set: 4 })
    expect(log.lastIndex).toBe(2n)
    // Seven days after the last certificate of the first one; the other one has a day left.
    await clock.advance(6 * DAY_MS + 2 * CLEANUP_INTERVAL_MS)
    expect(sizes()).toEqual({ nodes: 1, book: 2, set: 2 })
    await clock.advance(DAY_MS)
    expect(sizes()).toEqual({ nodes: 0, book: 0, set: 0 })
    expect(store.state().evictions.sequence).toBe(2)
    expect(log.lastIndex).toBe(4n)
    stop.abort(new Error('enough'))
    await expect(running).rejects.toThrow('enough')
  })

  it('a clock that is ahead does not cause eviction records to be removed early', async () => {
    const right = manualClock()
    const log = memoryLog()
    const evictedAt = right.now()
    await (await openStore(log)).commit(() => admitted(1, evictedAt))
    /** One run of a manager whose clock goes ahead after `hours`. */
    const run = async (hours: number): Promise<ClusterStore> => {
      const store = await openStore(log)
      const stop = new AbortController()
      setMaxListeners(0, stop.signal)
      const since = right.now()
      const now = () => right.now() + (right.now() - since >= hours * CLEANUP_INTERVAL_MS ? 200 * DAY_MS : 0)
      const running = removeExpiredEntries({ store, now, sleep: right.sleep, announce: () => undefined }, stop.signal)
      await right.advance(3 * CLEANUP_INTERVAL_MS)
      stop.abort(new Error('enough'))
      await expect(running).rejects.toThrow('enough')
      return store
    }
    for (const hours of [0, 2]) {
      const { membership, evictions } = (await run(hours)).state()
      expect([membership.evictions.size, evictions.size]).toEqual([1, 2])
    }
    // A node that was thrown out while the clock was ahead is on the lists by number, too.
    const store = await openStore(log)
    await store.commit(() => admitted(2, evictedAt).slice(0, 2))
    const ahead = evictedAt + 200 * DAY_MS
    const out = { type: 'evict', nodeId: parseNodeId(nodeId(2)), reason: 'test', now: ahead } as const
    await store.commit(() => [{ part: 'membership', command: out, now: ahead }])
    expect(isSerialEvicted(store.state().evictions.set, '0a2f', right.now())).toBe(true)
  })

  it('the removal of expired records is retried after an hour if the state log cannot be written', async () => {
    const clock = manualClock()
    const told: string[] = []
    let tries = 0
    const store = {
      commit: async () => {
        tries += 1
        await Promise.reject(Object.assign(new Error('no leader'), { code: 'ETCD_UNREACHABLE' }))
      },
    } as unknown as ClusterStore
    const stop = new AbortController()
    const announce = ({ event, code }: { readonly event: string; readonly [fact: string]: unknown }): void => {
      told.push(`${event} ${String(code)}`)
    }
    const running = removeExpiredEntries({ store, now: clock.now, sleep: clock.sleep, announce }, stop.signal)
    await clock.advance(CLEANUP_INTERVAL_MS)
    expect(tries).toBe(2)
    expect(told).toEqual(Array<string>(2).fill('forgetting-delayed ETCD_UNREACHABLE'))
    stop.abort(new Error('enough'))
    await expect(running).rejects.toThrow('enough')
  })
})
