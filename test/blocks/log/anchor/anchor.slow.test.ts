import { spawnSync } from 'node:child_process'
import { chmodSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { createLog, fileAnchor, fileKeyStore, headFile, openLog } from 'leastwise/raftlog/node/parts'
import {
  type AnchorHead,
  type Anchoring,
  acceptRolledBackLog,
  clearWrapper,
  headStore,
  memoryAnchor,
  quorumAnchor,
  type RaftLogError,
  type RollbackAnchor,
  type SealedLog,
} from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { headAt } from '../../../ports/anchor.ts'
import { copyData } from '../../../support/copy-data.ts'
import { manualClock } from '../../../support/manual-clock.ts'
import { requires } from '../../../support/probes.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { COUNTER_KEY, counted, fakeCounter, fakeFile, fakePeer } from '../support/anchor-support.ts'
import { type CrashDisk, crashDisk } from '../support/crash-disk.ts'
import { createOn, LOG, openOn, readAll, utf8 } from '../support/log-support.ts'

const copyOf = (disk: CrashDisk): CrashDisk =>
  crashDisk({
    names: new Map([...disk.contents].map(([name, { bytes, stable }]) => [name, { bytes, stable }])),
    ring: disk.ring(),
  })

const add = async (log: SealedLog, ...words: string[]): Promise<void> => {
  for (const word of words) await log.append([utf8(word)])
}

const refusalOf = async (opening: Promise<SealedLog>): Promise<RaftLogError> => {
  const outcome = await opening.catch((error: unknown) => error)
  expect(outcome).toBeInstanceOf(Error)
  return outcome as RaftLogError
}

/** Creates a log with four entries. `old` is a copy of its disk after the first two. */
async function copiedLog(anchor: RollbackAnchor = memoryAnchor()) {
  const disk = crashDisk()
  const anchoring: Anchoring = { anchor }
  const log = await createOn(disk, { anchoring })
  await add(log, 'a', 'b')
  const old = copyOf(disk)
  await add(log, 'c', 'd')
  return { disk, old, log, anchor, anchoring }
}

describe('an older copy of the disk', () => {
  it('is refused, and the error names the anchored position and the found position', async () => {
    const { old, log, anchoring } = await copiedLog()
    await log.close()
    const refusal = await refusalOf(openOn(old, { anchoring }))
    expect(refusal.code).toBe('ROLLED_BACK')
    expect(refusal.rollback).toMatchObject({
      kind: 'older',
      epoch: 1,
      anchored: { sequence: 2n, index: 4n, term: 1n },
      found: { sequence: 1n, index: 2n, term: 1n },
    })
    expect(refusal.message).toContain('the anchor has entry 4')
    expect(refusal.message).toContain('the disk has entry 2')
    expect(refusal.message).toContain('beginning epoch 2')
  })

  it('is not changed when it is refused', async () => {
    const { old, log, anchoring } = await copiedLog()
    await log.close()
    old.put('00000000000000000009.log.tmp', utf8('half'))
    const before = [...old.contents].map(([name, { bytes }]) => [name, [...bytes]])
    await expect(openOn(old, { anchoring })).rejects.toThrowCode('ROLLED_BACK')
    expect([...old.contents].map(([name, { bytes }]) => [name, [...bytes]])).toEqual(before)
  })

  it('is refused although its last frames look torn', async () => {
    const { disk, log, anchoring } = await copiedLog()
    const [name, { bytes }] = [...disk.contents].find(([file]) => file.endsWith('.log'))!
    disk.put(name, bytes.slice(0, -5))
    const torn = copyOf(disk)
    await log.close().catch(() => undefined)
    await expect(openOn(torn, { anchoring })).rejects.toThrowCode('ROLLED_BACK')
  })

  it('is refused if it is an empty directory in which a new log is to be created', async () => {
    const { log, anchoring } = await copiedLog()
    await log.close()
    const refusal = await refusalOf(createOn(crashDisk(), { anchoring }))
    expect(refusal).toMatchObject({ code: 'ROLLED_BACK', rollback: { kind: 'older', found: null } })
  })

  it('opens without the anchor, because only the anchor can detect a rollback', async () => {
    const { old, log } = await copiedLog()
    await log.close()
    const opened = await openOn(old)
    expect(opened.lastIndex).toBe(2n)
    await opened.close()
  })
})

describe('an older copy that an operator accepts', () => {
  it('begins a new epoch, and the abandoned copy is refused from then on', async () => {
    const { disk, old, log, anchor, anchoring } = await copiedLog()
    await log.close()
    const accepted = await openOn(old, { anchoring: { anchor, [acceptRolledBackLog]: 2 } })
    expect(await readAll(accepted)).toEqual(['1:1:a', '2:1:b'])
    expect((await anchor.read())?.epoch).toBe(2)
    // The abandoned copy is refused before any new write, because the accepted copy has started a new segment.
    const refusal = await refusalOf(openOn(copyOf(disk), { anchoring }))
    expect(refusal).toMatchObject({ code: 'ROLLED_BACK', rollback: { epoch: 2 } })
    await add(accepted, 'other c', 'other d', 'other e')
    await accepted.close()
    expect(await refusalOf(openOn(disk, { anchoring }))).toMatchObject({ code: 'ROLLED_BACK' })
    await (await openOn(old, { anchoring })).close()
  })

  it('is accepted only once: the same epoch number accepts no later rollback', async () => {
    const { disk, old, log, anchor } = await copiedLog()
    await log.close()
    const option: Anchoring = { anchor, [acceptRolledBackLog]: 2 }
    const accepted = await openOn(old, { anchoring: option })
    await add(accepted, 'x')
    await accepted.close()
    await (await openOn(old, { anchoring: option })).close()
    expect((await anchor.read())?.epoch).toBe(2)
    await expect(openOn(disk, { anchoring: option })).rejects.toThrowCode('ROLLED_BACK')
  })

  it('needs exactly the next epoch number, and a current log does not begin a new epoch', async () => {
    const { disk, old, log, anchor } = await copiedLog()
    await log.close()
    for (const epoch of [0, 1, 3]) {
      await expect(openOn(copyOf(old), { anchoring: { anchor, [acceptRolledBackLog]: epoch } })).rejects.toThrowCode(
        'ROLLED_BACK',
      )
    }
    await (await openOn(disk, { anchoring: { anchor, [acceptRolledBackLog]: 2 } })).close()
    expect((await anchor.read())?.epoch).toBe(1)
  })

  it('may be an empty directory', async () => {
    const { disk, log, anchor, anchoring } = await copiedLog()
    await log.close()
    const fresh = crashDisk()
    const created = await createOn(fresh, { anchoring: { anchor, [acceptRolledBackLog]: 2 } })
    await add(created, 'new')
    await created.close()
    await (await openOn(fresh, { anchoring })).close()
    await expect(openOn(disk, { anchoring })).rejects.toThrowCode('ROLLED_BACK')
  })
})

describe('an empty anchor', () => {
  it('gets its first head when a log is created, before the first segment is written', async () => {
    const anchor = memoryAnchor()
    const heads: (AnchorHead | null)[] = []
    const watched: RollbackAnchor = {
      read: anchor.read,
      advance: async (head, after) => {
        heads.push(head)
        await anchor.advance(head, after)
      },
    }
    const log = await createOn(crashDisk(), { anchoring: { anchor: watched } })
    expect(heads[0]).toMatchObject({ sequence: 0n, index: 0n, epoch: 1 })
    expect(heads.at(-1)).toMatchObject({ sequence: 1n, index: 0n })
    await log.close()
  })

  it('refuses an existing log until an operator accepts that log', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await add(log, 'a')
    await log.close()
    const anchor = memoryAnchor()
    await expect(openOn(disk, { anchoring: { anchor } })).rejects.toThrowCode('ANCHOR_EMPTY')
    await (await openOn(disk, { anchoring: { anchor, [acceptRolledBackLog]: 1 } })).close()
    await (await openOn(disk, { anchoring: { anchor } })).close()
    expect(await anchor.read()).toMatchObject({ epoch: 1, index: 1n })
  })

  it('does not change the error for a missing log, which stays LOG_MISSING', async () => {
    await expect(openOn(crashDisk(), { anchoring: { anchor: memoryAnchor() } })).rejects.toThrowCode('LOG_MISSING')
  })

  it('refuses other logs after its first log has used it', async () => {
    const { log, anchoring } = await copiedLog()
    await log.close()
    await expect(createOn(crashDisk(), { anchoring, logId: 'node-2' })).rejects.toThrowCode('LOG_FOREIGN')
  })
})

