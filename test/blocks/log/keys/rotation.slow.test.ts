import { nodeCipherSuite } from 'leastwise/raftlog/node'
import { clearWrapper, type KeyWrapper, type SealedLog, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { decodeKeyring, openKeyring } from '../../../../packages/raftlog/src/keys/keyring.ts'
import { contains } from '../../../support/contains.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { type CrashDisk, crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const lockA = unlockKeyWrapper(new Uint8Array(32).fill(0xa1), seededRandom(1))
const lockB = unlockKeyWrapper(new Uint8Array(32).fill(0xb2), seededRandom(2))

const snapshotOf = (log: SealedLog) => (atLeast: bigint) => ({
  index: atLeast,
  term: log.lastTerm,
  data: utf8('state'),
})

const deksOf = async (disk: CrashDisk, wrapper: KeyWrapper): Promise<string[]> => {
  const { current, pending } = await openKeyring(decodeKeyring(disk.ring()!), wrapper, nodeCipherSuite)
  return [current, pending].flatMap((key) => (key === null ? [] : [key.id]))
}

/** Ids of the data keys that the files on the disk are sealed under. */
const keysInUse = (disk: CrashDisk): Set<string> =>
  new Set([...disk.contents.values()].map(({ bytes }) => Buffer.from(bytes.subarray(32, 48)).toString('hex')))

describe('rotating the data key', () => {
  it('leaves no file under the old key, and no trace of the old key', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { segmentBytes: 1 })
    for (const each of ['a', 'b', 'c']) await log.append([utf8(each)])
    await log.saveSnapshot({ index: 2n, term: 1n, data: utf8('ab') })
    const [old] = await deksOf(disk, clearWrapper)
    await log.rotateDek({ snapshot: snapshotOf(log) })
    const [now, pending] = await deksOf(disk, clearWrapper)
    expect(pending).toBeUndefined()
    expect(now).not.toBe(old)
    expect(keysInUse(disk)).toEqual(new Set([now]))
    await log.append([utf8('d')])
    await log.close()
    const again = await openOn(disk)
    expect(await readAll(again, 4n)).toEqual(['4:1:d'])
  })

  it('changes nothing if it fails or is aborted', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    const before = await deksOf(disk, clearWrapper)
    const broken = new Error('no snapshot today')
    await expect(log.rotateDek({ snapshot: () => Promise.reject(broken) })).rejects.toBe(broken)
    const reason = new Error('enough')
    await expect(log.rotateDek({ snapshot: snapshotOf(log), signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    const control = new AbortController()
    const snapshot = (atLeast: bigint) => {
      control.abort(reason)
      return snapshotOf(log)(atLeast)
    }
    await expect(log.rotateDek({ snapshot, signal: control.signal })).rejects.toBe(reason)
    expect(log.rotating).toBe(false)
    expect(await deksOf(disk, clearWrapper)).toEqual(before)
    expect(keysInUse(disk)).toEqual(new Set(before))
    await log.append([utf8('b')])
    await log.rotateDek({ snapshot: snapshotOf(log) })
    expect(await deksOf(disk, clearWrapper)).not.toEqual(before)
  })

  it('runs one further rotation for all calls that arrive during a rotation', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    let rotations = 0
    const options = {
      snapshot: (atLeast: bigint) => {
        rotations += 1
        return snapshotOf(log)(atLeast)
      },
    }
    let late: Promise<unknown> = Promise.resolve()
    await log.rotateDek({
      snapshot: (atLeast) => {
        late = Promise.all([log.rotateDek(options), log.rotateDek(options), log.rotateDek(options)])
        return options.snapshot(atLeast)
      },
    })
    await late
    expect(rotations).toBe(2)
  })
})

