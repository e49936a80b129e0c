import { copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, openRaftStorage } from 'leastwise/raftlog/node'
import { createRaftStorage, memoryLog, type RaftEntry, type RaftStorage } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { repairOn, verifyOn } from '../../commands/log/tools-support.ts'
import { crashDisk, stopsIn } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, text, utf8 } from '../support/log-support.ts'
import { checkSurvivor, live, locked, rotation, type Steps, sights, words } from '../support/raft-lives.ts'

/** Entries from `index` on, with these terms. */
const entriesFrom = (index: number, ...terms: readonly number[]): RaftEntry[] =>
  terms.map((term, at) => ({ index: index + at, term, data: utf8(`${index + at}/${term}`) }))
const held = (storage: RaftStorage): string[] => storage.entries(storage.firstIndex).map(({ data }) => text(data))
const hardState = { term: 3, vote: 'b', commit: 2 }

function sample(name: string): { readonly directory: string; readonly unlockKey?: string } {
  const path = join(import.meta.dirname, `../../../vectors/raftlog/${name}.json`)
  const { key, files } = JSON.parse(readFileSync(path, 'utf8')) as { key?: string; files: Record<string, string> }
  const directory = tempDir()
  mkdirSync(join(directory, 'log'), 0o700)
  for (const [file, base64] of Object.entries(files))
    writeFileSync(join(directory, file), Buffer.from(base64, 'base64'), { mode: 0o600 })
  return { directory, ...(key === undefined ? {} : { unlockKey: `SWMKEY-1-${key}` }) }
}

describe('storage.lock of a Raft storage', () => {
  it('turns autolock on and changes the key while entries arrive, and keeps the uncommitted ones', async () => {
    const [directory, first, second] = [tempDir(), generateUnlockKey(), generateUnlockKey()]
    const storage = await openRaftStorage({ directory })
    await storage.save({ hardState, entries: entriesFrom(1, 1, 1, 2, 3) })
    await storage.saveSnapshot({ index: 1, data: utf8('one') })
    await Promise.all([
      storage.save({ entries: entriesFrom(5, 3) }),
      storage.lock({ unlockKey: Buffer.from(`${first}\r\n`) }),
      storage.save({ entries: entriesFrom(4, 2, 2) }),
      storage.lock({ unlockKey: second }),
      storage.truncate(5),
      storage.close(),
    ])
    await expect(storage.lock({ unlockKey: first })).rejects.toThrowCode('LOG_CLOSED')
    await expect(openRaftStorage({ directory })).rejects.toThrowCode('KEYS_LOCKED')
    await expect(openRaftStorage({ directory, unlockKey: first })).rejects.toThrowCode('KEYS_WRONG')
    await using again = await openRaftStorage({ directory, unlockKey: second })
    expect([again.hardState, again.snapshot?.term, held(again)]).toEqual([hardState, 1, ['2/1', '3/2', '4/2']])
  })

  it('replaces the data key, so an internal attacker with the former key file reads nothing', async () => {
    const [directory, stolen] = [tempDir(), tempDir()]
    const storage = await openRaftStorage({ directory })
    await storage.save({ entries: entriesFrom(1, 1) })
    cpSync(join(directory, 'keys'), join(stolen, 'keys'))
    const formerFiles = readdirSync(join(directory, 'log')).filter((name) => name.endsWith('.log'))
    await storage.lock({ unlockKey: generateUnlockKey() })
    expect(readdirSync(join(directory, 'log')).filter((name) => formerFiles.includes(name))).toEqual([])
    await storage.close()
    copyFileSync(join(stolen, 'keys'), join(directory, 'keys'))
    await expect(openRaftStorage({ directory })).rejects.toThrowCode('RECORD_UNKNOWN_KEY')
  })

  it('refuses a malformed or missing key, and stays as it was', async () => {
    const directory = tempDir()
    const storage = await openRaftStorage({ directory })
    await expect(storage.lock({ unlockKey: 'SWMKEY-1-short' })).rejects.toThrowCode('UNLOCK_KEY_MALFORMED')
    for (const wrong of [{}, undefined, generateUnlockKey(), { key: generateUnlockKey() }])
      await expect(storage.lock(wrong as never)).rejects.toThrow(TypeError)
    await storage.close()
    await expect(openRaftStorage({ directory, unlockKey: generateUnlockKey() })).rejects.toThrow('then lock it')
  })
})