describe('two running copies of one log', () => {
  it('cannot both write: the process that opened first is stopped', async () => {
    const { disk, log, anchoring } = await copiedLog()
    const clone = await openOn(copyOf(disk), { anchoring })
    await add(clone, 'clone')
    await expect(add(log, 'e')).rejects.toThrowCode('ANCHOR_CONFLICT')
    await expect(add(log, 'f')).rejects.toThrowCode('LOG_FAILED')
    await add(clone, 'goes on')
    await clone.close()
    await log.close()
    expect(await refusalOf(openOn(copyOf(disk), { anchoring }))).toMatchObject({
      code: 'ROLLED_BACK',
      rollback: { kind: 'older' },
    })
    // Without the anchor, the old copy can grow beyond the other copy. The anchor must still refuse it.
    for (let nth = 0; nth < 3; nth += 1) {
      const bare = await openOn(disk)
      await add(bare, 'past')
      await bare.close()
    }
    expect(await refusalOf(openOn(disk, { anchoring }))).toMatchObject({
      code: 'ROLLED_BACK',
      rollback: { kind: 'forked' },
    })
  })
})

describe('a strict anchor', () => {
  it('is advanced to each append before the append is acknowledged', async () => {
    const { log, anchor } = await copiedLog()
    for (let index = 5n; index < 9n; index += 1n) {
      await add(log, 'more')
      expect((await anchor.read())?.index).toBe(index)
    }
    const { offset } = (await anchor.read())!
    await log.saveState({ term: 4n, vote: 'node-2', commit: 3n })
    const before = (await anchor.read())!
    await log.close()
    // A frame with only a hard state is anchored too, so that a vote cannot be rolled back.
    expect(before).toMatchObject({ index: 8n })
    expect(before.offset).toBeGreaterThan(offset)
    expect((await anchor.read())!.sequence).toBe(before.sequence + 1n)
  })

  it('stops the log when it is unreachable, and the written entries are there after reopening', async () => {
    const peer = fakePeer()
    const { disk, log, anchoring } = await copiedLog(peer.anchor)
    peer.wire = 'mute'
    await expect(add(log, 'e')).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    await expect(add(log, 'f')).rejects.toThrowCode('LOG_FAILED')
    await log.close()
    await expect(openOn(copyOf(disk), { anchoring })).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    peer.wire = 'up'
    const again = await openOn(disk, { anchoring })
    expect(again.lastIndex).toBe(5n)
    await add(again, 'f')
    await again.close()
  })

  it('lets the log continue after a key change failed because the anchor was unreachable', async () => {
    const peer = fakePeer()
    const { disk, log, anchoring } = await copiedLog(peer.anchor)
    for (const wire of ['deaf', 'mute'] as const) {
      peer.wire = wire
      await expect(log.rewrap(clearWrapper)).rejects.toThrowCode('ANCHOR_UNREACHABLE')
      peer.wire = 'up'
      await add(log, `after ${wire}`)
    }
    await log.rewrap(clearWrapper)
    await add(log, 'e')
    await log.close()
    await (await openOn(disk, { anchoring })).close()
  })
})