describe('rotating the data key of a Raft node', () => {
  const committed = (commit: bigint) => ({ term: 1n, vote: null, commit })

  it('asks for a snapshot of committed entries only, and re-encrypts the rest, which stay replaceable', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { segmentBytes: 300 })
    await log.append(['a', 'b'].map(utf8), { term: 1n })
    await log.append(['c', 'd'].map(utf8), { state: committed(3n) })
    await log.append([utf8('e')], { term: 2n })
    await log.append([utf8('E'), utf8('F')], { term: 3n, at: 5n })
    const asked: bigint[] = []
    await log.rotateDek({
      snapshot: (atLeast) => {
        asked.push(atLeast)
        return { index: atLeast, term: 1n, data: utf8('abc') }
      },
    })
    expect(asked).toEqual([3n])
    expect(log.rotating).toBe(false)
    expect(keysInUse(disk)).toEqual(new Set(await deksOf(disk, clearWrapper)))
    const left = ['4:1:d', '5:3:E', '6:3:F']
    expect(await readAll(log)).toEqual(left)
    expect([log.firstIndex, log.lastIndex, log.lastTerm]).toEqual([4n, 6n, 3n])
    expect(await log.termAt(3n)).toBe(1n)
    await expect(log.append([utf8('C')], { at: 3n })).rejects.toThrow(RangeError)
    await log.append([utf8('X')], { term: 4n, at: 5n })
    await log.close()
    const again = await openOn(disk)
    expect(await readAll(again)).toEqual(['4:1:d', '5:4:X'])
    expect(again.state).toEqual(committed(3n))
  })

  it('needs no snapshot while nothing is committed', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { segmentBytes: 1 })
    await log.saveState({ term: 1n, vote: 'node-1', commit: 0n })
    for (const each of ['a', 'b', 'c']) await log.append([utf8(each)])
    await log.rotateDek({ snapshot: () => Promise.reject(new Error('there is none')) })
    expect(keysInUse(disk)).toEqual(new Set(await deksOf(disk, clearWrapper)))
    await log.append([utf8('B')], { term: 2n, at: 2n })
    await log.close()
    const again = await openOn(disk)
    expect(await readAll(again)).toEqual(['1:1:a', '2:2:B'])
    expect(again.snapshotAt).toBeNull()
    expect(again.state?.vote).toBe('node-1')
  })

  it('includes the entries that were replaced or appended while the snapshot was made', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append(['a', 'b', 'c', 'd'].map(utf8), { term: 1n, state: committed(1n) })
    await log.rotateDek({
      snapshot: async (atLeast) => {
        await log.append([utf8('C')], { term: 2n, at: 3n })
        await log.append([utf8('D'), utf8('E')], { term: 3n })
        return { index: atLeast, term: 1n, data: utf8('a') }
      },
    })
    expect(keysInUse(disk)).toEqual(new Set(await deksOf(disk, clearWrapper)))
    expect(await readAll(log)).toEqual(['2:1:b', '3:2:C', '4:3:D', '5:3:E'])
    await log.close()
    expect(await readAll(await openOn(disk))).toEqual(['2:1:b', '3:2:C', '4:3:D', '5:3:E'])
  })

  it('accepts a snapshot at any later index than required, up to the last entry', async () => {
    for (const index of [2n, 3n, 4n]) {
      const disk = crashDisk()
      const log = await createOn(disk)
      await log.append(['a', 'b', 'c', 'd'].map(utf8), { term: 1n, state: committed(1n) })
      await log.rotateDek({ snapshot: () => ({ index, term: 1n, data: utf8('state') }) })
      await log.close()
      const again = await openOn(disk)
      expect(again.snapshotAt?.index).toBe(index)
      expect(await readAll(again)).toEqual(['1:1:a', '2:1:b', '3:1:c', '4:1:d'].slice(Number(index)))
      expect(keysInUse(disk)).toEqual(new Set(await deksOf(disk, clearWrapper)))
    }
  })

  it('merges many small frames of one term, and keeps large frames separate', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.saveState({ term: 1n, vote: null, commit: 0n })
    for (let nth = 0; nth < 1100; nth += 1) await log.append([utf8(`entry ${nth}`)])
    const large = new Uint8Array(700 * 1024)
    for (const first of [1, 2, 3]) await log.append([large.fill(first)])
    await log.append([utf8('last')], { term: 2n })
    const before = await readAll(log)
    const bytes = (): number => [...disk.contents.values()].reduce((sum, file) => sum + file.bytes.length, 0)
    const size = bytes()
    await log.rotateDek({ snapshot: () => Promise.reject(new Error('there is none')) })
    expect(bytes()).toBeLessThan(size - 1000 * 56)
    expect(await readAll(log)).toEqual(before)
    await log.close()
    expect(await readAll(await openOn(disk))).toEqual(before)
  })
})

