import { webcrypto } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  createLog,
  fileKeyStore,
  headFile,
  nodeCipherSuite,
  systemRandom,
  webCryptoWrapper,
} from 'leastwise/raftlog/node/parts'
import {
  clearWrapper,
  combineShares,
  counterAnchor,
  createBackup,
  derivedKeyWrapper,
  memoryLog,
  type SealedLog,
  unlockKeyWrapper,
} from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { encodeAnchorAnswer, encodeAnchorRequest } from '../../../../blocks/log/src/anchor/anchor-messages.ts'
import { dekId } from '../../../../packages/raftlog/src/format/data-key.ts'
import { encodeKeyring } from '../../../../packages/raftlog/src/keys/keyring.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { crashDisk } from '../../log/support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../../log/support/log-support.ts'

/** Values that have the right length, but are not bytes. */
const notBytes = (length: number): readonly unknown[] => [
  '1'.repeat(length),
  Array.from({ length }, () => 256),
  new Uint16Array(length),
  new DataView(new ArrayBuffer(length)),
  undefined,
]
const NOT_STRINGS = [1, ['a'], utf8('a'), undefined]

const key = new Uint8Array(32).fill(1)
const wrapper = unlockKeyWrapper(key, systemRandom)
const { subtle } = webcrypto
const aesKey = await subtle.generateKey({ name: 'AES-GCM', length: 256 }, false, ['encrypt', 'decrypt'])
const backup = { clusterId: 'a', logId: 'a', wrapper, suite: nodeCipherSuite, random: systemRandom, now: 1 }
const backUp = async (more: object): Promise<unknown> => await createBackup(memoryLog(), { ...backup, ...more }).next()
const counter = { read: async () => await Promise.resolve(0n), increment: async () => await Promise.resolve() }

describe('a value of a wrong type from plain JavaScript', () => {
  it.each<readonly [string, (value: never) => unknown, readonly unknown[]]>([
    ['clearWrapper.wrap', clearWrapper.wrap, notBytes(32)],
    ['unlockKeyWrapper', (value) => unlockKeyWrapper(value, systemRandom), notBytes(32)],
    ['the wrap of an unlock key', wrapper.wrap, notBytes(32)],
    ['the wrap of a derived key', derivedKeyWrapper(key, systemRandom).wrap, notBytes(32)],
    ['the wrap of a Web Crypto key', webCryptoWrapper({ subtle, key: aesKey, name: 'a' }).wrap, notBytes(32)],
    ['webCryptoWrapper', (name) => webCryptoWrapper({ subtle, key: aesKey, name }), NOT_STRINGS],
    ['dekId', (value) => dekId(value, nodeCipherSuite), notBytes(32)],
    ['nodeCipherSuite.aead', nodeCipherSuite.aead, notBytes(32)],
    ['combineShares', (value) => combineShares([value]), NOT_STRINGS],
    [
      'counterAnchor',
      (value) => counterAnchor({ counter, file: headFile('a'), key: value, suite: nodeCipherSuite }),
      notBytes(32),
    ],
    [
      'encodeKeyring',
      (id) => encodeKeyring({ wrapperId: 'a', current: { id, wrapped: key }, pending: null }),
      notBytes(16).slice(0, 3),
    ],
    [
      'encodeAnchorRequest',
      (nonce) => encodeAnchorRequest({ kind: 'read', nonce, clusterId: 'a', logId: 'a' }),
      notBytes(16).slice(0, 3),
    ],
    [
      'encodeAnchorAnswer',
      (kind) => encodeAnchorAnswer({ kind, nonce: key.subarray(16), stored: null }),
      ['other', undefined],
    ],
    ['the time of a backup', async (now) => await backUp({ now }), [new Date(0), '1', undefined]],
    ['the end of a backup', async (upTo) => await backUp({ upTo }), [0, '0']],
    ['a companion of a backup', async (bytes) => await backUp({ companions: [{ name: 'a', bytes }] }), notBytes(4)],
    ['fileKeyStore', fileKeyStore, NOT_STRINGS],
    [
      'the save of a key file',
      async (value) => await fileKeyStore(join(tempDir(), 'keys')).save(value, wrapper),
      notBytes(4),
    ],
  ])('gives a TypeError in %s', async (_name, call, values) => {
    for (const value of values) await expect(Promise.resolve(value as never).then(call)).rejects.toThrow(TypeError)
  })

  it('creates no log', async () => {
    const directory = join(tempDir(), 'log')
    const options = { directory, clusterId: 'a', logId: 'a', keys: fileKeyStore(`${directory}-keys`), wrapper }
    for (const wrong of [
      { logId: ['a'] },
      { logId: undefined },
      { clusterId: null },
      { wrapper: 'SWMKEY-1-' },
      { wrapper: key },
    ])
      await expect(createLog({ ...options, ...wrong } as never)).rejects.toThrow(TypeError)
    expect(existsSync(directory)).toBe(false)
  })

  it('changes nothing in an open log, and the log still works', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    const calls: readonly ((open: SealedLog) => Promise<unknown>)[] = [
      async (open) => await open.append(['1234' as never]),
      ...[['a'], undefined].map(
        (vote) => async (open: SealedLog) => await open.saveState({ term: 1n, vote: vote as never, commit: 0n }),
      ),
      async (open) => await open.saveSnapshot({ index: 1n, term: 1n, data: '1234' as never }),
      async (open) =>
        await open.installSnapshot(
          { index: 9n, term: 1n, data: key },
          { state: { term: 1, vote: null, commit: 9 } as never },
        ),
      async (open) => await open.rewrap('SWMKEY-1-' as never),
      async (open) => await Promise.resolve().then(() => open.entries({ to: '1' as never })),
    ]
    for (const call of calls) await expect(call(log)).rejects.toThrow(TypeError)
    await log.append([utf8('b')])
    await log.close()
    await using again = await openOn(disk)
    expect([await readAll(again), again.state, again.snapshotAt]).toEqual([['1:1:a', '2:1:b'], null, null])
  })
})

describe('a value from plain JavaScript that converts without loss', () => {
  it('is taken as the end of a read, and as a vote', async () => {
    await using onDisk = await createOn(crashDisk())
    for (const log of [onDisk, memoryLog()]) {
      await log.append([utf8('a'), utf8('b')])
      await log.saveState({ term: 1n, vote: 2 as never, commit: 0n })
      const countUpTo = async (to: number): Promise<number> => {
        let count = 0
        for await (const _ of log.entries({ to: to as never })) count += 1
        return count
      }
      expect([await countUpTo(Infinity), await countUpTo(1), String(log.state?.vote)]).toEqual([2, 1, '2'])
    }
  })

  it.each([[[...key]], [key.buffer]])('is taken as bytes (%#)', async (bytes) => {
    expect(await clearWrapper.wrap(bytes as never)).toEqual(await clearWrapper.wrap(key))
    expect(dekId(bytes as never, nodeCipherSuite)).toEqual(dekId(key, nodeCipherSuite))
    await backUp({ companions: [{ name: 1, bytes }] })
  })
})
