import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, openJournal, openRaftStorage, type RaftStorageOptions } from 'leastwise/raftlog/node'
import { describe, expect, it } from 'vitest'
import { copyData } from '../../../support/copy-data.ts'
import { tempDir } from '../../../support/temp-dir.ts'

type Options = RaftStorageOptions

const [next, former, other] = [generateUnlockKey(), generateUnlockKey(), generateUnlockKey()]
const newDirectory = (): string => join(tempDir(), 'log')
const list = { initial: [] as readonly string[], evolve: (all: readonly string[], event: string) => [...all, event] }
const entry = (index: number, term: number) => ({ index, term, data: Uint8Array.of(index, term) })

/** Each log is filled with a snapshot and later entries. */
const KINDS = {
  journal: {
    fill: async (options: Options): Promise<void> => {
      await using journal = await openJournal({ ...list, ...options })
      await journal.append('in the snapshot')
      if (typeof options.unlockKey === 'string') await journal.lock({ unlockKey: options.unlockKey })
      await journal.append('after the snapshot')
    },
    read: async (options: Options): Promise<unknown> => {
      await using journal = await openJournal({ ...list, ...options })
      return journal.state
    },
    content: ['in the snapshot', 'after the snapshot'],
    empty: [],
  },
  raft: {
    fill: async (options: Options): Promise<void> => {
      await using storage = await openRaftStorage(options)
      await storage.save({
        hardState: { term: 1, vote: 'a', commit: 2 },
        entries: [1, 2, 3, 4].map((at) => entry(at, 1)),
      })
      await storage.saveSnapshot({ index: 2, data: Uint8Array.of(7) })
      await storage.save({ hardState: { term: 2, vote: 'b', commit: 3 }, entries: [entry(4, 2), entry(5, 2)] })
    },
    read: async (options: Options): Promise<unknown> => {
      await using storage = await openRaftStorage(options)
      return [storage.hardState, storage.snapshot, storage.entries(storage.firstIndex)]
    },
    content: [
      { term: 2, vote: 'b', commit: 3 },
      { index: 2, term: 1, data: Uint8Array.of(7) },
      [entry(3, 1), entry(4, 2), entry(5, 2)],
    ],
    empty: [{ term: 0, vote: null, commit: 0 }, null, []],
  },
}

const filesOf = (directory: string): ReadonlyMap<string, string> =>
  new Map(
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => /^keys|\.(log|snap)/.test(name))
      .map((name) => [name, readFileSync(join(directory, name), 'base64')]),
  )

function copyOf(directory: string): string {
  const copy = newDirectory()
  if (existsSync(directory)) copyData(directory, copy)
  return copy
}

/** Returns whether the process was killed before it had finished. */
async function isKilledAt(operation: number, kind: string, directory: string, keys: readonly string[]) {
  const program = join(import.meta.dirname, '../support/killed-at-file-operation.mjs')
  const child = spawn(process.execPath, [program, kind, directory, String(operation), ...keys], { stdio: 'inherit' })
  const [code, signal] = (await once(child, 'exit')) as [number | null, string | null]
  expect([0, 'SIGKILL']).toContain(code ?? signal)
  return signal !== null
}

