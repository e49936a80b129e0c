import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { generateUnlockKey, memoryStore, openJournal } from 'leastwise/raftlog/node'
import { RaftLogError } from 'leastwise/raftlog/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { collectWarnings } from '../../../support/warnings.ts'

const unlockKey = generateUnlockKey()

function newDirectory(): string {
  const parent = mkdtempSync(join(tmpdir(), 'journal-'))
  onTestFinished(() => rmSync(parent, { recursive: true, force: true }))
  return join(parent, 'journal')
}

type Fields = Record<string, unknown>
const merging = { initial: {} as Fields, evolve: (state: Fields, event: Fields): Fields => ({ ...state, ...event }) }
/** Its first event removes `draft`, and its states are frozen. */
const withDraft = {
  initial: { draft: true } as Fields,
  evolve: ({ draft: _draft, ...state }: Fields, event: Fields): Fields => Object.freeze({ ...state, ...event }),
}

describe.each([
  ['a directory', () => ({ directory: newDirectory() })],
  ['a store', () => ({ store: memoryStore() })],
])('a journal in %s', (_, createPlace) => {
  const withUrl = {
    initial: null as URL | null,
    evolve: (_url: URL | null, text: string): URL | null => (URL.canParse(text) ? new URL(text) : null),
  }

  it('refuses lock with its present key while it cannot erase', async () => {
    collectWarnings()
    const options = { ...createPlace(), ...withUrl, unlockKey }
    await using journal = await openJournal(options)
    await journal.append('https://example.com')
    for (const spelling of [unlockKey, `${unlockKey}\n`])
      await expect(journal.lock({ unlockKey: spelling })).rejects.toMatchObject({ code: 'STATE_NOT_KEPT' })
    await journal.append('no URL')
    await journal.lock({ unlockKey })
  })

  it('takes a new key although it cannot erase, and warns', async () => {
    const warnings = collectWarnings('STATE_NOT_KEPT')
    const options = { ...createPlace(), ...withUrl, unlockKey }
    const next = { unlockKey: generateUnlockKey() }
    const journal = await openJournal(options)
    await journal.append('https://example.com')
    await journal.lock(next)
    expect(warnings().at(-1)).toContain('has its new unlock key')
    await expect(journal.lock(next)).rejects.toMatchObject({ code: 'STATE_NOT_KEPT' })
    await journal.close()
    await using reopened = await openJournal({ ...options, ...next })
    expect(reopened.state?.host).toBe('example.com')
  })

  it('is not created with an unlockKey that is undefined, but then opens if it exists', async () => {
    const options = { ...createPlace(), ...merging }
    const withUnsetKey = { ...options, unlockKey: undefined as never }
    await expect(openJournal(withUnsetKey)).rejects.toThrow(/^openJournal: unlockKey is undefined/)
    expect('directory' in options && existsSync(options.directory)).toBe(false)
    const journal = await openJournal(options)
    await journal.append({ open: true })
    await journal.close()
    await using reopened = await openJournal(withUnsetKey)
    expect(reopened.state).toEqual({ open: true })
  })

  it('shows its state to no logger', async () => {
    await using journal = await openJournal({ ...createPlace(), ...merging, unlockKey })
    await journal.append({ card: 'card-number' })
    const lines = [JSON.stringify(journal), inspect(journal, { getters: true }), inspect({ ...journal })]
    expect(lines.join()).not.toContain('card-number')
    expect(journal.state).toEqual({ card: 'card-number' })
  })

  it('gets a new field of initial after a snapshot, but no field that evolve has removed', async () => {
    const evolve = ({ draft: _draft, ...state }: Fields, event: Fields): Fields => ({ ...state, ...event })
    const options = { ...createPlace(), evolve, unlockKey }
    const old = await openJournal({ ...options, initial: { draft: true } })
    await old.append({ owner: 'ada' })
    await old.lock({ unlockKey })
    await old.close()

    const initial: Fields = { draft: true, owner: 'nobody', tags: ['new'] }
    const updated = await openJournal({ ...options, initial })
    expect(updated.state).toEqual({ owner: 'ada', tags: ['new'] })
    expect(updated.state['tags']).not.toBe(initial['tags'])
    await updated.lock({ unlockKey })
    await updated.close()
    await using reopened = await openJournal({ ...options, initial })
    expect(reopened.state).toEqual({ owner: 'ada', tags: ['new'] })
  })

  it.each([
    ['alone', {}],
    ['with previous', { previous: withDraft }],
  ])('gets a new field from a snapshot and from events, for a new version %s', async (_, more) => {
    const expected = { euros: 2, tags: [] }
    for (const hasSnapshot of [false, true]) {
      const options = { ...createPlace(), ...withDraft, unlockKey }
      const old = await openJournal(options)
      await old.append({ euros: 2 })
      if (hasSnapshot) await old.lock({ unlockKey })
      await old.close()
      const updatedOptions = { ...options, ...more, version: 2, initial: { draft: true, tags: [] } as Fields }
      const updated = await openJournal(updatedOptions)
      expect(updated.state).toEqual(expected)
      await updated.append({ cents: 5 })
      await updated.lock({ unlockKey })
      await updated.close()
      await using reopened = await openJournal(updatedOptions)
      expect(reopened.state).toEqual({ ...expected, cents: 5 })
    }
  })

  it('adds no new field to a constant that the previous evolve returns', async () => {
    const empty: Fields = { count: 0 }
    const previous = { initial: { count: 1 } as Fields, evolve: (): Fields => empty }
    const place = { ...createPlace(), unlockKey }
    const old = await openJournal({ ...place, ...previous })
    await old.append('reset')
    await old.close()
    await using updated = await openJournal({ ...place, ...merging, version: 2, previous, initial: { names: [] } })
    expect([updated.state, empty]).toEqual([{ count: 0, names: [] }, { count: 0 }])
  })

  it('leaves the fields of a new version to migrate', async () => {
    const options = { ...createPlace(), ...merging, unlockKey }
    const old = await openJournal(options)
    await old.append({ euros: 2 })
    await old.lock({ unlockKey })
    await old.close()
    const migrate = ({ euros, cents }: { euros: number; cents?: number }): Fields => ({ cents: cents ?? euros * 100 })
    await using updated = await openJournal({ ...options, version: 2, initial: { cents: 0, isNew: true }, migrate })
    expect(updated.state).toEqual({ cents: 200 })
  })

  it('refuses an unknown option, also of lock', async () => {
    const options = { ...createPlace(), ...merging }
    await expect(openJournal({ ...options, unlockkey: unlockKey } as never)).rejects.toThrow('no option "unlockkey"')
    await using journal = await openJournal({ ...options, unlockKey })
    await expect(journal.lock({ unlockKey, erase: true } as never)).rejects.toThrow('no option "erase"')
  })
})

