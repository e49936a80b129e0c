import { clearWrapper, createRaftStorage, type SealedLog } from 'leastwise/raftlog/parts'
import { describe, expect, it, vi } from 'vitest'
import { MAX_ENTRY_BYTES } from '../../../../packages/raftlog/src/entry.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const data = utf8('a')
const snapshotAt = (index: bigint) => ({ index, term: 1n, data })
const rotation = { snapshot: async (index: bigint) => snapshotAt(index) }
const PUBLIC_WRAPPER = { ...clearWrapper, id: 'recipient', isPublic: true } as const

async function logOfThree(disk = crashDisk()): Promise<SealedLog> {
  const log = await createOn(disk)
  await log.append([data, data, data])
  return log
}

describe('a closed log', () => {
  it.each<[string, (log: SealedLog) => unknown]>([
    ['append', (log) => log.append([])],
    ['rotateDek', (log) => log.rotateDek(undefined as never)],
    ['truncate', (log) => log.truncate?.(0n)],
    ['rewrap', (log) => log.rewrap(PUBLIC_WRAPPER)],
    ['lock', (log) => log.lock(PUBLIC_WRAPPER, rotation)],
    ['saveSnapshot', (log) => log.saveSnapshot(snapshotAt(9n))],
    ['installSnapshot', (log) => log.installSnapshot(snapshotAt(0n))],
    ['loadSnapshot', (log) => log.loadSnapshot()],
    ['compact', (log) => log.compact(9n)],
    ['termAt', (log) => log.termAt(1n)],
  ])('refuses %s, whatever its arguments are', async (_, call) => {
    const log = await logOfThree()
    await log.close()
    await expect(call(log)).rejects.toThrowCode('LOG_CLOSED')
  })

  it('refuses an append that has waited for the installation of a snapshot', async () => {
    const log = await logOfThree()
    const installed = log.installSnapshot(snapshotAt(9n))
    // The installation begins within these microtasks, and needs a turn of the event loop to end.
    for (let step = 0; step < 10; step += 1) await Promise.resolve()
    await Promise.all([installed, expect(log.append([data])).rejects.toThrowCode('LOG_CLOSED'), log.close()])
  })

  it('asks for no snapshot for a rotation that has not begun', async () => {
    const [log, snapshot] = [await logOfThree(), vi.fn(rotation.snapshot)]
    await Promise.all([expect(log.rotateDek({ snapshot })).rejects.toThrowCode('LOG_CLOSED'), log.close()])
    expect(snapshot).not.toHaveBeenCalled()
  })
})

describe('a snapshot of entries that a queued truncation removes', () => {
  it('is not saved', async () => {
    await using log = await logOfThree()
    await Promise.all([log.truncate?.(2n), expect(log.saveSnapshot(snapshotAt(3n))).rejects.toThrow('snapshot index')])
    expect(log.snapshotAt).toBeNull()
  })

  it('fails a rotation of the data key, and the log goes on', async () => {
    await using log = await logOfThree()
    const snapshot = async (index: bigint) => {
      void log.truncate?.(2n)
      return snapshotAt(index)
    }
    await expect(log.rotateDek({ snapshot })).rejects.toThrow('snapshot index')
    await log.append([utf8('b')])
    expect(await readAll(log)).toEqual(['1:1:a', '2:1:b'])
  })
})

describe('a log', () => {
  it('takes no public key as its lock, because everybody could forge a log for it', async () => {
    await expect(createOn(crashDisk(), { wrapper: PUBLIC_WRAPPER })).rejects.toThrowCode('KEEPER_PUBLIC')
    await using log = await logOfThree()
    await expect(log.lock(PUBLIC_WRAPPER, rotation)).rejects.toThrowCode('KEEPER_PUBLIC')
    await expect(log.rewrap(PUBLIC_WRAPPER)).rejects.toThrowCode('KEEPER_PUBLIC')
  })

  it.each<[string, (log: SealedLog) => unknown, string]>([
    ['a number as the index of an entry', (log) => log.entry(1 as never), 'index must be a bigint'],
    ['a number as the index of a term', (log) => log.termAt(99 as never), 'index must be a bigint'],
    ['a number as the start of a truncation', (log) => log.truncate?.(99 as never), 'index must be a bigint'],
    ['a read of an entry that a snapshot has replaced', (log) => log.entry(2n), 'compacted away'],
    ['a read of a term that a snapshot has replaced', (log) => log.termAt(2n), 'compacted away'],
  ])('refuses %s', async (_, call, reason) => {
    await using log = await logOfThree()
    await log.installSnapshot(snapshotAt(9n))
    await expect(call(log)).rejects.toThrow(reason)
  })

  it('writes nothing for a snapshot beyond its last entry', async () => {
    const disk = crashDisk()
    await using log = await logOfThree(disk)
    const writes = disk.calls()
    await expect(log.saveSnapshot(snapshotAt(4n))).rejects.toThrow('snapshot index')
    expect(disk.calls()).toBe(writes)
  })

  it('does not open after half of a restore', async () => {
    const disk = crashDisk()
    await (await logOfThree(disk)).close()
    disk.put('RESTORING', data)
    await expect(openOn(disk)).rejects.toThrowCode('RESTORE_UNFINISHED')
  })

  it.each(['clusterId', 'logId'])('does not open with the segments of another %s', async (name) => {
    const [own, other] = [crashDisk(), crashDisk()]
    await (await createOn(own)).close()
    await (await createOn(other, { [name]: 'other' })).close()
    await expect(openOn(own, { files: other.files })).rejects.toThrowCode('LOG_FOREIGN')
  })
})

it('a Raft storage saves no entry of an update in which a later entry is too large', async () => {
  await using log = await createOn(crashDisk())
  const storage = await createRaftStorage(log)
  const entries = [data, new Uint8Array(MAX_ENTRY_BYTES + 1)].map((each, at) => ({
    index: at + 1,
    term: 1,
    data: each,
  }))
  await expect(storage.save({ entries })).rejects.toThrowCode('ENTRY_TOO_LARGE')
  await storage.save({ hardState: { term: 1, vote: null, commit: 0 } })
  expect(log.lastIndex).toBe(0n)
})
