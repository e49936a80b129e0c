import { readdirSync, writeFileSync } from 'node:fs'
import fsPromises from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { lockDirectory } from '../../../../blocks/log/src/disk/directory-lock.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

/** Makes a call of `node:fs/promises` fail for each file whose name matches. */
function failFor(call: 'chmod' | 'open' | 'unlink', fileName: RegExp): Disposable {
  const original = fsPromises[call] as (...given: unknown[]) => Promise<never>
  const spy = vi.spyOn(fsPromises, call).mockImplementation(async (...given: unknown[]) => {
    if (fileName.test(basename(String(given[0])))) throw Object.assign(new Error('the disk failed'), { code: 'EIO' })
    return await original(...given)
  })
  syncBuiltinESMExports()
  return {
    [Symbol.dispose]: () => {
      spy.mockRestore()
      syncBuiltinESMExports()
    },
  }
}

const BREAKER_LOCK = /^LOCK\.break$/
const OWN_FILE = /^LOCK\.[0-9a-f]{16}$/

describe.each([
  ['with sockets', true],
  ['without sockets', false],
])('on a file system %s', (_, hasSockets) => {
  async function failToLock(directory: string, unremovableFile: RegExp): Promise<void> {
    using _sockets = hasSockets ? null : failFor('chmod', /\.sock$/)
    using _removal = failFor('unlink', unremovableFile)
    await expect(lockDirectory(directory)).rejects.toThrow('the disk failed')
  }

  it.each([
    ['its breaker lock', BREAKER_LOCK],
    ['its own file', OWN_FILE],
  ])("a process that cannot remove %s passes a dead holder's lock on", requires('POSIX'), async (_name, file) => {
    const directory = tempDir()
    writeFileSync(join(directory, 'LOCK'), '999999999\n')
    await failToLock(directory, file)

    const nextLock = await lockDirectory(directory)
    await nextLock.release()
    expect(nextLock.isInherited).toBe(true)
  })

  it.each([
    ['read', 'open', 'in-doubt'],
    ['remove', 'unlink', 'in-order'],
  ] as const)(
    'a process that cannot %s its lock at the release inherits it',
    requires('POSIX'),
    async (_, call, mode) => {
      using _sockets = hasSockets ? null : failFor('chmod', /\.sock$/)
      const directory = tempDir()
      const lock = await lockDirectory(directory)
      {
        using _disk = failFor(call, /^LOCK$/)
        await expect(lock.release(mode)).rejects.toThrow('the disk failed')
      }
      expect(readdirSync(directory)).toEqual(['LOCK'])

      const nextLock = await lockDirectory(directory)
      await expect(lockDirectory(directory)).rejects.toThrowCode('LOG_BUSY')
      await nextLock.release()
      expect(nextLock.isInherited).toBe(true)
    },
  )

  it('a process that fails after it has taken a free lock leaves it free', requires('POSIX'), async () => {
    const directory = tempDir()
    await failToLock(directory, OWN_FILE)

    const nextLock = await lockDirectory(directory)
    await nextLock.release()
    expect(nextLock.isInherited).toBe(false)
  })
})
