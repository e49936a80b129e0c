import fs from 'node:fs'
import { open } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { clearWrapper } from 'leastwise/raftlog'
import { fileKeyStore } from 'leastwise/raftlog/node'
import { type LogFiles, memoryAnchor } from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { flusher } from '../../../../blocks/log/src/disk/flush.ts'
import { nodeFiles } from '../../../../blocks/log/src/disk/node-files.ts'
import { putMark, takeMark } from '../../../../blocks/log/src/files/restore-mark.ts'
import { openLogInDirectory } from '../../../../blocks/log/src/open/log-in-directory.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { recordFlushes } from '../../../support/recorded-flushes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { type CrashDisk, crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const snapshotAt = (index: bigint) => ({ index, term: 1n, data: utf8('state') })
const filesOf = ({ contents }: CrashDisk) =>
  Object.fromEntries([...contents].map(([name, { bytes }]) => [name, Buffer.from(bytes).toString('base64')]))
const expectDurable = (disk: CrashDisk): void => expect(filesOf(disk.afterCrash('dropped', 1))).toEqual(filesOf(disk))

describe('a power failure changes no file of a log', () => {
  it.each([undefined, 16_384])('after any call has resolved, with a preallocation of %s bytes', async (stepBytes) => {
    const disk = crashDisk({ stepBytes })
    const log = await createOn(disk)
    const append = async () => await log.append([utf8('a')])
    for (const call of [
      append,
      async () => await log.saveSnapshot(snapshotAt(1n)),
      async () => await log.compact(1n),
      async () => await log.rotateDek({ snapshot: async () => snapshotAt(1n) }),
      async () => await log.installSnapshot(snapshotAt(9n)),
      append,
      async () => await log.close(),
    ]) {
      await call()
      expectDurable(disk)
    }
  })

  it('when a change of the data key begins to give the new files their names', async () => {
    const disk = crashDisk()
    const check = vi.fn<() => void>().mockImplementationOnce(() => expectDurable(disk))
    const rename: LogFiles['rename'] = async (from, to) => {
      if (from.endsWith('.next')) check()
      await disk.files.rename(from, to)
    }
    await using log = await createOn(disk, { files: { ...disk.files, rename } })
    await log.append([utf8('a')])
    await log.rotateDek({ snapshot: async () => snapshotAt(1n) })
    expect(check).toHaveReturned()
  })

  it('after it has opened with an anchor, although a killed process had not flushed the directory', async () => {
    const [disk, anchoring] = [crashDisk(), { anchor: memoryAnchor() }]
    await (await createOn(disk, { anchoring, files: { ...disk.files, syncDirectory: async () => undefined } })).close()
    await using _log = await openOn(disk, { anchoring })
    expectDurable(disk)
  })

  it('after it has opened, although a killed process had not flushed its last entry', async () => {
    const disk = crashDisk()
    const create: LogFiles['create'] = async (name) => ({
      ...(await disk.files.create(name)),
      sync: async () => undefined,
    })
    const killed = await createOn(disk, { files: { ...disk.files, create } })
    await killed.append([utf8('a')])
    await killed.close()
    // A killed process does not begin the empty segment.
    await disk.files.remove('00000000000000000002.log')
    await disk.files.syncDirectory()
    await using _log = await openOn(disk)
    expectDurable(disk)
  })

  it('after the mark of a restore was set or removed', async () => {
    const disk = crashDisk()
    await putMark(disk.files, 'text')
    expectDurable(disk)
    await takeMark(disk.files)
    expectDurable(disk)
  })
})

it('a log flushes a snapshot before it holds back appends, so that a failed flush does not stop it', async () => {
  const disk = crashDisk()
  const create: LogFiles['create'] = async (name) => ({
    ...(await disk.files.create(name)),
    ...(name.includes('.snap') && { sync: async () => await Promise.reject(new Error('no room')) }),
  })
  await using log = await createOn(disk, { files: { ...disk.files, create } })
  await log.append([utf8('a')])
  await expect(log.saveSnapshot(snapshotAt(1n))).rejects.toThrow()
  await log.append([utf8('b')])
  expect(await readAll(log)).toHaveLength(2)
})

describe('a log on disk', requires('Linux'), () => {
  it('flushes the parent of its directory, its names, its data and each truncation', async () => {
    const root = tempDir()
    const [flushes, files] = [await recordFlushes(root), nodeFiles(`${root}/log`)]
    await files.enter({ create: true })
    expect(flushes()).toEqual(['/: log'])
    const handle = await files.create('file')
    onTestFinished(handle.close)
    await files.syncDirectory()
    expect(flushes()).toEqual(['/log: file'])
    await handle.append([utf8('abc')], 2)
    await handle.sync()
    expect(flushes()).toEqual(['/log/file: 5'])
    await handle.ahead?.cut()
    expect(flushes()).toEqual(['/log/file: 3'])
    await files.truncate('file', 1)
    expect(flushes()).toEqual(['/log/file: 1'])
  })

  it('flushes the directory of a key file when it loads the keys, because the last save may have been cut', async () => {
    const root = tempDir()
    await fileKeyStore(`${root}/keys`).save(utf8('ring'), clearWrapper)
    const flushes = await recordFlushes(root)
    await fileKeyStore(`${root}/keys`).load()
    expect(flushes()).toEqual(['/: keys'])
  })

  it('saves a key file again after a save that has overlapped the flush of a load', async () => {
    const keys = fileKeyStore(`${tempDir()}/keys`)
    await keys.save(utf8('a'), clearWrapper)
    const flushing = Promise.withResolvers<fs.NoParamCallback>()
    const fsync = vi.spyOn(fs, 'fsync').mockImplementationOnce((_, done) => flushing.resolve(done))
    syncBuiltinESMExports()
    onTestFinished(() => {
      fsync.mockRestore()
      syncBuiltinESMExports()
    })
    const loading = keys.load()
    const finishFlush = await flushing.promise
    await keys.save(utf8('b'), clearWrapper)
    finishFlush(null)
    await loading
    await keys.save(utf8('c'), clearWrapper)
    expect(await keys.load()).toEqual(utf8('c'))
  })

  it('loads a key file even if its directory cannot be flushed', async () => {
    const keys = fileKeyStore(`${tempDir()}/keys`)
    await keys.save(utf8('ring'), clearWrapper)
    fakeFs('openSync', () => {
      throw Object.assign(new Error('i/o error'), { code: 'EIO' })
    })
    expect(await keys.load()).toEqual(utf8('ring'))
  })

  it('flushes each time, whether on the thread pool or not', async () => {
    const root = tempDir()
    const [flushes, flush] = [await recordFlushes(root), flusher({ now: () => 0, idleMs: () => 0 })]
    await using file = await open(`${root}/file`, 'w')
    for (let count = 0; count < 10; count += 1) await flush(file.fd)
    expect(flushes()).toHaveLength(10)
  })

  it('flushes the mark of its creation first, the removal of that mark last, and the write that tests a full disk', async () => {
    const directory = tempDir()
    const flushes = await recordFlushes(directory)
    const disk = await openLogInDirectory('journal', { directory })
    onTestFinished(async () => await disk.log.close())
    const all = flushes()
    expect([all[0], all.at(-1)]).toEqual(['/: creating log', '/: keys log'])
    await disk.testWrite()
    expect(flushes()).toEqual(['/log.test: 131072'])
  })
})
