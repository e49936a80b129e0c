import { join } from 'node:path'
import { openRaftStorage } from 'leastwise/raftlog/node'
import type { RaftStorage } from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { utf8 } from '../support/log-support.ts'

const entry = (index: number, term = 1, text = `entry ${index}`) => ({ index, term, data: utf8(text) })
const snapshotAt = (index: number, term = 1) => entry(index, term, 'state')
const hardState = (commit: number, term = 1) => ({ term, vote: 'a', commit })

const contentOf = (storage: RaftStorage) => ({
  snapshot: storage.snapshot?.index,
  commit: storage.hardState.commit,
  entries: storage.entries(storage.firstIndex).map(({ index, term }) => `${index}:${term}`),
})

/** Saves an update on five entries, of which one is committed. Returns the content, which a restart must keep. */
async function afterUpdate(update: Parameters<RaftStorage['save']>[0]) {
  const directory = join(tempDir(), 'raft')
  const storage = await openRaftStorage({ directory })
  onTestFinished(storage.close)
  await storage.save({ hardState: hardState(1), entries: [1, 2, 3, 4, 5].map((index) => entry(index)) })
  await storage.save(update)
  const content = contentOf(storage)
  await storage.close()
  await using reopened = await openRaftStorage({ directory })
  expect(contentOf(reopened)).toEqual(content)
  return content
}

describe('an update that repeats stored entries', () => {
  it.each([
    ['keeps the later ones', { entries: [entry(2), entry(3)] }, '1:1 2:1 3:1 4:1 5:1'],
    ['adds its new ones', { entries: [entry(4), entry(5), entry(6)] }, '1:1 2:1 3:1 4:1 5:1 6:1'],
    ['replaces them from the first other term', { entries: [entry(2), entry(3, 2)] }, '1:1 2:1 3:2'],
    ['replaces them from the first other data', { entries: [entry(2), entry(3, 1, 'other')] }, '1:1 2:1 3:1'],
  ])('%s', async (_, update, entries) => {
    expect((await afterUpdate(update)).entries.join(' ')).toBe(entries)
  })

  it('stores its hard state, which may commit a later entry', async () => {
    expect((await afterUpdate({ hardState: hardState(4), entries: [entry(2)] })).commit).toBe(4)
  })
})

describe("a leader's snapshot", () => {
  it.each([
    ['keeps the entries after a matching one', { snapshot: snapshotAt(3) }, 3, '4:1 5:1'],
    ['may commit those entries', { snapshot: snapshotAt(3), hardState: hardState(5) }, 5, '4:1 5:1'],
    ['may repeat those entries', { snapshot: snapshotAt(3), entries: [entry(4)] }, 3, '4:1 5:1'],
    ['may replace those entries', { snapshot: snapshotAt(3), entries: [entry(4, 2)] }, 3, '4:2'],
    ['replaces all entries if its term differs', { snapshot: snapshotAt(3, 2) }, 3, ''],
    ['takes entries that equal replaced ones', { snapshot: snapshotAt(3, 2), entries: [entry(4, 2)] }, 3, '4:2'],
  ])('%s', async (_, update, commit, entries) => {
    const content = await afterUpdate(update)
    expect({ ...content, entries: content.entries.join(' ') }).toEqual({ snapshot: 3, commit, entries })
  })

  it('is refused below the commit index, also if it matches', async () => {
    await using storage = await openRaftStorage({ directory: join(tempDir(), 'raft') })
    await storage.save({ hardState: hardState(2), entries: [entry(1), entry(2), entry(3)] })
    await expect(storage.save({ snapshot: snapshotAt(1) })).rejects.toThrow(RangeError)
    expect(contentOf(storage)).toEqual({ snapshot: undefined, commit: 2, entries: ['1:1', '2:1', '3:1'] })
  })
})
