import { Readable } from 'node:stream'
import { memoryLog } from 'leastwise/raftlog'
import { expect, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import { createRollbackDetector, withRollbackDetection } from '../../../packages/manager/src/nodes/detect-rollback.ts'
import { lastRestoreTimeOf } from '../../../packages/manager/src/state/restores/last-restore.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'

const START = Date.UTC(2026, 11, 1)

it('a malicious worker cannot choose the number of the eviction list, and causes at most one jump', async () => {
  const store = await openStore(memoryLog())
  const events: unknown[] = []
  let now = START
  const { evictions } = withRollbackDetection(
    { evictions: { lists: () => Readable.from([]) }, secretReports: async () => await Promise.resolve() },
    createRollbackDetector({ store, now: () => now, announce: (event) => void events.push(event) }),
    () => now,
  ) as Parameters<typeof withRollbackDetection>[0]
  const claim = async (known: number): Promise<void> => {
    evictions.lists(known, { signal: new AbortController().signal })
    await store.commit(() => [])
  }
  await claim(0)
  await claim(2 ** 48 - 1)
  expect([events, store.state().evictions.sequence]).toEqual([[], 0])
  await claim(1)
  await until('the event', () => events.length > 0)
  now += 60_000
  await claim(store.state().evictions.sequence + 1)
  expect([events, lastRestoreTimeOf(store.state())]).toEqual([[{ event: 'rollback-detected' }], START])
})
