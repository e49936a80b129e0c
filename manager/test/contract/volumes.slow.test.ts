import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'
import { type Manager, openJournal, openManager, openNode } from 'leastwise'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { ClusterError } from '../../packages/contract/src/errors.ts'
import { prepareDataDirectory } from '../../packages/contract/src/system/files/data-directory.ts'
import { readPrivateFile } from '../../packages/contract/src/system/files/own-file.ts'
import { readSecretFile } from '../../packages/contract/src/system/files/read-file.ts'
import { NOBODY } from '../cluster/support/cluster-processes.ts'

const modeOf = (path: string): number => statSync(path).mode & 0o7777

function directoryWith(mode: number, ...files: readonly string[]): string {
  const path = join(tempDir(), 'data')
  mkdirSync(path)
  for (const file of files) writeFileSync(join(path, file), '', { mode: 0o600 })
  chmodSync(path, mode)
  return path
}

/** Does to a volume what Kubernetes does at each mount with `fsGroup`. */
function applyFsGroup(path: string): void {
  execFileSync('chmod', ['-R', 'g+rwX', path])
  execFileSync('find', [path, '-type', 'd', '-exec', 'chmod', 'g+s', '{}', '+'])
}

function watchWarnings(): () => readonly string[] {
  const spy = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => {
    spy.mockRestore()
  })
  return () => spy.mock.calls.map(([message]) => String(message))
}

async function joinOptions(manager: Manager, directory: string) {
  const { token } = await manager.tokens.create({ role: 'worker' })
  return { directory, managers: [manager.address], token }
}

const counter = { initial: 0, evolve: (sum: number, add: number) => sum + add }

describe('a data directory', () => {
  it.each([0o755, 0o777, 0o2770])('an empty directory with mode %o is changed to mode 0700', (mode) => {
    const path = directoryWith(mode, 'lost+found')
    prepareDataDirectory(path)
    expect(modeOf(path)).toBe(0o700)
  })

  it('missing parent directories are created, and are removed again if startup fails', async () => {
    const root = tempDir()
    const directory = join(root, 'a', 'b', 'c')
    await expect(openNode({ directory, managers: ['127.0.0.1:9'] })).rejects.toMatchObject({ code: 'TOKEN_NEEDED' })
    expect(readdirSync(root)).toEqual([])
    prepareDataDirectory(directory)
    expect([modeOf(join(root, 'a')), modeOf(directory)]).toEqual([0o700, 0o700])
  })

  it("a directory that contains another program's files causes a warning, and the directory's mode is not changed", () => {
    const warnings = watchWarnings()
    const path = directoryWith(0o755, 'notes')
    chmodSync(join(path, 'notes'), 0o660)
    prepareDataDirectory(path, 'node')
    expect([modeOf(path), modeOf(join(path, 'notes'))]).toEqual([0o755, 0o660])
    expect(warnings()).toEqual([expect.stringContaining(path)])
  })

  it('refuses a non-empty directory that all users can write to, and does not change the directory', () => {
    const path = directoryWith(0o777, 'node.key')
    expect(() => prepareDataDirectory(path, 'node')).toThrowCode('DATA_DIRECTORY_OPEN')
    expect(modeOf(path)).toBe(0o777)
  })

  it(
    'refuses a directory that contains a file owned by another user of the same group (needs root)',
    requires('root'),
    () => {
      const path = directoryWith(0o2770, 'managers.json')
      chownSync(join(path, 'managers.json'), NOBODY, NOBODY)
      expect(() => prepareDataDirectory(path, 'node')).toThrowCode('DATA_DIRECTORY_FOREIGN')
      expect(() => prepareDataDirectory(path, 'node')).toThrowCode('DATA_DIRECTORY_FOREIGN')
    },
  )

  it('a data directory can be reopened after Kubernetes applies fsGroup, unless the key file is writable by all users', async () => {
    const volume = tempDir()
    const open = async () => await openManager({ directory: join(volume, 'manager'), listen: '127.0.0.1:0' })
    const first = await open()
    const options = await joinOptions(first, join(volume, 'node'))
    const joined = await openNode(options)
    const written = await openJournal({ ...counter, directory: join(volume, 'journal') })
    await written.append(5)
    await Promise.all([joined.close(), written.close()])
    await first.close()
    applyFsGroup(volume)
    await using manager = await open()
    await using journal = await openJournal({ ...counter, directory: join(volume, 'journal') })
    const node = await openNode({ ...options, managers: [manager.address] })
    await node.close()
    expect([manager.id, node.id, journal.state]).toEqual([first.id, joined.id, 5])
    expect(String(execFileSync('find', [volume, '-mindepth', '1', '-perm', '/g=rwx']))).toBe('')
    chmodSync(join(volume, 'node', 'node.key'), 0o666)
    await expect(openNode(options)).rejects.toMatchObject({ code: 'KEY_FILE_UNSAFE' })
  })
})

