import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { generateUnlockKey, openJournal, openRaftStorage, systemRandom } from 'leastwise/raftlog/node'
import { acceptRolledBackLog, memoryAnchor, type SealedLog, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn } from '../support/log-support.ts'

const [former, next] = [generateUnlockKey(), generateUnlockKey()]

function withBadBit(bytes: Uint8Array): Uint8Array {
  const at = bytes.findLastIndex((byte) => byte !== 0) - 20
  return bytes.with(at, bytes[at]! ^ 1)
}

/** Copies an open log as a kill leaves it. The last frame of the segment at the position `damaged` gets a bad bit. */
function afterKill(directory: string, damaged?: number): string {
  const copy = tempDir()
  cpSync(directory, copy, { recursive: true, filter: (path) => !path.slice(directory.length).includes('LOCK') })
  if (damaged === undefined) return copy
  const path = `${copy}/log/${readdirSync(`${copy}/log`)
    .filter((name) => name.endsWith('.log'))
    .at(damaged)}`
  writeFileSync(path, withBadBit(readFileSync(path)))
  return copy
}

it('a journal does not take a bad bit in the events before a key change for an interrupted write', async () => {
  const options = { directory: tempDir(), initial: 0, evolve: (count: number) => count + 1 }
  const first = await openJournal({ ...options, unlockKey: former })
  await Promise.all(Array.from({ length: 200 }, async (_, at) => await first.append(at)))
  await first.close()
  await using _running = await openJournal({ ...options, unlockKey: [next, former] })
  const opening = openJournal({ ...options, directory: afterKill(options.directory, 0), unlockKey: next })
  await expect(opening).rejects.toHaveProperty('code', expect.stringMatching(/^RECORD_/))
})

it('a Raft storage drops a damaged write after a key change with a warning, and keeps the earlier ones', async () => {
  const [directory, warnings] = [tempDir(), collectWarnings('LEASTWISE_LOG_REPAIRED')]
  await using storage = await openRaftStorage({ directory, unlockKey: former })
  await storage.save({
    hardState: { term: 1, vote: 'a', commit: 0 },
    entries: [{ index: 1, term: 1, data: Uint8Array.of(1) }],
  })
  await storage.lock({ unlockKey: next })
  await storage.save({ hardState: { term: 2, vote: 'b', commit: 0 } })
  await using intact = await openRaftStorage({ directory: afterKill(directory), unlockKey: next })
  expect([intact.hardState.vote, warnings().length]).toEqual(['b', 0])
  await using repaired = await openRaftStorage({ directory: afterKill(directory, -1), unlockKey: next })
  expect([repaired.hardState.vote, repaired.lastIndex, warnings().length]).toEqual(['a', 1, 1])
})

describe('an anchor', () => {
  const wrapper = unlockKeyWrapper(new Uint8Array(32).fill(1), systemRandom)
  async function grow(log: SealedLog): Promise<void> {
    await log.append([Uint8Array.of(1)])
    await log.saveSnapshot({ index: log.lastIndex, term: 1n, data: Uint8Array.of(1) })
    await log.append([Uint8Array.of(2)])
  }

  it('accepts its log after any of its updates was lost during the first lock', async () => {
    for (let [updates, isDone] = [0, false]; !isDone; updates += 1) {
      const [disk, anchor] = [crashDisk(), memoryAnchor()]
      let left = Infinity
      const advance: typeof anchor.advance = async (...given) => {
        if ((left -= 1) < 0) throw new Error('the anchor is down')
        await anchor.advance(...given)
      }
      const log = await createOn(disk, { anchoring: { anchor: { read: anchor.read, advance } } })
      await grow(log)
      const ring = disk.ring()
      left = updates
      isDone = await log.rewrap(wrapper).then(
        () => true,
        () => false,
      )
      await using again = await openOn(disk.afterCrash('kept', 1), {
        anchoring: { anchor },
        ...(disk.ring() !== ring && { wrapper }),
      })
      expect([again.lastIndex, updates < 10]).toEqual([2n, true])
    }
  })

  it('refuses an older copy after a key change, and a fork whose first segment has the next number', async () => {
    const [disk, anchoring] = [crashDisk(), { anchor: memoryAnchor() }]
    await using log = await createOn(disk, { anchoring })
    await grow(log)
    await log.rewrap(wrapper)
    const [older, forked] = [disk.afterCrash('kept', 1), disk.afterCrash('kept', 1)]
    await log.append([Uint8Array.of(3)])
    const fork = await openOn(forked, { wrapper })
    await fork.saveSnapshot({ index: 2n, term: 1n, data: Uint8Array.of(2) })
    await fork.compact(2n)
    await grow(fork)
    await fork.close()
    for (const copy of [older, forked])
      await expect(openOn(copy, { wrapper, anchoring })).rejects.toThrowCode('ROLLED_BACK')
  })

  it('is added to a log with damage in a segment before its snapshot', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await grow(log)
    await log.close()
    const [name, { bytes }] = [...disk.contents][0]!
    disk.put(name, withBadBit(bytes))
    await using again = await openOn(disk, { anchoring: { anchor: memoryAnchor(), [acceptRolledBackLog]: 1 } })
    expect(again.lastIndex).toBe(2n)
  })
})
