import { clearWrapper, memoryLog, RaftLogError, type SealedLog } from 'leastwise/raftlog'
import { listSecrets, secretByName } from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import { inspectSecret } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecret, createSecretWithId, mintToken } from '../../cluster/support/cluster-support.ts'

const names = (state: ClusterState): readonly string[] => listSecrets(state.secrets).map(({ name }) => name)

interface FaultyLog {
  readonly log: SealedLog
  /** Every append from now on is refused. */
  readonly breakDown: () => void
  /** Appends are held back until the returned function is called. */
  readonly hold: () => () => void
  readonly appends: () => number
}

/** A log in memory that can be slow, and that can fail for good, as the one on disk does. */
function faultyLog(): FaultyLog {
  const inner = memoryLog()
  let broken = false
  let appends = 0
  let gate: Promise<void> = Promise.resolve()
  const log = Object.create(inner, {
    append: {
      value: async (...given: Parameters<SealedLog['append']>) => {
        appends += 1
        await gate
        if (broken) throw new RaftLogError('DISK_FULL', 'the disk is full')
        return await inner.append(...given)
      },
    },
  }) as SealedLog
  return {
    log,
    appends: () => appends,
    breakDown: () => {
      broken = true
    },
    hold: () => {
      let open = (): void => undefined
      gate = new Promise((resolve) => {
        open = resolve
      })
      return open
    },
  }
}

/** Lets everything run that only waits for other promises. */
const settle = async (): Promise<void> => {
  for (let turn = 0; turn < 20; turn += 1) await new Promise<void>((resolve) => setImmediate(resolve))
}

describe("the manager's state store", () => {
  it('has the committed state after it is reopened', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    await store.commit(() => [createSecret('a'), mintToken()])
    await store.commit(() => [createSecret('b')])
    const again = await openStore(log)
    expect(again.state()).toEqual(store.state())
    expect(names(again.state())).toEqual(['a', 'b'])
  })

  it('writes all events of a commit as one log entry, and writes no entry for a commit without events', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    await store.commit(() => [createSecret('a'), createSecret('b'), mintToken()])
    expect(log.lastIndex).toBe(1n)
    await store.commit(() => [])
    expect(log.lastIndex).toBe(1n)
  })

  it('writes nothing if one change in a commit is refused', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    await store.commit(() => [createSecret('a')])
    const before = store.state()
    await expect(store.commit(() => [createSecret('b'), createSecret('a')])).rejects.toThrowCode('SECRET_EXISTS')
    await expect(
      store.commit(() => {
        throw new RangeError('the plan itself')
      }),
    ).rejects.toThrow('the plan itself')
    expect(store.state()).toBe(before)
    expect(log.lastIndex).toBe(1n)
  })

  it('a change becomes visible only after it is written durably', async () => {
    const { log, hold } = faultyLog()
    const store = await openStore(log)
    const open = hold()
    const committed = store.commit(() => [createSecret('a')])
    await settle()
    expect(names(store.state())).toEqual([])
    open()
    expect(names(await committed)).toEqual(['a'])
    expect(names(store.state())).toEqual(['a'])
  })

  it('concurrent commits run in order, and each one sees the result of the previous commits', async () => {
    const { log, hold, appends } = faultyLog()
    const store = await openStore(log)
    const open = hold()
    const seen: (readonly string[])[] = []
    const commits = ['a', 'b', 'c'].map(async (name) => {
      const state = await store.commit((before) => {
        seen.push(names(before))
        return [createSecret(name)]
      })
      return names(state).includes(name)
    })
    const second = expect(store.commit(() => [createSecret('B')])).rejects.toThrowCode('SECRET_EXISTS')
    await settle()
    // All of them are on their way at once, so that one write to the disk can carry them.
    expect(appends()).toBe(3)
    open()
    expect(await Promise.all(commits)).toEqual([true, true, true])
    await second
    expect(seen).toEqual([[], ['a'], ['a', 'b']])
  })

  it('keeps the order of two hundred commits', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    const done: number[] = []
    await Promise.all(
      Array.from({ length: 200 }, async (_, at) => {
        await store.commit(() => [createSecret(`s-${at}`)])
        done.push(at)
      }),
    )
    expect(done).toEqual(Array.from({ length: 200 }, (_, at) => at))
    expect((await openStore(log)).state()).toEqual(store.state())
  })

  it('a commit without events that has read the changes of earlier commits resolves only after those commits are durable', async () => {
    const { log, hold } = faultyLog()
    const store = await openStore(log)
    const open = hold()
    const first = store.commit(() => [createSecret('a')])
    let saw: readonly string[] | null = null
    const second = store.commit((state) => {
      saw = names(state)
      return []
    })
    let done = false
    void second.then(() => {
      done = true
    })
    await settle()
    expect({ saw, done }).toEqual({ saw: ['a'], done: false })
    open()
    await Promise.all([first, second])
  })
})

