import { memoryStore } from 'leastwise/identity/node'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { describe, expect, it, vi } from 'vitest'
import { openLogInDirectory } from '../../../../blocks/log/src/open/log-in-directory.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { utf8 } from '../support/log-support.ts'

const unlockKey = generateUnlockKey()
const COUNTER = { initial: 0, evolve: (count: number) => count + 1 }
type Table = Readonly<Record<string, string>>

/** `seen` gets each value of `card` that a journal replays. */
function tableRules() {
  const seen = new Set<string | undefined>()
  const evolve = (table: Table, change: Table): Table => {
    seen.add(table['card']).add(change['card'])
    return { ...table, ...change }
  }
  return { seen, rules: { unlockKey, initial: {} as Table, evolve } }
}

describe('journal.lock', () => {
  it('erases a removed value while appends go on', async () => {
    const [directory, { seen, rules }] = [tempDir(), tableRules()]
    const journal = await openJournal({ ...rules, directory })
    // A small state gets a checkpoint after each event.
    await journal.append({ large: 'x'.repeat(300_000) })
    for (let count = 0; count < 20; count += 1) await journal.append({ card: '4242' })
    await journal.append({ card: '' })
    const keepBusy = async (): Promise<void> => {
      for (let count = 1; count <= 10; count += 1) await journal.append({ visits: String(count) })
    }
    await Promise.all([keepBusy(), journal.lock({ unlockKey })])
    await journal.close()
    seen.clear()
    await using again = await openJournal({ ...rules, directory })
    expect([again.state['visits'], seen.has('4242')]).toEqual(['10', false])
  })

  it('erases a value that another server has removed after its own snapshot', async () => {
    const [store, { seen, rules }] = [memoryStore(), tableRules()]
    await using one = await openJournal({ ...rules, store })
    await using two = await openJournal({ ...rules, store })
    for (let count = 0; count < 20; count += 1) await two.append({ card: '4242' })
    await one.lock({ unlockKey })
    await one.append({ card: '' })
    await two.lock({ unlockKey })
    seen.clear()
    await using again = await openJournal({ ...rules, store })
    expect([again.state, seen.has('4242')]).toEqual([{ card: '' }, false])
  })

  it('is not overtaken by a following unlock', async () => {
    const options = { ...COUNTER, directory: tempDir() }
    const journal = await openJournal({ ...options, unlockKey })
    await Promise.all([journal.append(1), journal.lock({ unlockKey }), journal.unlock()])
    await journal.close()
    await using again = await openJournal(options)
    expect(again.state).toBe(1)
  })

  it('keeps the events, and says so, at a server whose version is older than they are', async () => {
    const options = { ...COUNTER, store: memoryStore(), unlockKey }
    await using older = await openJournal(options)
    for (let count = 0; count < 10; count += 1) await older.append(1)
    await using newer = await openJournal({ ...options, version: 2, migrate: Number })
    await newer.append(1)
    await newer.lock({ unlockKey })
    await newer.append(1)
    await expect(older.lock({ unlockKey })).rejects.toThrowCode('STATE_NOT_KEPT')
    await newer.sync()
    expect(newer.state).toBe(12)
  })

  it.each([
    ['before its opening', true],
    ['after its opening', false],
  ])('warns, and does not throw, if it takes the store from the key that a pair has set %s', async (_, isLate) => {
    const warnings = collectWarnings('STATE_NOT_KEPT')
    const [options, next] = [{ ...COUNTER, store: memoryStore() }, generateUnlockKey()]
    const changeKey = async (): Promise<void> =>
      await (await openJournal({ ...options, unlockKey: [next, unlockKey] })).close()
    await using writer = await openJournal({ ...options, unlockKey })
    await writer.append(1)
    if (isLate) await changeKey()
    await using journal = await openJournal({ ...options, version: 2, migrate: Number, unlockKey: [unlockKey, next] })
    if (!isLate) await changeKey()

    await journal.lock({ unlockKey })
    expect(warnings()).toEqual([expect.stringContaining('has its new unlock key')])
    await expect(openJournal({ ...options, unlockKey: next })).rejects.toThrowCode('KEYS_WRONG')
    await expect(journal.lock({ unlockKey })).rejects.toThrowCode('STATE_NOT_KEPT')
  })
})

