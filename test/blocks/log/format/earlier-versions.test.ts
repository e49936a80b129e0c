import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeCipherSuite } from 'leastwise/raftlog/node'
import { clearWrapper, type KeyWrapper, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { openSealedLog } from '../../../../blocks/log/src/log/file-log.ts'
import { decodeKeyring, encodeKeyring, openKeyring } from '../../../../packages/raftlog/src/keys/keyring.ts'
import { wrapKeyring } from '../../../packages/raftlog/support/stored-forms.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { type CrashDisk, crashDisk } from '../support/crash-disk.ts'
import { partsOn, readAll, utf8 } from '../support/log-support.ts'

interface Stored {
  readonly clusterId: string
  readonly logId: string
  readonly clearRing: string
  readonly lockedRing?: string
  readonly unlockKey?: string
  readonly files: Readonly<Record<string, string>>
  readonly entries: readonly string[]
}

const unhex = (digits: string): Uint8Array => new Uint8Array(Buffer.from(digits, 'hex'))

/** The stored directories of release 0.1 that open without an error. */
const STORED: readonly (readonly [string, Stored])[] = ['directory', 'follower', 'ahead', 'over'].flatMap((name) => {
  const path = join(import.meta.dirname, `../../../vectors/raftlog/0.1/${name}.json`)
  const stored = JSON.parse(readFileSync(path, 'utf8')) as Stored & { readonly states?: readonly Partial<Stored>[] }
  const states = (stored.states ?? [{}]) as readonly (Partial<Stored> & { readonly code?: string | null })[]
  return states
    .filter(({ code }) => code === undefined || code === null)
    .map((state, nth) => [`${name} ${nth}`, { ...stored, ...state }] as const)
})

const diskOf = ({ files }: Stored, ring: Uint8Array): CrashDisk => {
  const disk = crashDisk({ ring })
  for (const [name, bytes] of Object.entries(files)) disk.put(name, unhex(bytes))
  return disk
}
const lock = unlockKeyWrapper(new Uint8Array(32).fill(0x77), seededRandom(77))
const snapshot = (atLeast: bigint) => ({ index: atLeast, term: 1n, data: utf8('state') })

describe.each(STORED)('the directory "%s" of release 0.1', (_, stored) => {
  const { clusterId, logId, entries } = stored
  const first = BigInt(entries[0]!.split(':')[0]!)
  const open = async (disk: CrashDisk, wrapper: KeyWrapper = clearWrapper) =>
    await openSealedLog(partsOn(disk, { clusterId, logId, wrapper }))

  it('opens with all its entries, and accepts appends', async () => {
    const disk = diskOf(stored, unhex(stored.clearRing))
    const log = await open(disk)
    expect(await readAll(log, first)).toEqual(entries)
    await log.append([utf8('more')])
    await log.close()
    const again = await open(disk)
    expect((await readAll(again, first)).slice(0, -1)).toEqual(entries)
  })

  it('gets a key ring that is bound to its log when it is locked, and keeps all entries', async () => {
    const disk = diskOf(stored, unhex(stored.clearRing))
    expect(decodeKeyring(disk.ring()!).isBound).toBeUndefined()
    const log = await open(disk)
    await log.rewrap(lock)
    await log.close()
    expect(decodeKeyring(disk.ring()!).isBound).toBe(true)
    const again = await open(disk, lock)
    expect(await readAll(again, first)).toEqual(entries)
    await again.close()
    await expect(openSealedLog(partsOn(disk, { clusterId, logId: 'other', wrapper: lock }))).rejects.toThrowCode(
      'LOG_FOREIGN',
    )
  })

  it('opens with the two keys of an unfinished rotation, and the next rotation finishes it', async () => {
    const { current } = await openKeyring(decodeKeyring(unhex(stored.clearRing)), clearWrapper, nodeCipherSuite)
    const pending = { id: '', dek: seededRandom(5).bytes(32) }
    const ring = await wrapKeyring({ current, pending }, clearWrapper, nodeCipherSuite)
    const disk = diskOf(stored, encodeKeyring(ring))
    const log = await open(disk)
    expect(log.rotating).toBe(true)
    expect(await readAll(log, first)).toEqual(entries)
    await log.append([utf8('more')])
    await log.rotateDek({ snapshot: (index) => ({ ...snapshot(index), term: log.lastTerm }) })
    expect(log.rotating).toBe(false)
    expect(decodeKeyring(disk.ring()!)).toMatchObject({ isBound: true, pending: null })
    const end = log.lastIndex
    await log.close()
    const again = await open(disk)
    expect(again.lastIndex).toBe(end)
  })
})