describe('a state store whose log fails', () => {
  it('keeps its durable state and refuses every later commit', async () => {
    const { log, breakDown } = faultyLog()
    const store = await openStore(log)
    await store.commit(() => [createSecret('a')])
    breakDown()
    await expect(store.commit(() => [createSecret('b')])).rejects.toThrowCode('DISK_FULL')
    await expect(store.commit(() => [createSecret('c')])).rejects.toThrowCode('DISK_FULL')
    // Also what asks for nothing: it may have seen what never became durable.
    await expect(store.commit(() => [])).rejects.toThrowCode('DISK_FULL')
    expect(names(store.state())).toEqual(['a'])
  })

  it('a commit that conflicts only with an earlier commit whose write fails gets the write error, not a conflict error', async () => {
    const { log, breakDown, hold } = faultyLog()
    const store = await openStore(log)
    await store.commit(() => [createSecret('a')])
    const open = hold()
    breakDown()
    const first = store.commit(() => [createSecret('b')])
    // The name is taken only by the one that is about to fail.
    const second = store.commit(() => [createSecret('b')])
    open()
    for (const commit of await Promise.allSettled([first, second, store.commit(() => [createSecret('b')])]))
      expect(commit).toMatchObject({ status: 'rejected', reason: { code: 'DISK_FULL' } })
  })

  it('reports the log failure once, with advice for the operator', async () => {
    const { log, breakDown } = faultyLog()
    const heard: Error[] = []
    const store = await openStore(log, (error) => void heard.push(error))
    breakDown()
    const commits = await Promise.allSettled([1, 2, 3].map(async () => await store.commit(() => [createSecret('a')])))
    expect(commits.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected'])
    expect(heard.map(({ message }) => message)).toEqual(['the disk of the manager is full; make room, and try again'])
  })

  it('rejects all pending commits, and causes no unhandled rejection', async () => {
    const { log, breakDown, hold } = faultyLog()
    const store = await openStore(log)
    const unheard: unknown[] = []
    const listen = (reason: unknown): void => void unheard.push(reason)
    process.on('unhandledRejection', listen)
    const open = hold()
    const commits = ['a', 'b', 'c'].map(async (name) => await store.commit(() => [createSecret(name)]))
    breakDown()
    open()
    for (const outcome of await Promise.allSettled(commits))
      expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'DISK_FULL' } })
    await settle()
    process.off('unhandledRejection', listen)
    expect(unheard).toEqual([])
    expect(names(store.state())).toEqual([])
  })
})

