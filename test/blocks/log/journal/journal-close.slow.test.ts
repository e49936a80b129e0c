import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { describe, expect, it, vi } from 'vitest'
import * as logInDirectory from '../../../../blocks/log/src/open/log-in-directory.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const unlockKey = generateUnlockKey()
const ballast = 'x'.repeat(1_200_000)

/** Opens a journal with a snapshot of 1.2 MB, and this many later entries. They are too few for a snapshot. */
async function openWithEntries(entries: number) {
  const evolve = vi.fn((state: { count: number; ballast: string }) => ({ ...state, count: state.count + 1 }))
  const options = { directory: tempDir(), unlockKey, initial: { count: 0, ballast }, evolve }
  const first = await openJournal(options)
  await first.append(1)
  await first.lock({ unlockKey })
  await first.close()
  const journal = await openJournal(options)
  await Promise.all(Array.from({ length: entries }, async () => await journal.append(1)))
  const reopen = async () => {
    evolve.mockClear()
    await using again = await openJournal(options)
    return { count: again.state.count - 1, replayed: evolve.mock.calls.length }
  }
  return { journal, reopen }
}

describe('the close of a journal in a directory', () => {
  it('saves a snapshot if the replay would take longer', async () => {
    const { journal, reopen } = await openWithEntries(1500)
    await journal.close()
    expect(await reopen()).toEqual({ count: 1500, replayed: 0 })
  })

  it('saves none if the replay is quicker', async () => {
    const { journal, reopen } = await openWithEntries(1050)
    await journal.close()
    expect(await reopen()).toEqual({ count: 1050, replayed: 1050 })
  })

  it('stores the calls before it, and refuses those after it', async () => {
    const { journal, reopen } = await openWithEntries(1500)
    const [earlier, closed] = [journal.append(1), journal.close()]
    const later = [
      journal.append(1),
      journal.sync(),
      journal.lock({ unlockKey: generateUnlockKey() }),
      journal.unlock(),
    ]
    await Promise.all(later.map(async (call) => await expect(call).rejects.toThrowCode('LOG_CLOSED')))
    await Promise.all([earlier, closed, journal.close()])
    expect(await reopen()).toEqual({ count: 1501, replayed: 0 })
  })

  it('loses nothing beside an unfinished change of the key', async () => {
    const { journal, reopen } = await openWithEntries(1500)
    const locked = Promise.allSettled([journal.lock({ unlockKey })])
    await journal.close()
    await locked
    expect(await reopen()).toMatchObject({ count: 1500 })
  })

  it('resolves and loses nothing if the snapshot fails', async () => {
    const open = logInDirectory.openLogInDirectory
    let isFailing = false
    using opening = vi.spyOn(logInDirectory, 'openLogInDirectory').mockImplementation(async (...args) => {
      const disk = await open(...args)
      const refuse = async () => await Promise.reject(new Error('the disk has failed'))
      const get = (log: typeof disk.log, name: string | symbol): unknown =>
        isFailing && name === 'saveSnapshot' ? refuse : Reflect.get(log, name)
      return { ...disk, log: new Proxy(disk.log, { get }) }
    })
    const { journal, reopen } = await openWithEntries(1500)
    isFailing = true
    await journal.close()
    opening.mockRestore()
    expect(await reopen()).toEqual({ count: 1500, replayed: 1500 })
  })
})