describe('a key file', () => {
  const readKey = (path: string): string => String(readPrivateFile(path, 100, (why) => new ClusterError('USAGE', why)))

  /** The layout in which Kubernetes mounts a secret. */
  function mountedKey(mode: number): string {
    const mount = tempDir()
    chmodSync(mount, 0o755)
    mkdirSync(join(mount, '..2026_01_31_12_00_00.1'))
    symlinkSync('..2026_01_31_12_00_00.1', join(mount, '..data'))
    symlinkSync('..data/key', join(mount, 'key'))
    writeFileSync(join(mount, '..data', 'key'), 'heron')
    chmodSync(join(mount, 'key'), mode)
    return join(mount, 'key')
  }

  it.each([0o440, 0o644])('reads a mounted key file with mode %o, and emits a warning', (mode) => {
    const warnings = watchWarnings()
    const path = mountedKey(mode)
    expect([readKey(path), String(readSecretFile(path, 'the key')), modeOf(path)]).toEqual(['heron', 'heron', mode])
    expect(warnings()[0]).toContain('defaultMode')
  })

  it('refuses a mounted key file with mode 0666', () => {
    expect(() => readKey(mountedKey(0o666))).toThrowCode('USAGE')
    expect(() => readSecretFile(mountedKey(0o666), 'the key')).toThrowCode('USAGE')
  })

  it('a group-writable key file is changed to mode 0600 in a volume with fsGroup, and is refused elsewhere', () => {
    const [inVolume, elsewhere] = [join(directoryWith(0o700, 'key'), 'key'), join(directoryWith(0o700, 'key'), 'key')]
    applyFsGroup(join(inVolume, '..'))
    chmodSync(elsewhere, 0o660)
    expect([readKey(inVolume), modeOf(inVolume)]).toEqual(['', 0o600])
    expect(() => readKey(elsewhere)).toThrowCode('USAGE')
  })
})

describe('the lock on a data directory', () => {
  it('after the lock holder dies, exactly one of many concurrent callers gets the lock', async () => {
    const path = join(tempDir(), 'worker.sock')
    for (let round = 0; round < 10; round += 1) {
      // An ordinary file refuses connections, like the socket of a dead process.
      writeFileSync(path, '')
      const holders = (await Promise.all(Array.from({ length: 8 }, async () => await acquireSocketLock(path)))).filter(
        (release) => release !== null,
      )
      expect(holders).toHaveLength(1)
      holders[0]?.()
      expect(existsSync(path)).toBe(false)
    }
  })

  it('with waitForDirectoryMs, openNode and openJournal wait until the lock on the directory is released', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' })
    const options = await joinOptions(manager, join(tempDir(), 'node'))
    const kept = { ...counter, directory: join(tempDir(), 'journal') }
    const [oldNode, oldJournal] = [await openNode(options), await openJournal(kept)]
    const waiting = [
      openNode({ ...options, waitForDirectoryMs: 60_000 }),
      openJournal({ ...kept, waitForDirectoryMs: 60_000 }),
    ] as const
    await expect(openNode({ ...options, waitForDirectoryMs: 150 })).rejects.toMatchObject({ code: 'ALREADY_RUNNING' })
    await oldJournal.append(3)
    await Promise.all([oldNode.close(), oldJournal.close()])
    await using node = await waiting[0]
    await using journal = await waiting[1]
    expect([node.id, journal.state]).toEqual([oldNode.id, 3])
  })
})
