import { readdirSync, renameSync, rmSync, utimesSync } from 'node:fs'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { nodeFiles } from '../../../../blocks/log/src/disk/node-files.ts'
import { copyData } from '../../../support/copy-data.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

async function open(directory: string) {
  const journal = await openJournal({ directory, initial: '', evolve: (all: string, one: string) => all + one })
  onTestFinished(async () => await journal.close().catch(() => undefined))
  return journal
}

/** In gVisor, a socket stays inside its sandbox, and an open file keeps its number of links. */
function imitateSandbox(folder: string): void {
  fakeFs('fstatSync', (_, real) => Object.assign(real() as object, { nlink: 1 }))
  for (const name of readdirSync(folder)) if (name.endsWith('.sock')) rmSync(`${folder}/${name}`)
}

describe('a log that a process in another sandbox has opened', requires('POSIX'), () => {
  it.each([
    ['still runs', 'b', false],
    ['has written and ended', 'b', true],
    ['has only read and ended', '', true],
  ])('takes no more events from its first writer, if that process %s', async (_, event, hasEnded) => {
    const directory = tempDir()
    const first = await open(directory)
    await first.append('a')
    imitateSandbox(`${directory}/log`)
    const second = await open(directory)
    if (event !== '') await second.append(event)
    if (hasEnded) await second.close()
    for (const late of ['x', 'y']) await expect(first.append(late)).rejects.toThrowCode('LOG_MISSING')
    await Promise.allSettled([first.close(), second.close()])
    expect((await open(directory)).state).toBe(`a${event}`)
  })

  it('refuses each change of a file by its first holder, and confirms no flush', async () => {
    const directory = tempDir()
    const files = nodeFiles(directory)
    onTestFinished(await files.lock())
    const handle = await files.create('file')
    onTestFinished(handle.close)
    imitateSandbox(directory)
    onTestFinished(await nodeFiles(directory).lock())
    for (const call of [
      async () => await handle.append([Uint8Array.of(1)]),
      handle.sync,
      handle.ahead!.fill,
      handle.ahead!.cut,
      async () => await files.create('file'),
      async () => await files.truncate('file', 0),
      async () => await files.rename('file', 'other'),
      async () => await files.remove('file'),
      files.syncDirectory,
    ])
      await expect(call()).rejects.toThrowCode('LOG_MISSING')
  })
})

it(
  'the only writer of a journal goes on after a tool has copied, touched, moved or removed its lock',
  requires('POSIX'),
  async () => {
    const root = tempDir()
    const [journal, lock] = [await open(`${root}/live`), `${root}/live/log/LOCK`]
    await journal.append('a')
    for (const disturb of [
      () => copyData(`${root}/live`, `${root}/copy`),
      () => utimesSync(lock, 1, 1),
      () => renameSync(`${root}/live`, `${root}/moved`),
      () => renameSync(`${root}/moved`, `${root}/live`),
      () => rmSync(lock),
    ]) {
      disturb()
      await journal.append('b')
    }
    await journal.lock({ unlockKey: generateUnlockKey() }).then(journal.unlock)
    await journal.append('b')
    await journal.close()
    expect([(await open(`${root}/live`)).state, (await open(`${root}/copy`)).state]).toEqual(['abbbbbb', 'a'])
  },
)