describe.each([
  ['a directory', () => ({ directory: tempDir() })],
  ['a store', () => ({ store: memoryStore() })],
])('journal.lock after a new version in %s', (_, createPlace) => {
  async function storeCard({ hasSnapshot }: { hasSnapshot: boolean }) {
    const { seen, rules } = tableRules()
    const options = { ...rules, ...createPlace() }
    await using journal = await openJournal(options)
    await journal.append({ card: '4242' })
    if (hasSnapshot) await journal.lock({ unlockKey })
    else await journal.append({ card: '' })
    return { seen, options }
  }

  it('throws while the older events remain, and erases them after the first new event', async () => {
    const { seen, options } = await storeCard({ hasSnapshot: false })
    const journal = await openJournal({ ...options, version: 2 })
    await expect(journal.lock({ unlockKey })).rejects.toThrowCode('STATE_NOT_KEPT')
    await journal.append({})
    await journal.lock({ unlockKey })
    await journal.close()
    seen.clear()
    await using again = await openJournal({ ...options, version: 2 })
    expect([again.state, seen.has('4242')]).toEqual([{ card: '' }, false])
  })

  it('throws if migrate, also that of a previous version, may have removed a value of the snapshot', async () => {
    const { options } = await storeCard({ hasSnapshot: true })
    const second = { initial: {}, evolve: options.evolve, version: 2, migrate: (): Table => ({}) }
    for (const decider of [second, { version: 3, previous: second }]) {
      await using journal = await openJournal({ ...options, ...decider })
      await expect(journal.lock({ unlockKey })).rejects.toThrowCode('STATE_NOT_KEPT')
    }
  })

  it('sets a new key, and warns', async () => {
    const warnings = collectWarnings('STATE_NOT_KEPT')
    const { options } = await storeCard({ hasSnapshot: false })
    const newKey = { unlockKey: generateUnlockKey() }
    const journal = await openJournal({ ...options, version: 2 })
    await journal.lock(newKey)
    await journal.close()
    await using older = await openJournal({ ...options, ...newKey })
    expect([older.state, warnings()]).toEqual([{ card: '' }, [expect.stringContaining('no event of version 2')]])
  })

  it('resolves if nothing is left to erase', async () => {
    const { options } = await storeCard({ hasSnapshot: true })
    await using unmigrated = await openJournal({ ...options, version: 2 })
    await using empty = await openJournal({ ...options, ...createPlace(), version: 2, migrate: (): Table => ({}) })
    await expect(unmigrated.lock({ unlockKey })).resolves.toBeUndefined()
    await expect(empty.lock({ unlockKey })).resolves.toBeUndefined()
  })
})

describe('a journal that was closed between a snapshot and its compaction', () => {
  async function storeSnapshot(text: string) {
    const directory = tempDir()
    const open = async () => (await openLogInDirectory('journal', { directory })).log
    await using log = await open()
    await log.append([utf8('[1]')], { term: 1n })
    await log.saveSnapshot({ index: 1n, term: 1n, data: utf8(text) })
    const firstIndex = async (): Promise<bigint> => {
      await using again = await open()
      return again.firstIndex
    }
    return { options: { ...COUNTER, directory }, firstIndex }
  }

  it('drops the former events when it opens', async () => {
    const { options, firstIndex } = await storeSnapshot('1')
    await (await openJournal(options)).close()
    expect(await firstIndex()).toBe(2n)
  })

  it.each(['{"$map":[],"weak":true}', '{"weak":true,"$map":[]}', '{"a":'])(
    'keeps them if it cannot read %s',
    async (text) => {
      const { options, firstIndex } = await storeSnapshot(text)
      await expect(openJournal(options)).rejects.toThrowCode('JOURNAL_UNREADABLE')
      expect(await firstIndex()).toBe(1n)
    },
  )

  it('does not encode a large snapshot again', async () => {
    const { options } = await storeSnapshot(`["${'x'.repeat(2_000_000)}"]`)
    using stringify = vi.spyOn(JSON, 'stringify')
    await (await openJournal(options)).close()
    expect(stringify.mock.results.filter(({ value }) => String(value).length > 2_000_000)).toHaveLength(0)
  })
})