describe.each(['journal', 'raft'] as const)('unlockKey: [next, former] of a %s log', (kind) => {
  const { fill, read, content, empty } = KINDS[kind]
  const filled = async (unlockKey: Options['unlockKey'] & {}): Promise<string> => {
    const directory = newDirectory()
    await fill({ directory, unlockKey })
    return directory
  }
  const expectOnlyNextOpens = async (directory: string, expected: unknown = content): Promise<void> => {
    await expect(read({ directory, unlockKey: former })).rejects.toThrowCode('KEYS_WRONG')
    expect(await read({ directory, unlockKey: next })).toEqual(expected)
  }

  it.each([
    ['former', former],
    ['next', next],
    ['the pair', [next, former]],
  ])('opens a log that was created with %s, and leaves it locked with next', async (_title, created) => {
    const directory = await filled(created)
    expect(await read({ directory, unlockKey: [next, former] })).toEqual(content)
    await expectOnlyNextOpens(directory)
  })

  it('writes after the change', async () => {
    const directory = newDirectory()
    await read({ directory, unlockKey: former })
    await fill({ directory, unlockKey: [next, former] })
    await expectOnlyNextOpens(directory)
  })

  it('replaces the data key, so former opens nothing with an older key file', async () => {
    const directory = await filled(former)
    const before = copyOf(directory)
    await read({ directory, unlockKey: [next, former] })
    copyFileSync(join(before, 'keys'), join(directory, 'keys'))
    await expect(read({ directory, unlockKey: former })).rejects.toThrowCode('RECORD_UNKNOWN_KEY')
  })

  it.each([
    ['a finished change', [next, former]],
    ['the same key twice', [next, next]],
    ['one key', [next]],
    ['bytes', [Buffer.from(`${next}\n`), Buffer.from(former)] as never],
  ])('does not encrypt the files again for %s', async (_title, unlockKey) => {
    const directory = await filled(next)
    const snapshots = () => [...filesOf(directory)].filter(([name]) => name.endsWith('.snap'))
    const before = snapshots()
    expect(await read({ directory, unlockKey })).toEqual(content)
    expect([before.length, snapshots()]).toEqual([1, before])
  })

  it('refuses a log with a third key, and a log without a lock', async () => {
    const [locked, unlocked] = [await filled(other), newDirectory()]
    await fill({ directory: unlocked })
    const before = filesOf(locked)
    await expect(read({ directory: locked, unlockKey: [next, former] })).rejects.toThrowCode('KEYS_WRONG')
    expect(filesOf(locked)).toEqual(before)
    await expect(read({ directory: unlocked, unlockKey: [next, former] })).rejects.toThrowCode('NOT_LOCKED')
    expect(await read({ directory: unlocked })).toEqual(content)
  })

  it('refuses a wrong pair before it changes or creates anything', async () => {
    const [existing, missing] = [await filled(former), newDirectory()]
    const before = filesOf(existing)
    const withHole = Object.assign(new Array(2), [next])
    const shapes = [[], [next, former, other], [next, undefined], [undefined, former], withHole, [[next], former], [1]]
    for (const directory of [existing, missing]) {
      for (const shape of shapes)
        await expect(read({ directory, unlockKey: shape as never })).rejects.toThrow(TypeError)
      for (const unlockKey of [
        [next, ''],
        [next, former.slice(0, -3)],
        ['SWMKEY-1-', former],
      ])
        await expect(read({ directory, unlockKey })).rejects.toThrowCode('UNLOCK_KEY_MALFORMED')
    }
    expect([filesOf(existing), existsSync(missing)]).toEqual([before, false])
  })

  it('finishes the creation of a log that was interrupted under former', async () => {
    const directory = newDirectory()
    await read({ directory, unlockKey: former })
    rmSync(join(directory, 'log'), { recursive: true })
    writeFileSync(join(directory, 'creating'), '', { mode: 0o600 })
    await fill({ directory, unlockKey: [next, former] })
    await expectOnlyNextOpens(directory)
  })

  it('opens with the pair after a kill before each file operation of the change', { timeout: 300_000 }, async () => {
    const original = await filled(former)
    const formerFiles = new Set(filesOf(original).values())
    const keyFiles = new Set<string>()
    for (let operation = 1, isKilled = true; isKilled; operation += 1) {
      const directory = copyOf(original)
      isKilled = await isKilledAt(operation, kind, directory, [next, former])
      keyFiles.add(formerFiles.has(filesOf(directory).get('keys')!) ? 'former' : isKilled ? 'next' : 'finished')
      expect(await read({ directory, unlockKey: [next, former] })).toEqual(content)
      const remains = [...filesOf(directory)].filter(([name, bytes]) => /next|tmp/.test(name) || formerFiles.has(bytes))
      expect(remains).toEqual([])
      await expectOnlyNextOpens(directory)
    }
    expect([...keyFiles]).toEqual(['former', 'next', 'finished'])
  })

  it('opens with the pair after a kill before each file operation of the creation', { timeout: 300_000 }, async () => {
    for (let operation = 1, isKilled = true; isKilled; operation += 1) {
      const directory = newDirectory()
      isKilled = await isKilledAt(operation, kind, directory, [next, former])
      expect(await read({ directory, unlockKey: [next, former] })).toEqual(empty)
      await expectOnlyNextOpens(directory, empty)
    }
  })
})

describe('unlockKey: [next, former] of a Raft storage with a snapshot from the leader', () => {
  it('keeps the snapshot and the hard state, and takes further entries', async () => {
    const directory = newDirectory()
    const hardState = { term: 4, vote: null, commit: 90 }
    await KINDS.raft.fill({ directory, unlockKey: former })
    const follower = await openRaftStorage({ directory, unlockKey: former })
    await follower.save({ hardState, snapshot: entry(90, 4) }).finally(follower.close)
    const changed = await openRaftStorage({ directory, unlockKey: [next, former] })
    await changed.save({ entries: [entry(91, 4)] }).finally(changed.close)
    expect(await KINDS.raft.read({ directory, unlockKey: next })).toEqual([hardState, entry(90, 4), [entry(91, 4)]])
  })
})

describe('storage.lock of a Raft storage without a key', () => {
  it('leaves all entries, with the key or without one, after a kill before each file operation', {
    timeout: 300_000,
  }, async () => {
    const { fill, read, content } = KINDS.raft
    const original = newDirectory()
    await fill({ directory: original })
    const formerFiles = new Set(filesOf(original).values())
    const outcomes = new Set<string>()
    for (let operation = 1, isKilled = true; isKilled; operation += 1) {
      const directory = copyOf(original)
      isKilled = await isKilledAt(operation, 'lock', directory, [next])
      const isLocked = !formerFiles.has(filesOf(directory).get('keys')!)
      outcomes.add(isLocked ? (isKilled ? 'locked' : 'finished') : 'open')
      if (!isLocked) {
        await using storage = await openRaftStorage({ directory })
        await storage.lock({ unlockKey: next })
      }
      expect(await read({ directory, unlockKey: next })).toEqual(content)
      const remains = [...filesOf(directory)].filter(([name, bytes]) => /next|tmp/.test(name) || formerFiles.has(bytes))
      expect(remains).toEqual([])
      await expect(read({ directory })).rejects.toThrowCode('KEYS_LOCKED')
    }
    expect([...outcomes]).toEqual(['open', 'locked', 'finished'])
  })
})