it.each([
  ['events', false],
  ['a snapshot and events', true],
])(
  'a copy of a closed journal with %s opens whole or is refused, whichever file lacks its end',
  async (_, hasSnapshot) => {
    collectWarnings()
    const options = { directory: newDirectory(), unlockKey, initial: 0, evolve: (count: number) => count + 1 }
    const journal = await openJournal(options)
    await journal.append('first')
    if (hasSnapshot) await journal.lock({ unlockKey })
    for (const event of ['second', 'third']) await journal.append(event.repeat(30))
    await journal.close()

    const results = new Set<unknown>()
    for (const name of readdirSync(join(options.directory, 'log'))) {
      const { size } = statSync(join(options.directory, 'log', name))
      for (const missingBytes of [1, 60, 150, 300, 450, size]) {
        const directory = newDirectory()
        cpSync(options.directory, directory, { recursive: true })
        truncateSync(join(directory, 'log', name), Math.max(0, size - missingBytes))
        const copy = await openJournal({ ...options, directory }).catch((error: unknown) => {
          expect(error).toBeInstanceOf(RaftLogError)
          return null
        })
        results.add(copy?.state ?? 'refused')
        await copy?.close()
      }
    }
    results.delete(3)
    expect([...results]).toEqual(['refused'])
  },
)
