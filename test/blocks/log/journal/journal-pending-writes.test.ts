import { generateUnlockKey, openJournal, type Store } from 'leastwise/raftlog/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { spiedStore } from '../../storage/state/support.ts'

const unlockKey = generateUnlockKey()
/** A journal keeps no copies of a state of this size. */
const initial = { padding: 'x'.repeat(300_000), sum: 0 }

async function openSum(store: Store) {
  const evolve = vi.fn((state: typeof initial, amount: number) => ({ ...state, sum: state.sum + amount }))
  const journal = await openJournal({ store, unlockKey, initial, evolve })
  onTestFinished(journal.close)
  return { journal, evolve }
}

describe('a journal in a store', () => {
  it('shows the events of other processes while its own are pending, and applies each event once', async () => {
    const { store, real } = spiedStore()
    const [{ journal, evolve }, other] = [await openSum(store), await openSum(real)]
    const shown: number[] = []
    store.append.mockImplementation(async (...call) => {
      shown.push(journal.state.sum)
      return await real.append(...call)
    })
    for (let round = 0; round < 3; round += 1) {
      await other.journal.append(100)
      await journal.sync()
      await Promise.all([journal.append(1), journal.append(1)])
    }
    expect([shown, journal.state.sum, evolve.mock.calls.length]).toEqual([[100, 202, 304], 306, 9])
  })

  it('stores an event once if a snapshot has taken and trimmed its index', async () => {
    const { store, real } = spiedStore()
    const [{ journal }, other] = [await openSum(store), await openSum(real)]
    store.append.mockImplementationOnce(async (...call) => {
      await other.journal.append(100)
      await other.journal.lock({ unlockKey })
      return await real.append(...call)
    })
    await journal.append(1)
    expect(journal.state.sum).toBe(101)
  })

  it('resolves sync only when a failed event can no longer arrive', async () => {
    const { store, real } = spiedStore()
    const { journal } = await openSum(store)
    store.append.mockRejectedValue(new Error('Query read timeout'))
    await expect(journal.append(1)).rejects.toThrowCode('STORE_FAILED')
    const late = store.append.mock.lastCall!
    await expect(journal.sync()).rejects.toThrowCode('STORE_FAILED')
    store.append.mockImplementation(real.append)
    await journal.sync()
    expect([journal.state.sum, await real.append(...late)]).toEqual([0, false])
  })

  it('resolves sync after a read-only database has refused an event', async () => {
    const { store } = spiedStore()
    const { journal } = await openSum(store)
    store.append.mockRejectedValue(new Error('cannot execute INSERT in a read-only transaction'))
    await expect(journal.append(1)).rejects.toThrowCode('STORE_FAILED')
    await journal.sync()
    expect(journal.state.sum).toBe(0)
  })
})

it.each(['directory', 'store'])('a journal in a %s tells onEvent of a new unlock key, and of no data', async (kind) => {
  const onEvent = vi.fn()
  const options = { unlockKey, onEvent, initial: 0, evolve: (sum: number, amount: number) => sum + amount }
  await using journal = await (kind === 'store'
    ? openJournal({ ...options, store: spiedStore().store })
    : openJournal({ ...options, directory: tempDir() }))
  await journal.append(1)
  await journal.lock({ unlockKey: generateUnlockKey() })
  const targets = [{ kind: 'block', name: 'journal' }]
  expect(onEvent.mock.calls).toMatchObject([[{ event: 'changed', operation: 'autolock/rotate', targets }]])
})

describe.each(['directory', 'store'])('a large journal in a %s, while an event is being written,', (kind) => {
  /** Returns the sum that `state` shows after `evolve` has run, and before the event is stored. */
  async function readDuringWrite(evolve: (state: typeof initial, amount: number) => typeof initial) {
    const { store, real } = spiedStore()
    const options = { unlockKey, initial, evolve }
    await using journal = await (kind === 'store'
      ? openJournal({ ...options, store })
      : openJournal({ ...options, directory: tempDir() }))
    let shown: number | undefined
    store.append.mockImplementationOnce(async (...call) => {
      shown = journal.state.sum
      return await real.append(...call)
    })
    const appended = journal.append(1)
    if (kind === 'directory') shown = journal.state.sum
    await appended
    return shown
  }

  it('hides the event if evolve returns a new state', async () => {
    expect(await readDuringWrite((state, amount) => ({ ...state, sum: state.sum + amount }))).toBe(0)
  })

  it('shows the event if evolve changes the state in place', async () => {
    expect(await readDuringWrite((state, amount) => Object.assign(state, { sum: state.sum + amount }))).toBe(1)
  })
})
