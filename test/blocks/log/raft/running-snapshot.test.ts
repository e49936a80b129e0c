import { setImmediate as nextTurn } from 'node:timers/promises'
import { createRaftStorage, memoryLog } from 'leastwise/raftlog/parts'
import { expect, it, vi } from 'vitest'

const data = Uint8Array.of(1)
const update = (index: number, commit: number) => ({
  hardState: { term: 1, vote: null, commit },
  entries: [{ index, term: 1, data }],
})

it.each([
  ['passes the snapshot of a committed entry', 1, 2],
  ['waits for the snapshot of an uncommitted entry', 0, 1],
])('an entry %s, and a compaction waits', async (_name, commit, lastIndex) => {
  const log = memoryLog()
  const { saveSnapshot } = log
  let finishSnapshot = (): void => undefined
  vi.spyOn(log, 'saveSnapshot').mockImplementation(async (snapshot) => {
    await new Promise<void>((resolve) => (finishSnapshot = resolve))
    await saveSnapshot(snapshot)
  })
  await using storage = await createRaftStorage(log)
  await storage.save(update(1, commit))
  const calls = [storage.saveSnapshot({ index: 1, data }), storage.save(update(2, 1)), storage.compact(1)]
  await nextTurn()
  const meanwhile = { ...storage, snapshot: storage.snapshot }
  finishSnapshot()
  await Promise.all(calls)
  expect(meanwhile).toMatchObject({ snapshot: null, firstIndex: 1, lastIndex })
  expect([storage.snapshot?.index, storage.firstIndex, storage.lastIndex]).toEqual([1, 2, 2])
})