describe('a lazy anchor', () => {
  it('lags by fewer than the configured frames, and does not detect a rollback within that lag', async () => {
    const clock = manualClock()
    const anchor = memoryAnchor()
    const disk = crashDisk()
    const log = await createOn(disk, {
      anchoring: { anchor, pace: { kind: 'lazy', frames: 4, everyMs: 60_000, clock } },
    })
    const copies: CrashDisk[] = []
    for (let index = 1n; index <= 10n; index += 1n) {
      await add(log, 'x')
      expect((await anchor.read())!.index).toBe(index - (index % 4n))
      copies.push(copyOf(disk))
    }
    const anchored = (await anchor.read())!.index
    for (const [at, copy] of copies.entries()) {
      const opening = openOn(copy, { anchoring: { anchor: { ...anchor, advance: async () => undefined } } })
      if (BigInt(at + 1) >= anchored) await (await opening).close()
      else await expect(opening).rejects.toThrowCode('ROLLED_BACK')
    }
    await log.close()
    expect((await anchor.read())!.index).toBe(10n)
  })

  it('is advanced by the first frame after everyMs has passed', async () => {
    const clock = manualClock()
    const anchor = memoryAnchor()
    const pace = { kind: 'lazy', frames: 1000, everyMs: 500, clock } as const
    const log = await createOn(crashDisk(), { anchoring: { anchor, pace } })
    await add(log, 'a')
    expect((await anchor.read())!.index).toBe(0n)
    await clock.advance(499)
    await add(log, 'b')
    expect((await anchor.read())!.index).toBe(0n)
    await clock.advance(1)
    await add(log, 'c')
    expect((await anchor.read())!.index).toBe(3n)
    await log.close()
  })

  it('is advanced to the end of the log before a snapshot is saved or segments are removed', async () => {
    const clock = manualClock()
    const anchor = memoryAnchor()
    const disk = crashDisk()
    const pace = { kind: 'lazy', frames: 1000, everyMs: 1e9, clock } as const
    const log = await createOn(disk, { anchoring: { anchor, pace }, segmentBytes: 300 })
    for (let nth = 0; nth < 12; nth += 1) await add(log, 'x'.repeat(60))
    await log.saveSnapshot({ index: 8n, term: 1n, data: utf8('state') })
    await log.compact(8n)
    await add(log, 'y')
    expect((await anchor.read())!.index).toBe(12n)
    // Simulate a crash here. The anchor lags behind, but its position is still in the log.
    const opened = await openOn(copyOf(disk), { anchoring: { anchor } })
    expect(opened.lastIndex).toBe(13n)
    await opened.close()
    await log.close().catch(() => undefined)
  })

  it('refuses invalid values of frames and everyMs', async () => {
    const clock = manualClock()
    for (const [frames, everyMs] of [
      [0, 1],
      [1.5, 1],
      [1, 0],
      [1, Number.NaN],
    ] as const) {
      const anchoring: Anchoring = { anchor: memoryAnchor(), pace: { kind: 'lazy', frames, everyMs, clock } }
      await expect(createOn(crashDisk(), { anchoring })).rejects.toThrow(RangeError)
    }
  })
})

