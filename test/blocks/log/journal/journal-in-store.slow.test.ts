import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Store } from 'leastwise/identity/node'
import { RaftLogError } from 'leastwise/raftlog'
import { generateUnlockKey, openJournal, type StoreJournalOptions } from 'leastwise/raftlog/node'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ownStateContract } from '../../../ports/own-state.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testStore } from '../../../support/test-store.ts'
import { until } from '../../../support/until.ts'

ownStateContract('a journal in a store', () => {
  const { store } = testStore()
  return async (decider) => {
    const journal = await openJournal({ store, ...decider } as StoreJournalOptions<unknown, unknown>)
    onTestFinished(journal.close)
    return { add: journal.append, state: () => journal.state, close: journal.close }
  }
})

type Entry = readonly [name: string, value: string]

/** A list in which each name occurs once. `evolve` works in place, so an event that is applied twice shows. */
const LIST = {
  initial: [] as Entry[],
  decide: (list: Entry[], entry: Entry): Entry[] => {
    if (list.some(([name]) => name === entry[0])) throw new Error('the name is taken')
    return [entry]
  },
  evolve: (list: Entry[], entry: Entry): Entry[] => {
    list.push(entry)
    return list
  },
}
const namesOf = ({ state }: { readonly state: Entry[] }): string[] => state.map(([name]) => name)

function setUp() {
  const [table, unlockKey] = [testStore(), generateUnlockKey()]
  const open = async (more: Partial<StoreJournalOptions<Entry[], Entry, Entry>> = {}) => {
    const journal = await openJournal({ store: table.store, unlockKey, ...LIST, ...more })
    onTestFinished(journal.close)
    return journal
  }
  return { ...table, unlockKey, open }
}

