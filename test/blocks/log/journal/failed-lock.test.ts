import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { expect, it } from 'vitest'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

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

it('a journal keeps the files of both keys while no flush succeeds, also at a restart', requires('POSIX'), async () => {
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
      throw Object.assign(new Error('the directory was not flushed'), { code: 'EIO' })
    return real()
  })
  await expect(journal.lock({ unlockKey: generateUnlockKey() })).rejects.toThrowCode('LOG_FAILED')
  await journal.close()
  await expect(openJournal(options)).rejects.toThrowCode('LOG_FAILED')
  expect(readdirSync(join(directory, 'log'))).toContainEqual(expect.stringMatching(/\.next$/))
})
