import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { fileKeyStore } from '@leastwise/raftlog/node/file-key-store.ts'
import { clearWrapper, openEnvelope } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

const [ONE, TWO] = [Uint8Array.of(1), Uint8Array.of(2)]

describe('a key file that several stores share', () => {
  it('gives the same keys to envelopes that create them, or change their unlock key, at once', async () => {
    const path = join(tempDir(), 'keys')
    const fixed = { clusterId: 'shop', logId: 'rows', suite: nodeCipherSuite, random: systemRandom, create: true }
    const open = async (unlockKey: string[]) => await openEnvelope({ ...fixed, keys: fileKeyStore(path), unlockKey })
    const [next, previous] = [generateUnlockKey(), generateUnlockKey()]
    const first = await Promise.all([1, 2, 3].map(async () => await open([previous])))
    const second = await Promise.all([1, 2, 3].map(async () => await open([next, previous])))
    const later = await open([next])
    for (const envelope of [...first, ...second])
      expect(later.decrypt('row', envelope.encrypt('row', ONE))).toEqual(ONE)
  })

  it('opens again with the unlock key of the call, which the application has wiped since', async () => {
    const path = join(tempDir(), 'keys')
    const fixed = { clusterId: 'shop', logId: 'rows', suite: nodeCipherSuite, random: systemRandom, create: true }
    const unlockKey = Buffer.from(generateUnlockKey())
    const openings = [1, 2, 3].map(async () => await openEnvelope({ ...fixed, keys: fileKeyStore(path), unlockKey }))
    unlockKey.fill(0)
    await expect(Promise.all(openings)).resolves.toHaveLength(3)
  })

  it('refuses a save over the keys of another store, also if it is repeated', async () => {
    const path = join(tempDir(), 'keys')
    const stale = fileKeyStore(path)
    await stale.load()
    await fileKeyStore(path).save(ONE, clearWrapper)
    await expect(stale.save(TWO, clearWrapper)).rejects.toThrowCode('LOG_BUSY')
    await expect(stale.save(TWO, clearWrapper)).rejects.toThrowCode('LOG_BUSY')
    expect(await stale.load()).toEqual(ONE)
    rmSync(path)
    await stale.save(TWO, clearWrapper)
  })

  it('removes the temporary file of a killed writer, and no file of other keys', async () => {
    const path = join(tempDir(), 'keys')
    for (const ending of ['.tmp.0123456789abcdef', '2.tmp.0123456789abcdef', '.tmp.old'])
      writeFileSync(path + ending, '')
    await fileKeyStore(path).save(ONE, clearWrapper)
    expect(readdirSync(dirname(path)).sort()).toEqual(['keys', 'keys.tmp.old', 'keys2.tmp.0123456789abcdef'])
  })
})