describe('a quorum of anchors', () => {
  it('works while a majority answers, and detects a rollback with any majority', async () => {
    const peers = [fakePeer(), fakePeer(), fakePeer()]
    const { disk, old, log, anchoring } = await copiedLog(quorumAnchor(peers.map(({ anchor }) => anchor)))
    peers[0]!.wire = 'slow'
    await add(log, 'e')
    peers[0]!.wire = 'up'
    peers[1]!.wire = 'deaf'
    await add(log, 'f')
    await log.close()
    for (const away of peers) {
      for (const peer of peers) peer.wire = peer === away ? 'slow' : 'up'
      await expect(openOn(copyOf(old), { anchoring })).rejects.toThrowCode('ROLLED_BACK')
    }
    const again = await openOn(disk, { anchoring })
    expect(again.lastIndex).toBe(6n)
    await again.close()
  })

  it('stops the log when too few anchors answer', async () => {
    const peers = [fakePeer(), fakePeer(), fakePeer()]
    const { disk, log, anchoring } = await copiedLog(quorumAnchor(peers.map(({ anchor }) => anchor)))
    peers[0]!.wire = 'deaf'
    peers[2]!.wire = 'mute'
    await expect(add(log, 'e')).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    await log.close()
    await expect(openOn(copyOf(disk), { anchoring })).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    for (const peer of peers) peer.wire = 'up'
    await (await openOn(disk, { anchoring })).close()
  })

  it('detects a rollback although some anchors have lost the head or return an old head', async () => {
    const keepers = Array.from({ length: 5 }, () => headStore())
    const quorumOf = (members: readonly ReturnType<typeof headStore>[]): RollbackAnchor =>
      quorumAnchor(
        members.map((keeper) => fakePeer(keeper).anchor),
        { quorum: 4 },
      )
    const { old, log } = await copiedLog(quorumOf(keepers))
    const oldHeads = keepers[0]!.heads()
    await add(log, 'e')
    await log.close()
    // With a quorum of 4 out of 5, up to 2 * 4 - 5 - 1 = 2 anchors may be wrong.
    const turned = [headStore(), headStore({ heads: oldHeads }), ...keepers.slice(2)]
    await expect(openOn(old, { anchoring: { anchor: quorumOf(turned) } })).rejects.toThrowCode('ROLLED_BACK')
  })

  it('refuses a quorum that is no majority or too large, and an invalid number of anchors', () => {
    const anchors = Array.from({ length: 4 }, memoryAnchor)
    for (const quorum of [0, 2, 5, 2.5]) expect(() => quorumAnchor(anchors, { quorum })).toThrow(RangeError)
    expect(() => quorumAnchor([])).toThrow(RangeError)
    expect(() => quorumAnchor(Array.from({ length: 16 }, memoryAnchor))).toThrow(RangeError)
  })
})

