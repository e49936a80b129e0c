import { readdirSync, statSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const { rename: realRename } = fs

/** Fails the flush of the directory that follows the next replacement of this file. */
function failFlushAfterReplacing(path: string): void {
  const { ino } = statSync(path)
  let hasFailed = false
  fakeFs('openSync', (_, real) => {
    if (hasFailed || statSync(path).ino === ino) return real()
    hasFailed = true
    throw Object.assign(new Error('the directory was not flushed'), { code: 'EIO' })
  })
}

it.each(['lock', 'unlock'])(
  'a journal keeps its key if the last flush of %s fails',
  requires('POSIX'),
  async (call) => {
    const [directory, unlockKey] = [join(tempDir(), 'journal'), generateUnlockKey()]
    const evolve = (list: readonly string[], event: string): readonly string[] => [...list, event]
    const options = { directory, unlockKey, initial: [], evolve }
    const journal = await openJournal(options)
    await journal.append('a')
    failFlushAfterReplacing(join(directory, 'keys'))
    const change = call === 'lock' ? journal.lock({ unlockKey: generateUnlockKey() }) : journal.unlock()
    await expect(change).rejects.toThrowCode('LOG_FAILED')
    await journal.append('b')
    await journal.close()
    await using reopened = await openJournal(options)
    expect(reopened.state).toEqual(['a', 'b'])
  },
)

/** Opens a journal with one event, and lets its `lock` fail, because no flush of its directory succeeds any more. */
async function afterFailedLock(code: string, expectedCode: string) {
  const directory = join(tempDir(), 'journal')
  const options = { directory, initial: 0, evolve: (count: number) => count + 1 }
  const journal = await openJournal(options)
  await journal.append('a')
  const [keyPath, { ino: directoryId }] = [join(directory, 'keys'), statSync(directory)]
  const { ino } = statSync(keyPath)
  let isFailing = false
  fakeFs('openSync', (path, real) => {
    isFailing ||= statSync(keyPath).ino !== ino
    if (isFailing && statSync(String(path), { throwIfNoEntry: false })?.ino === directoryId)
      throw Object.assign(new Error('the directory was not flushed'), { code })
    return real()
  })
  await expect(journal.lock({ unlockKey: generateUnlockKey() })).rejects.toThrowCode(expectedCode)
  await journal.close()
  return { options, files: () => readdirSync(join(directory, 'log')) }
}

it('a journal keeps the files of both keys while no flush succeeds, also at a restart', requires('POSIX'), async () => {
  const { options, files } = await afterFailedLock('EIO', 'LOG_FAILED')
  await expect(openJournal(options)).rejects.toThrowCode('LOG_FAILED')
  expect(files()).toContainEqual(expect.stringMatching(/\.next$/))
})

it('a journal with the files of both keys opens for reading on a full disk', requires('POSIX'), async () => {
  collectWarnings()
  const { options, files } = await afterFailedLock('ENOSPC', 'DISK_FULL')
  await using journal = await openJournal(options)
  expect(journal.state).toBe(1)
  expect(files()).toContainEqual(expect.stringMatching(/\.next$/))
})

it('a journal goes on without a key if a failed unlock cannot be undone', requires('POSIX'), async () => {
  const directory = join(tempDir(), 'journal')
  const options = { directory, initial: 0, evolve: (count: number) => count + 1 }
  const journal = await openJournal({ ...options, unlockKey: generateUnlockKey() })
  failFlushAfterReplacing(join(directory, 'keys'))
  const rename = vi.spyOn(fs, 'rename')
  onTestFinished(() => {
    rename.mockRestore()
    syncBuiltinESMExports()
  })
  rename.mockImplementationOnce(realRename).mockRejectedValueOnce(Object.assign(new Error('i/o'), { code: 'EIO' }))
  syncBuiltinESMExports()
  await expect(journal.unlock()).rejects.toThrowCode('LOG_FAILED')
  await journal.append('a')
  await journal.close()
  await using reopened = await openJournal(options)
  expect(reopened.state).toBe(1)
})
