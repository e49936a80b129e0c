import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openKeyFile } from 'leastwise/identity/node/parts'
import {
  createLog,
  fileKeyStore,
  nodeCipherSuite,
  nodeFiles,
  openLog,
  readBackupFile,
  restoreLog,
  systemRandom,
  writeBackupFile,
} from 'leastwise/raftlog/node/parts'
import { createBackup, type LogFiles, RaftLogError, type SealedLog, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { decodeKeyring, encodeKeyring, openKeyring } from '../../../../packages/raftlog/src/keys/keyring.ts'
import { wrapKeyring } from '../../../../test/packages/raftlog/support/stored-forms.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { createManagerKeys } from '../../../packages/manager/src/keys/manager-keys.ts'
import type { LeaderJobDependencies } from '../../../packages/manager/src/ports/engine.ts'
import type { ClusterStore } from '../../../packages/manager/src/state/store.ts'
import { createFileEngine } from '../../../packages/manager/src/stores/disk/file-engine.ts'
import { createSecretWithId } from '../../cluster/support/cluster-support.ts'

const full = (): never => {
  throw new RaftLogError('DISK_FULL', 'disk is full: a fault of this test')
}

/** A manager with its key file and its log, as it is before anybody locks it. */
async function setting(files?: LogFiles) {
  const { identity, orders } = await createNewCluster(Date.now())
  const root = tempDir()
  const file = await openKeyFile(join(root, 'node.key'))
  const content = { ...identity, companion: {} }
  await file.save(content, clearWrapper)
  const keys = createManagerKeys({ file, wrapper: clearWrapper, content })
  const place = { directory: join(root, 'log'), clusterId: 'cluster-1', logId: 'node-1' }
  const own = files === undefined ? {} : { files }
  const log = await createLog({ ...place, ...own, keys: keys.keyStore, wrapper: clearWrapper })
  const engine = createFileEngine(log, keys)
  const stop = new AbortController()
  const store = await engine.openStore({ signal: stop.signal, fail: () => undefined })
  await store.commit(() => orders)
  return { root, place, identity, log, engine, store, keys, file, stop }
}

/** What the background needs, and the codes that it announces. */
function work(store: ClusterStore) {
  const codes: unknown[] = []
  const announce: LeaderJobDependencies['announce'] = (event) => {
    codes.push('code' in event ? event.code : null)
  }
  const issuing = {
    issueAll: async () => {
      await Promise.resolve()
    },
  } as unknown as LeaderJobDependencies['issuing']
  return { codes, work: { store, announce, issuing, now: () => 0 } satisfies LeaderJobDependencies }
}

/** Everything that a log holds, as text. */
async function plainText(log: SealedLog): Promise<string> {
  const parts = [Buffer.from((await log.loadSnapshot())?.data ?? [])]
  for await (const { data } of log.entries({ from: log.firstIndex })) parts.push(Buffer.from(data))
  return parts.join('\n')
}

describe('a manager with a local state log', () => {
  it('a secret value that is no longer in use is erased from the state log files, and is absent from new backups', async () => {
    const { root, place, engine, store, log, stop } = await setting()
    const values = ['first-value', 'leaked-value', 'third-value'].map((text) => Buffer.from(text))
    const [, leaked, third] = values.map((value) => value.toString('base64')) as [string, string, string]
    await store.commit(() => [createSecretWithId('s1', 'db')])
    for (const value of values)
      await store.commit(() => [{ part: 'secrets', command: { type: 'update', id: 's1', value, now: 1 } }])
    await store.commit(() => [{ part: 'secrets', command: { type: 'retire', id: 's1', valueVersion: 3, now: 2 } }])
    expect(await plainText(log)).toContain(leaked)
    const files = (): Buffer =>
      Buffer.concat(
        readdirSync(place.directory, { withFileTypes: true })
          .filter((entry) => entry.isFile() && !entry.name.endsWith('.sock'))
          .map(({ name }) => readFileSync(join(place.directory, name))),
      )
    const sealed = files()

    await engine.erase({ snapshot: store.snapshot })
    expect(await plainText(log)).toContain(third)
    expect(await plainText(log)).not.toContain(leaked)
    // Nor is anything of what was sealed before there, whoever has the key of then.
    const left = files()
    const blocks = Array.from({ length: sealed.length >> 6 }, (_, at) => sealed.subarray(at << 6, (at + 1) << 6))
    const secret = blocks.filter((block) => new Set(block).size > 32)
    expect(secret.length).toBeGreaterThan(10)
    expect(secret.filter((block) => left.includes(block))).toEqual([])

    const backupWrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
    const { clusterId, logId } = place
    const backup = createBackup(log, {
      ...{ clusterId, logId, wrapper: backupWrapper, suite: nodeCipherSuite, random: systemRandom, now: 3 },
    })
    await writeBackupFile(join(root, 'backup'), backup)
    const target = { clusterId, logId, directory: join(root, 'restored'), keys: fileKeyStore(join(root, 'ring')) }
    await restoreLog(readBackupFile(join(root, 'backup')), { ...target, wrapper: backupWrapper, backupWrapper })
    const restored = await openLog({ ...target, wrapper: backupWrapper })
    expect(await plainText(restored)).toContain(third)
    expect(await plainText(restored)).not.toContain(leaked)
    await restored.close()
    stop.abort()
    await engine.close()
  })

  it('if the disk fails after autolock has encrypted the key file, the manager restarts with the new unlock key and completes autolock', async () => {
    const files = nodeFiles(join(tempDir(), 'log'))
    let isLocking = false
    const rename = async (from: string, to: string): Promise<void> => {
      // The first file that gets its name once the key file says which ones count.
      if (isLocking && from.endsWith('.next')) full()
      await files.rename(from, to)
    }
    const { engine, identity, keys, file, store, stop, place } = await setting({ ...files, rename })
    const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
    isLocking = true
    expect(await engine.lock(wrapper, { identity, snapshot: store.snapshot })).toBe('DISK_FULL')
    expect(keys.locked()).toBe(true)
    stop.abort()
    await engine.close()

    const kept = await file.load(wrapper)
    expect(kept?.certificateChain).toEqual(identity.certificateChain)
    const again = createManagerKeys({ file, wrapper, content: kept! })
    const log = await openLog({ ...place, files, keys: again.keyStore, wrapper })
    const opened = await createFileEngine(log, again).openStore({ signal: stop.signal, fail: () => undefined })
    expect(opened.state()).toEqual(store.state())
    expect((await files.list()).filter((name) => name.endsWith('.next'))).toEqual([])
    await log.close()
  })

  it('autolock stays off if the snapshot or the key file cannot be written while autolock is being turned on', async () => {
    const { engine, identity, keys, log, store, stop } = await setting()
    const broken = { id: 'broken', wrap: full, unwrap: () => null }
    await expect(engine.lock(broken, { identity, snapshot: store.snapshot })).rejects.toThrowCode('DISK_FULL')
    const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
    await expect(engine.lock(wrapper, { identity, snapshot: full })).rejects.toThrowCode('DISK_FULL')
    expect([keys.locked(), log.rotating]).toEqual([false, false])
    stop.abort()
    await engine.close()
  })

  it('completes a data key rotation that release 0.1 left unfinished', async () => {
    const { engine, keys, store, place, stop } = await setting()
    stop.abort()
    await engine.close()
    const { current } = await openKeyring(decodeKeyring((await keys.keyStore.load())!), clearWrapper, nodeCipherSuite)
    const pending = { id: '', dek: systemRandom.bytes(32) }
    const ring = await wrapKeyring({ current, pending }, clearWrapper, nodeCipherSuite)
    await keys.keyStore.save(encodeKeyring(ring), clearWrapper)

    const log = await openLog({ ...place, keys: keys.keyStore, wrapper: clearWrapper })
    expect(log.rotating).toBe(true)
    const started = createFileEngine(log, keys)
    const stopNext = new AbortController()
    const opened = await started.openStore({ signal: stopNext.signal, fail: () => undefined })
    const { codes, work: parts } = work(opened)
    const background = started.background(parts, { signal: stopNext.signal })
    await expect.poll(() => log.rotating, { timeout: 20_000 }).toBe(false)
    expect(codes).toEqual([])
    expect(opened.state()).toEqual(store.state())
    stopNext.abort()
    await background.catch(() => undefined)
    await started.close()
  })
})