describe('the lock of a log', () => {
  it('is set with a new, wrapped data key, and no trace of the old key remains', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('marked plaintext a')])
    const clearRing = decodeKeyring(disk.ring()!)
    const exposed = clearRing.current.wrapped
    expect(contains(disk.ring()!, exposed)).toBe(true)
    await log.lock(lockA, { snapshot: snapshotOf(log) })
    await log.append([utf8('marked plaintext b')])
    await log.close()

    expect(contains(disk.ring()!, exposed)).toBe(false)
    expect(await deksOf(disk, lockA)).toHaveLength(1)
    expect(keysInUse(disk)).toEqual(new Set(await deksOf(disk, lockA)))
    const { current } = await openKeyring(decodeKeyring(disk.ring()!), lockA, nodeCipherSuite)
    for (const { bytes } of [...disk.contents.values(), { bytes: disk.ring()! }]) {
      expect(contains(bytes, utf8('marked plaintext'))).toBe(false)
      expect(contains(bytes, current.dek)).toBe(false)
      expect(contains(bytes, exposed)).toBe(false)
    }

    await expect(openOn(disk)).rejects.toThrowCode('KEYS_LOCKED')
    await expect(openOn(disk, { wrapper: lockB })).rejects.toThrowCode('KEYS_WRONG')
    const again = await openOn(disk, { wrapper: lockA })
    expect(await readAll(again, 2n)).toEqual(['2:1:marked plaintext b'])
  })

  it('saves the key ring once, and never writes the new data key to disk unencrypted', async () => {
    const disk = crashDisk()
    const rings: Uint8Array[] = []
    const keys = {
      load: disk.keys.load,
      save: async (bytes: Uint8Array, wrapper: KeyWrapper) => {
        rings.push(bytes.slice())
        await disk.keys.save(bytes, wrapper)
      },
    }
    const log = await createOn(disk, { keys })
    await log.append([utf8('a')])
    rings.length = 0
    await log.lock(lockA, { snapshot: snapshotOf(log) })
    const { current } = await openKeyring(decodeKeyring(disk.ring()!), lockA, nodeCipherSuite)
    expect(rings).toHaveLength(1)
    for (const ring of rings) {
      expect(contains(ring, current.dek)).toBe(false)
      expect(decodeKeyring(ring).wrapperId).toBe(lockA.id)
    }
  })

  it('also replaces the data key if it is set with rewrap, and loses no entry', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { segmentBytes: 1 })
    for (const each of ['a', 'b', 'c']) await log.append([utf8(each)])
    await log.saveSnapshot({ index: 2n, term: 1n, data: utf8('ab') })
    const exposed = await deksOf(disk, clearWrapper)
    await log.rewrap(lockA)
    const kept = await deksOf(disk, lockA)
    expect(kept).toHaveLength(1)
    expect(kept).not.toEqual(exposed)
    expect(keysInUse(disk)).toEqual(new Set(kept))
    expect(await readAll(log)).toEqual(['1:1:a', '2:1:b', '3:1:c'])
    await log.append([utf8('d')])
    await log.close()
    const again = await openOn(disk, { wrapper: lockA })
    expect(await readAll(again)).toEqual(['1:1:a', '2:1:b', '3:1:c', '4:1:d'])
    expect((await again.loadSnapshot())?.index).toBe(2n)
  })

  it('can get another unlock key, and the old unlock key stops working at once', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { wrapper: lockA })
    await log.append([utf8('a')])
    const before = await deksOf(disk, lockA)
    await log.rewrap(lockB)
    expect(await deksOf(disk, lockB)).toEqual(before)
    await log.append([utf8('b')])
    await log.close()
    await expect(openOn(disk, { wrapper: lockA })).rejects.toThrowCode('KEYS_WRONG')
    const again = await openOn(disk, { wrapper: lockB })
    expect(await readAll(again)).toEqual(['1:1:a', '2:1:b'])
  })

  it('can be removed', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { wrapper: lockA })
    await log.append([utf8('a')])
    await log.rewrap(clearWrapper)
    await log.close()
    await expect(openOn(disk, { wrapper: lockA })).rejects.toThrowCode('KEYS_WRONG')
    expect(await readAll(await openOn(disk))).toEqual(['1:1:a'])
  })

  it('stays as it was when the keys cannot be saved', async () => {
    const disk = crashDisk()
    const full = Object.assign(new Error('no room'), { code: 'DISK_FULL' })
    let fails = false
    const keys = {
      load: disk.keys.load,
      save: async (bytes: Uint8Array, wrapper: KeyWrapper) => {
        if (fails) throw full
        await disk.keys.save(bytes, wrapper)
      },
    }
    const log = await createOn(disk, { keys })
    await log.append([utf8('a')])
    fails = true
    await expect(log.lock(lockA, { snapshot: snapshotOf(log) })).rejects.toBe(full)
    await expect(log.rewrap(lockA)).rejects.toBe(full)
    await log.append([utf8('b')])
    fails = false
    await log.lock(lockA, { snapshot: snapshotOf(log) })
    await log.append([utf8('c')])
    await log.close()
    expect(await readAll(await openOn(disk, { wrapper: lockA }), 3n)).toEqual(['3:1:c'])
  })
})

