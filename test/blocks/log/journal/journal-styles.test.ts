import { generateUnlockKey, memoryStore, openJournal, type StoreJournalOptions } from 'leastwise/raftlog/node'
import { expect, it, onTestFinished } from 'vitest'
import { ownStateStylesContract } from '../../../ports/own-state-styles.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const unlockKey = generateUnlockKey()
const createPlace = () => ({ store: memoryStore(), unlockKey })

ownStateStylesContract('a journal', () => {
  const place = createPlace()
  return async (decider) => {
    const journal = await openJournal({ ...place, ...decider } as StoreJournalOptions<unknown, unknown>)
    onTestFinished(journal.close)
    return { add: journal.append, state: () => journal.state, close: journal.close }
  }
})

it.each([1, 2])('replays many frozen states of version %i in linear time', async (version) => {
  collectWarnings()
  const EVENTS = 100
  let runs = 0
  function evolve(state: { count: number }, event: string): { count: number } {
    runs += 1
    if (event === 'frozen') return Object.freeze({ count: state.count + 1 })
    state.count += 1
    return state
  }
  const place = createPlace()
  const previous = { initial: { count: 0 }, evolve }
  // Release 0.16 has accepted such events. This writer stands for it.
  const writer = await openJournal({ ...place, ...previous, evolve: (state) => state })
  for (let at = 0; at < EVENTS; at += 1) await writer.append(at % 2 === 0 ? 'frozen' : 'in place')
  await writer.close()

  runs = 0
  await using reader = await openJournal({ ...place, ...previous, ...(version === 2 && { version, previous }) })
  expect(reader.state).toEqual({ count: EVENTS })
  expect(runs).toBeLessThanOrEqual(3 * EVENTS)
})

it('finds a hidden field that appears only after many events', async () => {
  const warnings = collectWarnings()
  const evolve = (state: object, event: string): object => (event === 'hide' ? { [Symbol('id')]: 1 } : state)
  await using journal = await openJournal({ ...createPlace(), initial: {}, evolve })
  const repeat = async (event: string) => await Promise.all(Array.from({ length: 150 }, () => journal.append(event)))
  await repeat('wait')
  expect(warnings()).toEqual([])
  await repeat('hide')
  expect(warnings()).toEqual([expect.stringContaining('a field that a snapshot loses')])
})

it.each([
  ['NaN', Number.NaN],
  ['undefined', undefined],
])('lock throws that it cannot erase events if a state above 1 MiB has %s in a list', async (name, value) => {
  const warnings = collectWarnings('STATE_NOT_KEPT')
  const evolve = (list: unknown[], event: string): unknown[] => [...list, event === 'measure' ? value : event]
  await using journal = await openJournal({ ...createPlace(), initial: ['x'.repeat(1_100_000)], evolve })
  await journal.append('measure')
  expect(warnings()).toEqual([])
  await expect(journal.lock({ unlockKey })).rejects.toMatchObject({ code: 'STATE_NOT_KEPT' })
  expect(warnings()).toEqual([expect.stringContaining(`${name} cannot be kept`)])
})

it.each([
  ['events', false],
  ['a snapshot', true],
])('a new field of initial reaches a journal with %s through version and migrate', async (_name, hasSnapshot) => {
  const place = createPlace()
  const evolve = <State extends { count: number }>(state: State): State => ({ ...state, count: state.count + 1 })
  const previous = { initial: { count: 0 }, evolve }
  const old = await openJournal({ ...place, ...previous })
  await old.append('counted')
  if (hasSnapshot) await old.lock({ unlockKey })
  await old.close()

  const migrate = (state: { count: number }) => ({ ...state, limit: 5 })
  const decider = { version: 2, previous, migrate, initial: { count: 0, limit: 5 }, evolve }
  await using journal = await openJournal({ ...place, ...decider })
  expect(journal.state).toEqual({ count: 1, limit: 5 })
})

it('copies a reset to the initial of a previous version', async () => {
  const place = createPlace()
  const initial = { rows: [] as string[] }
  function evolve(state: typeof initial, row: string): typeof initial {
    if (row === 'clear') return initial
    state.rows.push(row)
    return state
  }
  const previous = { initial, evolve }
  const old = await openJournal({ ...place, ...previous })
  for (const row of ['clear', 'a row', 'clear']) await old.append(row)
  await old.close()
  await using journal = await openJournal({ ...place, version: 2, previous, initial: { rows: [] as string[] }, evolve })
  expect([journal.state, initial]).toEqual([{ rows: [] }, { rows: [] }])
})

it('stops checking an initial that the host has filled as a cache', async () => {
  let checks = 0
  const initial: Record<string, object> = {}
  await using journal = await openJournal({ ...createPlace(), initial, evolve: () => ({}) })
  const ownKeys = (entry: object) => {
    checks += 1
    return Reflect.ownKeys(entry)
  }
  initial['page'] = new Proxy({ text: 'x'.repeat(500_000) }, { ownKeys })
  await journal.append('first')
  checks = 0
  await journal.append('second')
  expect(checks).toBe(0)
})

it('refuses migrate without version, because it would never run', async () => {
  const decider = { initial: 0, evolve: (sum: number) => sum + 1, migrate: (sum: number) => sum * 100 }
  for (const mistake of [decider, { ...decider, version: 3, previous: decider }]) {
    const opening = openJournal({ ...mistake, ...createPlace() })
    await expect(opening).rejects.toThrow(TypeError)
    await expect(opening).rejects.toThrow('raise version, or remove migrate')
  }
})
