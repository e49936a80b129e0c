import { cpSync, readdirSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { openRaftStorage } from 'leastwise/raftlog/node'
import type { RaftStorage } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

const entries = [1, 2, 3].map((index) => ({ index, term: 1, data: new Uint8Array(100) }))
const hardState = { term: 1, vote: 'node-2', commit: 3 }

async function compact(storage: RaftStorage): Promise<void> {
  await storage.saveSnapshot({ index: 3, data: new Uint8Array(100) })
  await storage.compact(3)
}

describe('a copy of a closed log in which one file lacks its end', () => {
  it.each([
    ['after appends', async () => await Promise.resolve()],
    ['after a compaction', compact],
  ])('is refused, or has all entries and the vote, %s', async (_, lastStep) => {
    const directory = join(tempDir(), 'raft')
    const storage = await openRaftStorage({ directory })
    for (const entry of entries) await storage.save({ entries: [entry] })
    await storage.save({ hardState })
    await lastStep(storage)
    await storage.close()

    const outcomes = new Set<string>()
    const segments = readdirSync(join(directory, 'log')).filter((name) => name.endsWith('.log'))
    for (const name of segments) {
      for (const missingBytes of [1, 60, 130, 260]) {
        const copy = join(tempDir(), 'copy')
        cpSync(directory, copy, { recursive: true })
        const file = join(copy, 'log', name)
        truncateSync(file, Math.max(0, statSync(file).size - missingBytes))
        await using opened = await openRaftStorage({ directory: copy }).catch(() => null)
        outcomes.add(opened === null ? 'refused' : 'whole')
        if (opened !== null) expect([opened.lastIndex, opened.hardState]).toEqual([3, hardState])
      }
    }
    expect(outcomes).toEqual(new Set(['refused', 'whole']))
  })
})