describe('the snapshots of the state store', () => {
  it('a snapshot is written after 1,000 log entries, and replaces those entries', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    await Promise.all(
      Array.from({ length: 1_000 }, async (_, at) => await store.commit(() => [createSecret(`s-${at}`)])),
    )
    await settle()
    expect(log.snapshotAt?.index).toBe(1_000n)
    expect(log.firstIndex).toBe(1_001n)
    await store.commit(() => [createSecret('after')])
    const again = await openStore(log)
    expect(again.state()).toEqual(store.state())
    expect(secretByName(again.state().secrets, 's-0')?.sizeBytes).toBe(3)
    // And the next ones count from there.
    await again.commit(() => [createSecret('after-2')])
    expect(log.snapshotAt?.index).toBe(1_000n)
  })

  it('a snapshot is written after only a few entries if the entries are large', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    const large = new Uint8Array(400_000)
    for (let at = 0; at < 40 && log.snapshotAt === null; at += 1) {
      const state = await store.commit(() => [createSecret(`s-${at}`, large)])
      const id = secretByName(state.secrets, `s-${at}`)?.id ?? ''
      await store.commit(() => [{ part: 'secrets', command: { type: 'remove', id } }])
      await settle()
    }
    expect(log.snapshotAt?.index).toBeGreaterThan(20n)
    expect(log.snapshotAt?.index).toBeLessThan(80n)
    expect((await openStore(log)).state()).toEqual(store.state())
  })

  it('a commit that is too large for a log entry is refused, and the other commits succeed', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    const large = new Uint8Array(500_000)
    const many = Array.from({ length: 30 }, (_, at) => createSecret(`s-${at}`, large))
    const all = [store.commit(() => many), store.commit(() => [createSecret('small')])]
    const [refused, done] = await Promise.allSettled(all)
    expect([refused, done?.status]).toMatchObject([{ reason: { code: 'ENTRY_TOO_LARGE' } }, 'fulfilled'])
    expect(names(store.state())).toEqual(['small'])
  })

  it('a snapshot includes all entries up to the requested index, even while commits are pending', async () => {
    const log = memoryLog()
    const store = await openStore(log)
    const commits = ['a', 'b', 'c'].map(async (name) => await store.commit(() => [createSecret(name)]))
    // The log has all three entries already; the store has applied none of them.
    expect(log.lastIndex).toBe(3n)
    await log.lock(clearWrapper, { snapshot: store.snapshot })
    await Promise.all(commits)
    expect(names((await openStore(log)).state())).toEqual(['a', 'b', 'c'])
  })

  it('the store stops if a snapshot cannot be saved', async () => {
    const inner = memoryLog()
    const log = Object.create(inner, {
      saveSnapshot: { value: async () => await Promise.reject(new RaftLogError('DISK_FULL', 'the disk is full')) },
    }) as SealedLog
    const store = await openStore(log)
    await Promise.all(
      Array.from({ length: 1_000 }, async (_, at) => await store.commit(() => [createSecret(`s-${at}`)])),
    )
    await settle()
    await expect(store.commit(() => [createSecret('more')])).rejects.toThrowCode('DISK_FULL')
    expect((await openStore(inner)).state()).toEqual(store.state())
  })

  it('a log with an unreadable record is refused when the store opens', async () => {
    const log = memoryLog()
    await log.append([new TextEncoder().encode('{"no":"journal')])
    await expect(openStore(log)).rejects.toThrowCode('JOURNAL_UNREADABLE')
  })
})

describe('store.watch', () => {
  it('yields the current state first, and then only the newest state if several changes happen between two reads', async () => {
    const store = await openStore(memoryLog())
    const stop = new AbortController()
    const watch = store.watch({ signal: stop.signal })
    const next = async (): Promise<readonly string[]> => names((await watch.next()).value as ClusterState)
    expect(await next()).toEqual([])
    const waiting = next()
    await store.commit(() => [createSecret('a')])
    expect(await waiting).toEqual(['a'])
    await store.commit(() => [createSecret('b')])
    await store.commit(() => [createSecret('c')])
    expect(await next()).toEqual(['a', 'b', 'c'])
    stop.abort(new Error('enough'))
    await expect(watch.next()).rejects.toThrow('enough')
  })

  it('a waiting watcher rejects with the reason of its abort signal', async () => {
    const store = await openStore(memoryLog())
    const stop = new AbortController()
    const watch = store.watch({ signal: stop.signal })
    await watch.next()
    const waiting = watch.next()
    stop.abort(new Error('the stream was cut'))
    await expect(waiting).rejects.toThrow('the stream was cut')
  })

  it('every watcher receives a change', async () => {
    const store = await openStore(memoryLog())
    const stop = new AbortController()
    const watches = Array.from({ length: 5 }, () => store.watch({ signal: stop.signal }))
    await Promise.all(watches.map(async (watch) => await watch.next()))
    const waiting = watches.map(async (watch) => names((await watch.next()).value as ClusterState))
    await store.commit(() => [createSecretWithId('s1', 'a')])
    expect(await Promise.all(waiting)).toEqual(Array.from({ length: 5 }, () => ['a']))
    expect(inspectSecret(store.state().secrets, 's1')?.name).toBe('a')
    stop.abort()
  })
})