describe('a journal in a store', () => {
  beforeEach(() => {
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    return () => warning.mockRestore()
  })

  it('follows the new unlock key of another process when `lock` gives it that key', async () => {
    const { open } = setUp()
    const [first, second, unlockKey] = [await open(), await open(), generateUnlockKey()]
    await first.lock({ unlockKey })
    await first.append(['a', '1'])
    await expect(second.sync()).rejects.toThrowCode('KEYS_WRONG')
    await expect(second.lock({ unlockKey: generateUnlockKey() })).rejects.toThrowCode('KEYS_WRONG')

    await second.lock({ unlockKey })
    await second.append(['b', '2'])
    await first.sync()
    expect(namesOf(first)).toEqual(['a', 'b'])
  })

  it('follows the first unlock key of another process when `lock` gives it that key', async () => {
    const options = { store: testStore().store, ...LIST }
    await using first = await openJournal(options)
    await using second = await openJournal(options)
    const unlockKey = generateUnlockKey()
    await first.lock({ unlockKey })
    await first.append(['a', '1'])

    await second.lock({ unlockKey })
    expect(namesOf(second)).toEqual(['a'])
  })

  it('gives each name to one of three processes, in small encrypted records, over several snapshots', async () => {
    const { open, written, rows } = setUp()
    const journals = await Promise.all([open(), open(), open()])
    const names = Array.from({ length: 30 }, (_, at) => `name-${at}`)
    const wins = await Promise.all(
      journals.map(async (journal) => {
        const won: string[] = []
        for (const [at, name] of names.entries())
          await journal.commit([name, 'quince'.repeat(at % 10 === 9 ? 70_000 : 1000)]).then(
            () => won.push(name),
            (error: unknown) => expect(String(error)).toContain('the name is taken'),
          )
        return won
      }),
    )
    expect(wins.flat().toSorted()).toEqual(names.toSorted())
    for (const journal of [...journals, await open()]) expect(namesOf(journal)).toEqual(names)
    expect(Buffer.concat(written).toString('latin1')).not.toMatch(/quince|name-1|cXVpbmNl/)
    expect(Math.max(...written.map(({ length }) => length))).toBeLessThan(300_000)
    expect(rows.get('journal')![0]!.index).toBeGreaterThan(0)
  })

  it('stores concurrent calls in one record, as they were at the call, and refuses only the wrong one', async () => {
    const { open, written } = setUp()
    const [journal, other] = [await open(), await open()]
    const [count, entry] = [written.length, ['a', ''] as [string, string]]
    const calls: Promise<unknown>[] = [journal.append(entry), journal.commit(['a', '']), journal.commit(['b', ''])]
    entry[0] = 'changed'
    const [results] = await Promise.all([Promise.allSettled(calls), journal.close()])
    expect([results.map(({ status }) => status), written.length - count]).toEqual([
      ['fulfilled', 'rejected', 'fulfilled'],
      1,
    ])
    await expect(journal.append(entry)).rejects.toThrowCode('LOG_CLOSED')
    await until('the events at the other process', () => namesOf(other).join() === 'a,b')
  })

  it('finishes a large record while another process writes without a pause', async () => {
    const { open, store } = setUp()
    const append: Store['append'] = async (...given) => await pause(2).then(async () => await store.append(...given))
    const [small, large] = [await open({ store: { ...store, append } }), await open({ store: { ...store, append } })]
    let count = 0
    const busy = (async () => {
      while (!namesOf(small).includes('large'))
        await small.commit([`small-${(count += 1)}`, '']).then(async () => await pause(5))
    })()
    await large.commit(['large', 'x'.repeat(2_000_000)])
    await busy
    expect(namesOf(await open())).toHaveLength(count + 1)
  })

  it.each([false, true])(
    'has all of a change or nothing, whichever call is the last (its answer is lost: %s)',
    async (isStored) => {
      for (let calls = 0, isDone = false; !isDone; calls += 1) {
        const { open, store, unlockKey } = setUp()
        const next = generateUnlockKey()
        let left = Number.POSITIVE_INFINITY
        const dying =
          <Given extends unknown[], Result>(method: (...given: Given) => Promise<Result>) =>
          async (...given: Given) => {
            if ((left -= 1) >= 0) return await method(...given)
            if (left === -1 && isStored) await method(...given)
            throw new Error('killed')
          }
        const journal = await open({
          store: { read: dying(store.read), append: dying(store.append), trim: dying(store.trim) },
        })
        left = calls
        const code = await journal
          .append(['a', 'x'.repeat(200_000)])
          .catch((error: unknown) => (error as RaftLogError).code)
        await journal.lock({ unlockKey: next }).catch(() => undefined)
        await journal.close()
        isDone = left >= 0
        // The pauses for the unfinished parts of the dead process pass at once.
        let nowMs = performance.now()
        using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 3000))
        const names = namesOf(await open({ unlockKey: [next, unlockKey] }))
        expect([code, names]).toBeOneOf([
          [undefined, ['a']],
          ['STORE_FAILED', ['a']],
          ['STORE_FAILED', []],
        ])
        expect(namesOf(await open({ unlockKey: next }))).toEqual(names)
      }
    },
  )

  it('undoes a change that the store has refused, and takes the next one', async () => {
    const { open, store } = setUp()
    const append = vi.fn(store.append)
    const journal = await open({ store: { ...store, append } })
    await journal.append(['a', ''])
    append.mockRejectedValueOnce(new Error('no connection'))
    await expect(journal.append(['b', ''])).rejects.toThrowCode('STORE_FAILED')
    expect(namesOf(journal)).toEqual(['a'])
    expect(await journal.commit(['b', ''])).toHaveLength(2)
  })

  it('changes its key while another process runs, and leaves no record under the former key', async () => {
    const { open, unlockKey: former, store, written, bytes } = setUp()
    const next = generateUnlockKey()
    const running = await open({ unlockKey: [former, next] })
    await running.append(['a', ''])
    const before = [...written]
    const changed = await open({ unlockKey: [next, former] })
    await running.append(['b', ''])
    await changed.sync()
    expect([namesOf(changed), before.some((record) => bytes().includes(Buffer.from(record)))]).toEqual([
      ['a', 'b'],
      false,
    ])
    await expect(open()).rejects.toThrowCode('KEYS_WRONG')
    await expect(openJournal({ store, ...LIST })).rejects.toThrowCode('KEYS_LOCKED')
    await expect(changed.unlock()).rejects.toThrow(TypeError)
  })

  it('keeps journals apart by name, and refuses the records of another one, changed records and a rollback', async () => {
    const { open, rows, save } = setUp()
    const [one, two] = [await open({ name: 'one' }), await open({ name: 'two' })]
    const restore = save()
    await one.append(['a', ''])
    await two.sync()
    expect(namesOf(two)).toEqual([])
    const records = rows.get('journal.one')!
    const last = records.at(-1)!
    const changed = [0, 30].map((place) => ({
      ...last,
      record: last.record.map((byte, at) => (at === place ? byte ^ 64 : byte)),
    }))
    rows.set('journal.two', records)
    await expect(open({ name: 'two' })).rejects.toThrowCode('RECORD_NOT_AUTHENTIC')
    for (const record of changed) {
      rows.set('journal.one', records.with(-1, record))
      await expect(open({ name: 'one' })).rejects.toThrowCode('RECORD_NOT_AUTHENTIC')
    }
    restore()
    await expect(one.append(['b', ''])).rejects.toThrowCode('STORE_ROLLED_BACK')
    await expect(one.sync()).rejects.toBeInstanceOf(RaftLogError)
  })

  it('refuses wrong options', async () => {
    const { open } = setUp()
    for (const wrong of [
      { directory: tempDir() },
      { name: 'Secrets' },
      { name: '' },
      { store: {} },
      { store: undefined },
    ])
      await expect(open(wrong as never)).rejects.toThrow(TypeError)
    await expect(openJournal({ directory: tempDir(), name: 'a', ...LIST })).rejects.toThrow('name needs store')
  })

  it('opens the records that release 0.6 has stored', async () => {
    const { open, rows } = setUp()
    const sample = readFileSync(join(import.meta.dirname, '../../../vectors/raftlog/journal-in-store.json'), 'utf8')
    const records = JSON.parse(sample) as [number, string][]
    rows.set(
      'journal.sample',
      records.map(([index, text]) => ({ index, record: Buffer.from(text, 'base64') })),
    )
    expect(namesOf(await open({ name: 'sample', unlockKey: `SWMKEY-1-${'A'.repeat(43)}` }))).toEqual(['a', 'b'])
  })
})

it('a journal in a store takes no event once it is closing', async () => {
  const { open } = setUp()
  const journal = await open()
  const [before, closing] = [journal.append(['first', '']), journal.close()]
  await expect(journal.append(['second', ''])).rejects.toThrowCode('LOG_CLOSED')
  await Promise.all([before, closing])
  expect(namesOf(await open())).toEqual(['first'])
})
