import { memoryLog } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { decodeEvents, hasRevokingEvent } from '../../../../packages/manager/src/state/events/event-kinds.ts'
import { encodePlainData } from '../../../../packages/manager/src/state/log/plain-data.ts'
import { openStore } from '../../../../packages/manager/src/state/store.ts'
import { openSharedStore } from '../../../../packages/manager/src/stores/shared/shared-store.ts'
import { createSecret } from '../../../cluster/support/cluster-support.ts'
import { testCluster } from '../../../raftlog-etcd/etcd-support.ts'

const known = { part: 'managers', event: { type: 'manager-withdrawn', nodeId: 'n1' } }
const unknown: readonly (readonly [string, unknown])[] = [
  ['a kind', { part: 'operators', event: { type: 'of-a-later-release' } }],
  ['a part', { part: 'of-a-later-release', event: { type: 'manager-withdrawn' } }],
  ['the name of something every object has', { part: 'constructor', event: { type: 'name' } }],
  ['a kind of that name', { part: 'tasks', event: { type: 'toString' } }],
  ['an event without a kind', { part: 'tasks' }],
  ['nothing', null],
]

describe('events in the state log', () => {
  it('an event can be read even if a later release has added properties to the event', () => {
    const more = { ...known, event: { ...known.event, later: 1 }, alsoLater: true }
    expect(decodeEvents(encodePlainData([known, more]))).toEqual([known, more])
  })

  it.each(unknown)(
    'a whole log entry is refused if the entry contains %s that this release does not know',
    async (_, event) => {
      const entry = encodePlainData([known, event])
      expect(() => decodeEvents(entry)).toThrowCode('JOURNAL_UNREADABLE')

      const log = memoryLog()
      await log.append([entry])
      await expect(openStore(log)).rejects.toThrowCode('JOURNAL_UNREADABLE')
      const kept = memoryLog()
      await kept.installSnapshot({ index: 1n, term: 1n, data: entry })
      await expect(openStore(kept)).rejects.toThrowCode('JOURNAL_UNREADABLE')

      const shared = await testCluster().create()
      await shared.append([entry])
      const stop = new AbortController()
      const opening = openSharedStore(shared, { signal: stop.signal, fail: () => undefined })
      await expect(opening).rejects.toThrowCode('JOURNAL_UNREADABLE')
      // Nothing was written by whoever could not read it.
      expect([log.lastIndex, shared.lastIndex]).toEqual([1n, 1n])
    },
  )

  it('a running manager stops if a later release writes an unknown event to the shared log', async () => {
    const cluster = testCluster()
    const log = await cluster.create()
    const failures: unknown[] = []
    const stop = new AbortController()
    const store = await openSharedStore(log, { signal: stop.signal, fail: (error) => failures.push(error) })
    await log.append([encodePlainData([unknown[0]?.[1]])])
    await expect(store.commit(() => [createSecret('a')])).rejects.toThrowCode('JOURNAL_UNREADABLE')
    expect(failures).toHaveLength(1)
    expect(log.lastIndex).toBe(1n)
  })

  it('every event type declares whether the event is a revocation', () => {
    const removed = { part: 'secrets', event: { type: 'secret-removed', id: 's1' } } as const
    const announced = {
      part: 'managers',
      event: { type: 'manager-announced', nodeId: 'n1', address: 'a:1', reads: 6 },
    } as const
    expect([hasRevokingEvent([announced]), hasRevokingEvent([announced, removed])]).toEqual([false, true])
  })
})
