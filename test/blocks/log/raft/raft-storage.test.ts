import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, openJournal, openRaftStorage } from 'leastwise/raftlog/node'
import {
  createRaftStorage,
  memoryLog,
  type RaftEntry,
  type RaftStorage,
  type RaftUpdate,
} from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { MAX_ENTRY_BYTES } from '../../../../packages/raftlog/src/entry.ts'
import { requires } from '../../../support/probes.ts'
import { mountSmallDisk } from '../../../support/small-disk.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { type CrashDisk, stopsIn } from '../support/crash-disk.ts'
import { createOn, openOn, text, utf8 } from '../support/log-support.ts'

/** Entries from `index` on, with these terms. */
const entriesFrom = (index: number, ...terms: readonly number[]): RaftEntry[] =>
  terms.map((term, at) => ({ index: index + at, term, data: utf8(`${index + at}/${term}`) }))
const hard = (term: number, commit: number, vote: string | null = null) => ({ term, vote, commit })
const look = (storage: RaftStorage) => ({
  hardState: storage.hardState,
  snapshot: storage.snapshot === null ? null : text(storage.snapshot.data),
  entries: storage.entries(storage.firstIndex).map(({ data }) => text(data)),
})

/** A follower that gets entries of several terms, a conflict, and a snapshot with entries after it. */
const FOLLOWER: readonly RaftUpdate[] = [
  { hardState: hard(1, 0, 'b') },
  { hardState: hard(2, 1), entries: entriesFrom(1, 1, 1, 2) },
  { hardState: hard(4, 3), entries: entriesFrom(1, 1, 3, 4, 4) },
  { hardState: hard(6, 11), snapshot: { index: 9, term: 5, data: utf8('nine') }, entries: entriesFrom(10, 5, 6) },
]