describe('the term of a snapshot', () => {
  it.each([
    ['in files', async () => await createOn(crashDisk())],
    ['in memory', async () => await Promise.resolve(memoryLog())],
  ])('is that of its committed entry after a key change with the last term, %s', async (_where, create) => {
    await using log = await create()
    await log.append(words('a', 'b'), { term: 1n })
    await log.append(words('c'), { term: 2n, state: { term: 2n, vote: null, commit: 2n } })
    await log.lock(locked, rotation(log))
    expect([await log.termAt(2n), (await log.loadSnapshot())?.term, log.lastTerm]).toEqual([1n, 1n, 2n])
  })

  it('is corrected in a storage in which release 0.7.0 has stored a wrong one', async () => {
    await using storage = await openRaftStorage(sample('raft-wrong-term'))
    expect([storage.termAt(2), storage.snapshot?.term, held(storage)]).toEqual([1, 1, ['3/2']])
  })
})

const TRUNCATING: Steps = [
  async (log) => {
    await log.append(words('a', 'b'), { term: 2n })
  },
  async (log) => await log.truncate!(1n),
  async (log) => {
    await log.append(words('A', 'B', 'C'), { term: 1n })
  },
  async (log) => {
    await log.append(words('d'), { term: 3n, state: { term: 3n, vote: 'b', commit: 1n } })
  },
  async (log) => await log.saveSnapshot({ index: 1n, term: 1n, data: utf8('one') }),
  async (log) => await log.truncate!(4n),
  async (log) => await log.compact(1n),
  async (log) => await log.truncate!(2n),
  async (log) => await log.lock(locked, rotation(log)),
]

describe('truncate', () => {
  it.each([
    ['in a directory', async (directory: string) => await openRaftStorage({ directory })],
    ['in memory', async () => await createRaftStorage(memoryLog())],
  ])('drops only an uncommitted tail of a storage %s, and may be repeated', async (_where, open) => {
    await using storage = await open(tempDir())
    await storage.save({ hardState, entries: entriesFrom(1, 1, 1, 2, 3, 3) })
    for (const from of [0, 2]) await expect(storage.truncate(from)).rejects.toThrow('entries up to 2 are committed')
    for (const from of [-1, 3.5, '3', 3n, undefined])
      await expect(storage.truncate(from as never)).rejects.toThrow(TypeError)
    await Promise.all([99, 4, 4].map(storage.truncate))
    expect([storage.hardState, storage.termAt(4), held(storage)]).toEqual([hardState, null, ['1/1', '2/1', '3/2']])
    await storage.save({ entries: entriesFrom(4, 2) })
    await storage.saveSnapshot({ index: 3, data: utf8('three') })
    await storage.compact(3)
    await expect(storage.truncate(3)).rejects.toThrow(RangeError)
    await storage.truncate(4)
    expect([storage.lastIndex, storage.termAt(3), held(storage)]).toEqual([3, 2, []])
  })

  it('is refused for a log that lacks the method', async () => {
    const { truncate: _, ...log } = memoryLog()
    await expect((await createRaftStorage(log)).truncate(1)).rejects.toThrow('this log cannot drop entries')
  })

  it('keeps its place among appends that are not durable yet', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    const append = async (word: string, term: bigint) => await log.append([utf8(word)], { term })
    await Promise.all([
      append('a', 1n),
      append('b', 2n),
      log.truncate!(2n),
      append('c', 1n),
      append('d', 1n),
      log.truncate!(3n),
    ])
    await expect(log.truncate!(1 as never)).rejects.toThrow(TypeError)
    expect(await readAll(await openOn(disk.afterCrash('dropped', 1)))).toEqual(['1:1:a', '2:1:c'])
  })

  it('is not undone by the verification or the repair of the log', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append(['a', 'b', 'c'].map(utf8))
    await log.truncate!(2n)
    await log.close()
    expect(await verifyOn(disk)).toMatchObject({ verdict: 'whole', lastIndex: 1n })
    expect(await readAll(await openOn((await repairOn(disk)).target))).toEqual(['1:1:a'])
  })

  it('has dropped all of the tail or nothing after a crash at each step', async () => {
    const seen = await sights(TRUNCATING)
    let heard: number | null = null
    const stops = await stopsIn(
      2048,
      async (disk) =>
        await live(disk, TRUNCATING, 1 << 20, (done) => {
          heard = done
        }),
      () => heard,
      (at) => [[at % 2 === 0 ? 'dropped' : 'kept', at]],
    )
    expect([heard, stops.length > 60]).toEqual([TRUNCATING.length, true])
    for (const { disk, heard: done } of stops) await checkSurvivor(disk, done, seen)
  })

  it('stays in the stored directory of release 0.8.0', async () => {
    await using storage = await openRaftStorage(sample('raft-truncated'))
    expect([storage.hardState, held(storage)]).toEqual([hardState, ['1/1', '2/1', '3/2']])
  })
})