describe('an anchor on a counter', () => {
  it('detects that the disk was rolled back together with the head file', async () => {
    const [counter, file] = [fakeCounter(), fakeFile()]
    const { old, log, anchoring } = await copiedLog(counted(counter, file))
    await log.close()
    for (const bytes of file.history.slice(0, -1)) {
      file.bytes = bytes
      await expect(openOn(copyOf(old), { anchoring })).rejects.toThrowCode('ROLLED_BACK')
    }
  })

  it('finishes an advance that was interrupted before or after the increment', async () => {
    const [counter, file] = [fakeCounter(), fakeFile()]
    const anchor = counted(counter, file)
    await anchor.advance(headAt(1n), null)
    for (const fail of ['before', 'after'] as const) {
      const before = (await anchor.read())!
      counter.fail = fail
      const head = headAt(before.count + 1n)
      await expect(anchor.advance(head, before)).rejects.toThrow()
      expect(await counted(counter, file).read()).toEqual(head)
      expect(await anchor.read()).toEqual(head)
    }
  })

  it('never uses one counter value for two heads', async () => {
    const [counter, file] = [fakeCounter(), fakeFile()]
    const anchor = counted(counter, file)
    counter.fail = 'before'
    await expect(anchor.advance(headAt(1n), null)).rejects.toThrow()
    await anchor.advance(headAt(2n), headAt(1n))
    file.bytes = file.history[0]!
    await expect(anchor.read()).rejects.toThrowCode('ROLLED_BACK')
  })

  it('refuses a changed file, a truncated file, and a replaced counter', async () => {
    const [counter, file] = [fakeCounter(), fakeFile()]
    await counted(counter, file).advance(headAt(1n), null)
    const good = file.bytes!
    for (let at = 0; at < good.length; at += 1) {
      file.bytes = good.slice()
      file.bytes[at]! ^= 1 << (at % 8)
      await expect(counted(counter, file).read()).rejects.toThrowCode('ANCHOR_MALFORMED')
      file.bytes = good.slice(0, at)
      await expect(counted(counter, file).read()).rejects.toThrowCode('ANCHOR_MALFORMED')
    }
    file.bytes = good
    await expect(counted(fakeCounter(3n), file).read()).rejects.toThrowCode('ROLLED_BACK')
    expect(await counted(counter, file).read()).toEqual(headAt(1n))
  })

  it('does not reveal its key when the anchor or its error is printed', async () => {
    const [counter, file] = [fakeCounter(), fakeFile()]
    const anchor = counted(counter, file)
    file.bytes = new Uint8Array(200)
    const error = await anchor.read().catch((caught: unknown) => caught)
    const printed = inspect([anchor, error], { depth: 9, showHidden: true })
    expect(printed).not.toContain(Buffer.from(COUNTER_KEY).toString('hex').slice(0, 16))
    expect(printed).not.toContain('92, 92, 92')
  })
})