describe('a Raft storage', () => {
  it('opens the stored directory of release 0.4.0, and accepts further writes', async () => {
    const path = join(import.meta.dirname, '../../../vectors/raftlog/raft-storage.json')
    if (process.env['UPDATE_VECTORS'] === '1') {
      const [directory, unlockKey] = [tempDir(), generateUnlockKey()]
      const storage = await openRaftStorage({ directory, unlockKey })
      for (const update of FOLLOWER) await storage.save(update)
      await storage.save({ entries: entriesFrom(12, 6, 6) })
      await storage.save({ hardState: hard(7, 11, 'c'), entries: entriesFrom(12, 7) })
      await storage.close()
      const names = ['keys', ...readdirSync(join(directory, 'log')).map((name) => `log/${name}`)]
      const files = Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'base64')]))
      writeFileSync(path, `${JSON.stringify({ key: unlockKey.slice('SWMKEY-1-'.length), files }, null, 2)}\n`)
    }
    const stored = JSON.parse(readFileSync(path, 'utf8')) as { key: string; files: Record<string, string> }
    const options = { directory: tempDir(), unlockKey: `SWMKEY-1-${stored.key}` }
    mkdirSync(join(options.directory, 'log'), 0o700)
    for (const [name, base64] of Object.entries(stored.files))
      writeFileSync(join(options.directory, name), Buffer.from(base64, 'base64'), { mode: 0o600 })
    await using storage = await openRaftStorage(options)
    expect(look(storage)).toEqual({ hardState: hard(7, 11, 'c'), snapshot: 'nine', entries: ['10/5', '11/6', '12/7'] })
    await storage.save({ entries: entriesFrom(13, 7) })
    expect([9, 12, 13].map(storage.termAt)).toEqual([5, 7, 7])
  })

  it('refuses a field of an entry or a snapshot that it would not store', async () => {
    await using storage = await createRaftStorage(memoryLog())
    await storage.save(FOLLOWER[1]!)
    const entry = { ...entriesFrom(4, 2)[0]!, type: 1 }
    const snapshot = { index: 1, term: 1, data: utf8('one'), confState: {} }
    await expect(storage.save({ entries: [entry] })).rejects.toThrow('"type" of an entry or snapshot is not stored')
    await expect(storage.save({ snapshot })).rejects.toThrow('"confState"')
    await expect(storage.saveSnapshot(snapshot)).rejects.toThrow('"confState"')
    expect([storage.lastIndex, storage.snapshot]).toEqual([3, null])
  })

  it('reads synchronously what it has stored, also after a restart', async () => {
    const options = { directory: join(tempDir(), 'raft'), unlockKey: generateUnlockKey() }
    const storage = await openRaftStorage(options)
    expect([storage.hardState, storage.firstIndex, storage.lastIndex, storage.termAt(0)]).toEqual([hard(0, 0), 1, 0, 0])
    await Promise.all(FOLLOWER.slice(0, 3).map(storage.save))
    expect(look(storage)).toEqual({ hardState: hard(4, 3), snapshot: null, entries: ['1/1', '2/3', '3/4', '4/4'] })
    expect(
      [storage.entries(2, 4), storage.entries(2, 9, 6), storage.entries(2, 9, 0)].map(({ length }) => length),
    ).toEqual([2, 2, 1])
    await storage.saveSnapshot({ index: 3, data: utf8('three') })
    await storage.compact(2)
    expect([1, 2, 3, 5].map(storage.termAt)).toEqual([null, 3, 4, null])
    expect(() => storage.entries(2)).toThrowCode('LOG_GAP')
    await storage.save(FOLLOWER[3]!)
    const expected = { hardState: hard(6, 11), snapshot: 'nine', entries: ['10/5', '11/6'] }
    expect(look(storage)).toEqual(expected)
    await storage.close()
    await expect(openRaftStorage({ directory: options.directory })).rejects.toThrowCode('KEYS_LOCKED')
    await expect(openJournal({ ...options, initial: 0, evolve: () => 0 })).rejects.toThrowCode('LOG_FOREIGN')
    await using again = await openRaftStorage(options)
    expect(look(again)).toEqual(expected)
  })

  it('accepts more entries in one update than fit into one append of the log', async () => {
    await using storage = await createRaftStorage(memoryLog())
    const large = [3001, 3002].map((index) => ({ index, term: 1, data: new Uint8Array(MAX_ENTRY_BYTES / 2 + 1) }))
    await storage.save({
      hardState: hard(1, 3002),
      entries: [...entriesFrom(1, ...Array.from({ length: 3000 }, () => 1)), ...large],
    })
    expect([storage.lastIndex, storage.hardState.commit]).toEqual([3002, 3002])
  })

  it('refuses an invalid update, and stores no part of it', async () => {
    const log = memoryLog()
    await using storage = await createRaftStorage(log)
    await storage.save({ hardState: hard(2, 1, 'a'), entries: entriesFrom(1, 1, 2) })
    const before = [look(storage), log.lastIndex, log.state]
    const next = entriesFrom(3, 3, 4)
    for (const [update, error] of [
      [{ entries: entriesFrom(4, 2) }, RangeError],
      [{ entries: [...entriesFrom(3, 2), ...entriesFrom(5, 3)] }, RangeError],
      [{ entries: entriesFrom(1, 2, 2) }, RangeError],
      [{ entries: entriesFrom(3, 3, 2) }, RangeError],
      [{ entries: next, hardState: hard(4, 5) }, RangeError],
      [{ entries: next, hardState: hard(2, 1, 'b') }, RangeError],
      [{ entries: entriesFrom(10, 1), snapshot: { index: 9, term: 2, data: utf8('') } }, RangeError],
      [{ entries: [...next, { index: 5, term: 4, data: '1234' }] }, TypeError],
      [{ entries: next, hardState: { term: 4, vote: 2, commit: 1 } }, TypeError],
      [{ entries: next, hardState: { term: 4n, vote: null, commit: 1n } }, TypeError],
      [{ entries: next, state: hard(4, 1) }, TypeError],
    ] as const)
      await expect(storage.save(update as never)).rejects.toThrow(error)
    expect([look(storage), log.lastIndex, log.state]).toEqual(before)
  })

  it('skips a committed entry that comes again with its term, and warns once if its data differs', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    await using storage = await openRaftStorage({ directory: tempDir() })
    await storage.save({ hardState: hard(1, 2), entries: entriesFrom(1, 1, 1, 1) })
    const other = (index: number): RaftEntry => ({ index, term: 1, data: utf8('other') })
    await storage.save({ entries: [...entriesFrom(1, 1, 1), other(3)] })
    expect(warn).not.toHaveBeenCalled()
    for (const index of [2, 1]) await storage.save({ entries: [other(index)] })
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('entry 2 is committed'), { code: 'LEASTWISE_RAFT_ENTRY_DIFFERS' }],
    ])
    expect(look(storage).entries).toEqual(['1/1', '2/1', 'other'])
  })

  it('takes entries before the hard state of their term, also across a restart', async () => {
    const directory = tempDir()
    const storage = await openRaftStorage({ directory })
    await storage.save({ hardState: hard(1, 0, 'a') })
    await storage.save({ entries: entriesFrom(1, 7) })
    await storage.close()
    await using again = await openRaftStorage({ directory })
    expect([again.hardState, again.termAt(1)]).toEqual([hard(1, 0, 'a'), 7])
    await again.save({ hardState: hard(7, 1) })
    expect(again.hardState).toEqual(hard(7, 1))
  })

  it('does not open on a full disk, and opens whole when the disk has room', requires('mount'), async () => {
    const { directory, fill, free } = mountSmallDisk()
    const storage = await openRaftStorage({ directory })
    await storage.save(FOLLOWER[1]!)
    await storage.close()
    fill()
    await expect(openRaftStorage({ directory })).rejects.toThrowCode('DISK_FULL')
    free()
    await using again = await openRaftStorage({ directory })
    expect(look(again)).toEqual(look(storage))
  })

  it('keeps all acknowledged updates, and a hard state that fits its entries, after any crash', async () => {
    let done = -1
    const live = async (disk: CrashDisk): Promise<void> => {
      const storage = await createRaftStorage(await createOn(disk))
      for (done = 0; done < FOLLOWER.length; done += 1) await storage.save(FOLLOWER[done]!)
      await storage.close()
    }
    const stops = await stopsIn(
      undefined,
      live,
      () => done,
      (at) => [
        ['dropped', at],
        ['kept', at],
      ],
    )
    expect(stops.length).toBeGreaterThan(40)
    for (const { disk, heard } of stops.filter(({ heard }) => heard >= 0)) {
      await using storage = await createRaftStorage(await openOn(disk))
      const { term, commit } = storage.hardState
      expect(term).toBeGreaterThanOrEqual(
        Math.max(storage.termAt(storage.lastIndex)!, FOLLOWER[heard - 1]?.hardState?.term ?? 0),
      )
      expect(commit).toBeGreaterThanOrEqual(FOLLOWER[heard - 1]?.hardState?.commit ?? 0)
      // The last committed entry is always one of the final history, and never one that was replaced.
      expect(['0/0', '1/1', '2/3', '3/4', '9/5', '10/5', '11/6']).toContain(`${commit}/${storage.termAt(commit)}`)
    }
  })
})
