import { openLogStore } from '@leastwise/log/app-state/log-store.ts'
import { memoryLog } from 'leastwise/raftlog/parts'
import { expect, it, vi } from 'vitest'

const ENTRIES_BETWEEN_SNAPSHOTS = 1000

it('a log store saves snapshots again after one could not be made', async () => {
  const log = memoryLog()
  const failure = new RangeError('Array buffer allocation failed')
  const snapshotOf = vi
    .fn(async (_count: number, index: bigint, term: bigint) => ({ index, term, data: new Uint8Array(1) }))
    .mockRejectedValueOnce(failure)
  const onBroken = vi.fn()
  const unused = (): never => expect.unreachable()
  const store = await openLogStore<number, number, number>(
    log,
    {
      initial: 0,
      decide: (_count, commands) => commands,
      evolve: (count) => count + 1,
      encode: (events) => Uint8Array.from(events),
      sizeOf: () => 0,
      snapshotOf,
      replay: unused,
      restore: unused,
      diskFullError: unused,
    },
    onBroken,
  )
  const commitUntilSnapshotIsDue = async (): Promise<void> => {
    for (let count = 0; count < ENTRIES_BETWEEN_SNAPSHOTS; count += 1) await store.commit(() => [1])
  }

  await commitUntilSnapshotIsDue()
  await vi.waitFor(() => expect(onBroken).toHaveBeenCalledWith(failure))
  await store.resume()
  await commitUntilSnapshotIsDue()
  await vi.waitFor(() => expect(log.snapshotAt?.index).toBe(2000n))
})
