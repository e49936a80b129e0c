import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import * as node from 'leastwise/raftlog/node/parts'
import * as pure from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { dataKeyCache } from '../../../../blocks/log/src/keys/node/data-key-cache.ts'
import { createSealedLog, openSealedLog } from '../../../../blocks/log/src/log/file-log.ts'
import { restoreBackup } from '../../../../blocks/log/src/log/restore-backup.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const MISSPELT = { sigal: 1 } as never
const noPieces = () => Readable.from([])

function newPlace() {
  const root = tempDir()
  const keys = node.fileKeyStore(join(root, 'keys'))
  return { directory: join(root, 'log'), clusterId: 'shop', logId: 'node-1', keys, wrapper: pure.clearWrapper }
}

describe('an unknown option', () => {
  it.each(
    Object.entries({
      ageWrapper: () => node.ageWrapper(MISSPELT),
      counterAnchor: () => pure.counterAnchor(MISSPELT),
      createBackup: () => pure.createBackup(pure.memoryLog(), MISSPELT),
      createLog: () => node.createLog(MISSPELT),
      createSealedLog: () => createSealedLog(MISSPELT),
      dataKeyCache: () => dataKeyCache(MISSPELT),
      headStore: () => pure.headStore(MISSPELT),
      inspectLog: () => pure.inspectLog(MISSPELT),
      kmsWrapper: () => node.kmsWrapper(MISSPELT),
      openEnvelope: () => pure.openEnvelope(MISSPELT),
      openLog: () => node.openLog(MISSPELT),
      openRaftStorage: () => node.openRaftStorage(MISSPELT),
      openSealedLog: () => openSealedLog(MISSPELT),
      passphraseWrapper: () => node.passphraseWrapper('six words that a machine chose', MISSPELT),
      quorumAnchor: () => pure.quorumAnchor([pure.memoryAnchor()], MISSPELT),
      remoteAnchor: () => pure.remoteAnchor(MISSPELT),
      repairDirectory: () => node.repairDirectory(MISSPELT),
      repairLog: () => pure.repairLog(MISSPELT),
      restoreBackup: () => restoreBackup(noPieces(), MISSPELT),
      restoreLog: () => node.restoreLog(noPieces(), MISSPELT),
      splitUnlockKey: () => pure.splitUnlockKey(new Uint8Array(32), MISSPELT),
      tpmCounter: () => node.tpmCounter(MISSPELT),
      verifyBackup: () => pure.verifyBackup(noPieces(), MISSPELT),
      verifyLog: () => pure.verifyLog(MISSPELT),
      webCryptoWrapper: () => node.webCryptoWrapper(MISSPELT),
    }),
  )('is refused by %s', async (name, call) => {
    await expect(async () => await call()).rejects.toThrow(`${name} has no option "sigal"`)
  })

  it('is refused by the methods of a log, which write nothing', async () => {
    await using onDisk = await node.createLog(newPlace())
    for (const log of [onDisk, pure.memoryLog()]) {
      const data = Uint8Array.of(1)
      const calls = [
        () => log.append([data], MISSPELT),
        () => log.installSnapshot({ index: 1n, term: 1n, data }, MISSPELT),
        () => log.entries(MISSPELT),
        () => log.rotateDek(MISSPELT),
        () => log.lock(pure.clearWrapper, MISSPELT),
      ]
      for (const call of calls) await expect(async () => await call()).rejects.toThrow('has no option "sigal"')
      expect(log.lastIndex).toBe(0n)
    }
  })
})

describe('a protection that would be absent', () => {
  it.each([
    [{ anchor: pure.memoryAnchor() }, 'has no option "anchor"'],
    [{ anchoring: undefined }, 'anchoring must be omitted or an object'],
    [{ anchoring: pure.memoryAnchor() }, 'anchoring has no option'],
    [{ anchoring: { anchor: undefined } }, 'anchor must be a rollback anchor'],
  ])('stops a log before it touches the disk, case %#', async (options, message) => {
    const place = newPlace()
    for (const open of [node.createLog, node.openLog])
      await expect(open({ ...place, ...(options as object) })).rejects.toThrow(message)
    expect(existsSync(place.directory)).toBe(false)
  })

  it('stops the check and the restore of a backup whose digest is undefined', async () => {
    const digest = undefined as never
    const message = 'digest must be omitted or a Uint8Array'
    await expect(pure.verifyBackup(noPieces(), { suite: node.nodeCipherSuite, digest })).rejects.toThrow(message)
    const options = { ...newPlace(), backupWrapper: pure.clearWrapper, digest }
    await expect(node.restoreLog(noPieces(), options)).rejects.toThrow(message)
  })
})