describe('a head store and its remote anchor', () => {
  it('answer a caller only about the log of that caller', async () => {
    const keeper = headStore()
    const { encodeAnchorRequest } = await import('../../../../blocks/log/src/anchor/anchor-messages.ts')
    const nonce = new Uint8Array(16)
    const request = encodeAnchorRequest({ kind: 'advance', nonce, head: headAt(1n), after: null })
    await expect(keeper.answer(request, { clusterId: 'cluster-1', logId: 'node-2' })).rejects.toThrowCode('LOG_FOREIGN')
    const read = encodeAnchorRequest({ kind: 'read', nonce, clusterId: 'cluster-1', logId: LOG })
    await expect(keeper.answer(read, { clusterId: 'cluster-2', logId: LOG })).rejects.toThrowCode('LOG_FOREIGN')
    expect(keeper.heads()).toEqual([])
  })

  it('persist a head before they confirm it, and keep the old head if that fails', async () => {
    const kept: AnchorHead[] = []
    let full = false
    const keeper = headStore({
      keep: async (head) => {
        if (full) throw new Error('disk is full')
        kept.push(head)
      },
    })
    const { anchor } = fakePeer(keeper)
    await anchor.advance(headAt(1n), null)
    expect(kept).toEqual([headAt(1n)])
    full = true
    await expect(anchor.advance(headAt(2n), headAt(1n))).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    expect(keeper.heads()).toEqual([headAt(1n)])
  })

  it('store the heads of a limited number of logs', async () => {
    const heads = Array.from({ length: 1024 }, (_, nth) => headAt(1n, { logId: `other-${nth}` }))
    const { anchor } = fakePeer(headStore({ heads }))
    await expect(anchor.advance(headAt(1n), null)).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    expect(() => headStore({ heads: [...heads, headAt(1n)] })).toThrow(RangeError)
    expect(() => headStore({ heads: [headAt(1n), headAt(2n)] })).toThrow(RangeError)
  })

  it('refuse a head that is not a valid successor of the previous head', async () => {
    const { anchor } = fakePeer()
    await expect(anchor.advance(headAt(2n), headAt(2n))).rejects.toThrowCode('ANCHOR_UNREACHABLE')
    await expect(memoryAnchor().advance(headAt(2n), headAt(2n))).rejects.toThrow(RangeError)
    await expect(memoryAnchor().advance(headAt(3n, { epoch: 3 }), headAt(2n))).rejects.toThrow(RangeError)
  })

  it('refuse an answer that belongs to another request', async () => {
    const keeper = headStore()
    const { remoteAnchor } = await import('leastwise/raftlog/parts')
    const answers: Uint8Array[] = []
    const anchor = remoteAnchor({
      clusterId: 'cluster-1',
      logId: LOG,
      random: seededRandom(5),
      exchange: async (request) => {
        answers.push(await keeper.answer(request, { clusterId: 'cluster-1', logId: LOG }))
        return answers[0]!
      },
    })
    expect(await anchor.read()).toBeNull()
    await expect(anchor.read()).rejects.toThrowCode('ANCHOR_MALFORMED')
  })
})

describe('an anchor in a file', () => {
  it('detects the rollback of a log on a real disk', async () => {
    const [directory, elsewhere] = [tempDir(), tempDir()]
    const options = {
      directory: join(directory, 'log'),
      clusterId: 'cluster-1',
      logId: LOG,
      keys: fileKeyStore(join(directory, 'keys')),
      wrapper: clearWrapper,
      anchoring: { anchor: fileAnchor(join(elsewhere, 'head')) },
    }
    const log = await createLog(options)
    await add(log, 'a')
    await log.close()
    copyData(options.directory, join(directory, 'copy'))
    const again = await openLog(options)
    await add(again, 'b')
    await again.close()
    await (await openLog(options)).close()
    rmSync(options.directory, { recursive: true })
    copyData(join(directory, 'copy'), options.directory)
    chmodSync(options.directory, 0o700)
    await expect(openLog(options)).rejects.toThrowCode('ROLLED_BACK')
  })

  it(
    'refuses a file that others can write, a link, a directory, a pipe, and a file that is too large',
    requires('POSIX'),
    async () => {
      const directory = tempDir()
      const path = join(directory, 'head')
      await fileAnchor(path).advance(headAt(1n), null)
      chmodSync(path, 0o666)
      await expect(fileAnchor(path).read()).rejects.toThrowCode('DIRECTORY_UNSAFE')
      symlinkSync(path, join(directory, 'link'))
      await expect(fileAnchor(join(directory, 'link')).read()).rejects.toThrowCode('DIRECTORY_UNSAFE')
      await expect(fileAnchor(directory).read()).rejects.toThrowCode('ANCHOR_MALFORMED')
      // The pipe has no writer, so a blocking reader would wait forever.
      expect(spawnSync('mkfifo', [join(directory, 'pipe')]).status).toBe(0)
      await expect(fileAnchor(join(directory, 'pipe')).read()).rejects.toThrowCode('ANCHOR_MALFORMED')
      writeFileSync(join(directory, 'large'), new Uint8Array(5000))
      await expect(fileAnchor(join(directory, 'large')).read()).rejects.toThrowCode('ANCHOR_MALFORMED')
      await expect(headFile(join(directory, 'large')).load()).rejects.toThrowCode('ANCHOR_MALFORMED')
      await expect(fileAnchor(join(directory, 'none', 'head')).advance(headAt(1n), null)).rejects.toThrowCode(
        'DIRECTORY_UNWRITABLE',
      )
    },
  )
})
