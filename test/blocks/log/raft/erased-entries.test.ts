import { randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { openRaftStorage } from 'leastwise/raftlog/node'
import { createRaftStorage } from 'leastwise/raftlog/parts'
import { expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn } from '../support/log-support.ts'

const ENTRY_BYTES = 300_000

it.each([
  ['with', { term: 1, vote: 'a', commit: 1 }],
  ['without', null],
])('compact leaves no file with the dropped entries, %s a hard state', async (_, hardState) => {
  const directory = join(tempDir(), 'raft')
  const largestFileBytes = (): number =>
    Math.max(...readdirSync(join(directory, 'log')).map((name) => statSync(join(directory, 'log', name)).size))
  await using storage = await openRaftStorage({ directory })
  await storage.save({ hardState, entries: [{ index: 1, term: 1, data: randomBytes(ENTRY_BYTES) }] })
  await storage.saveSnapshot({ index: 1, data: Uint8Array.of(0) })
  expect(largestFileBytes()).toBeGreaterThan(ENTRY_BYTES)
  await storage.compact(1)
  expect(largestFileBytes()).toBeLessThan(ENTRY_BYTES)
})

it('a refused compaction writes nothing', async () => {
  const disk = crashDisk()
  await using storage = await createRaftStorage(await createOn(disk))
  await storage.save({ entries: [{ index: 1, term: 1, data: Uint8Array.of(0) }] })
  const writes = disk.calls()
  await expect(storage.compact(1)).rejects.toThrow('call saveSnapshot first')
  expect(disk.calls()).toBe(writes)
})

it('a logged storage shows neither its snapshot nor its entries', async () => {
  await using storage = await openRaftStorage({ directory: join(tempDir(), 'raft') })
  await storage.save({ entries: [1, 2].map((index) => ({ index, term: 1, data: Uint8Array.of(217) })) })
  await storage.saveSnapshot({ index: 1, data: Uint8Array.of(217) })
  expect(JSON.stringify(storage) + inspect(storage, { depth: null, getters: true })).not.toContain('217')
  expect(storage.snapshot?.data).toEqual(Uint8Array.of(217))
})