describe('creating a log', () => {
  it('reuses the keys that an earlier attempt has stored, and never replaces them', async () => {
    const disk = crashDisk()
    await (await createOn(disk, { wrapper: lockA })).close()
    const ring = disk.ring()!
    const again = crashDisk({ ring })
    await expect(createOn(again)).rejects.toThrowCode('KEYS_LOCKED')
    await expect(createOn(again, { wrapper: lockB })).rejects.toThrowCode('KEYS_WRONG')
    await (await createOn(again, { wrapper: lockA })).close()
    expect(again.ring()).toBe(ring)
  })

  it('is refused if the directory already holds a log, open or closed', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await expect(createOn(disk)).rejects.toThrowCode('LOG_BUSY')
    await expect(openOn(disk)).rejects.toThrowCode('LOG_BUSY')
    await log.close()
    await expect(createOn(disk)).rejects.toThrowCode('LOG_EXISTS')
    await (await openOn(disk)).close()
  })

  it('refuses ids and sizes outside their bounds', async () => {
    for (const bad of [{ clusterId: '' }, { logId: 'x'.repeat(65) }, { logId: 'a b' }, { segmentBytes: 0 }]) {
      await expect(createOn(crashDisk(), bad)).rejects.toThrow(RangeError)
      await expect(openOn(crashDisk(), bad)).rejects.toThrow(RangeError)
    }
  })

  it('is required before the log can be opened', async () => {
    await expect(openOn(crashDisk())).rejects.toThrowCode('LOG_MISSING')
    await expect(openOn(crashDisk({ ring: utf8('not a ring') }))).rejects.toThrowCode('KEYS_MALFORMED')
  })
})

describe('an attacker who copied a disk before it was locked', () => {
  /** Records every key ring that is saved to the disk. */
  const watched = (disk: CrashDisk) => {
    const rings: Uint8Array[] = []
    const save = async (bytes: Uint8Array, wrapper: KeyWrapper): Promise<void> => {
      rings.push(bytes.slice())
      await disk.keys.save(bytes, wrapper)
    }
    return { rings, keys: { load: disk.keys.load, save } }
  }

  it('cannot forge a log, or a part of one, that opens with a later key ring', async () => {
    const honest = crashDisk()
    const { rings, keys } = watched(honest)
    const log = await createOn(honest, { keys })
    await log.append([utf8('the operator wrote this')])
    await log.saveSnapshot({ index: 1n, term: 1n, data: utf8('state') })
    await log.lock(lockA, { snapshot: snapshotOf(log) })
    await log.append([utf8('so he did here')])
    await log.rewrap(lockB)
    await log.rotateDek({ snapshot: snapshotOf(log) })
    await log.close()

    const forged = crashDisk({ ring: rings[0]! })
    const made = await createOn(forged)
    await made.append([utf8('the attacker wrote this'), utf8('and that')])
    await made.saveSnapshot({ index: 1n, term: 1n, data: utf8('false state') })
    await made.close()
    expect(rings.length).toBeGreaterThan(3)
    for (const ring of rings.slice(1)) {
      for (const wrapper of [lockA, lockB]) {
        // Try the attacker's files alone, and then each of them among the genuine files.
        const names = [...forged.contents.keys()]
        for (const left of [names, ...names.map((name) => [name])]) {
          const mixed = crashDisk({ names: left === names ? new Map() : honest.contents, ring })
          for (const name of left) mixed.put(name, forged.contents.get(name)!.bytes)
          const opened = await openOn(mixed, { wrapper }).catch((error: unknown) => error)
          if (opened instanceof Error) expect(opened).toHaveProperty('code')
          else expect(await readAll(opened as SealedLog)).not.toContainEqual(expect.stringContaining('attacker'))
        }
      }
    }
  })

  it('cannot use the key ring of one log for another log or cluster', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { wrapper: lockA })
    await log.close()
    for (const other of [{ clusterId: 'another' }, { logId: 'another' }])
      await expect(createOn(crashDisk({ ring: disk.ring()! }), { ...other, wrapper: lockA })).rejects.toThrowCode(
        'LOG_FOREIGN',
      )
  })
})

describe('a key ring that two logs use', () => {
  it("is replaced only by the first log; the second log's key change is refused, and it continues", async () => {
    const ours = crashDisk()
    const theirs = crashDisk()
    const [first, second] = [await createOn(ours), await createOn(theirs, { keys: ours.keys, files: theirs.files })]
    await first.append([utf8('a')])
    await second.append([utf8('b')])
    await first.rotateDek({ snapshot: snapshotOf(first) })
    const kept = ours.ring()!
    await expect(second.rotateDek({ snapshot: snapshotOf(second) })).rejects.toThrowCode('LOG_BUSY')
    await expect(second.rewrap(lockA)).rejects.toThrowCode('LOG_BUSY')
    expect(ours.ring()).toEqual(kept)
    await second.append([utf8('c')])
    await first.append([utf8('d')])
    await first.close()
    expect(await readAll(await openOn(ours), 2n)).toEqual(['2:1:d'])
  })
})
