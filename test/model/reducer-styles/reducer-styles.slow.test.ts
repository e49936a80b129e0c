import * as fc from 'fast-check'
import { produce } from 'immer'
import { generateUnlockKey, memoryStore, openJournal } from 'leastwise/raftlog/node'
import { expect, it } from 'vitest'
import { givenDeciderWarnings } from '../../../blocks/log/src/app-state/decider-warnings.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { createDecider, emptyForum, expectedAfter, type ForumEvent, RESETS, type Style, UPDATES } from './reducers.ts'

const keyOf = <Table extends object>(table: Table) => fc.constantFrom(...(Object.keys(table) as (keyof Table)[]))
const seldom = fc.constantFrom(false, false, false, true)

const UPDATE = keyOf(UPDATES)
const STYLE: fc.Arbitrary<Style> = fc.record({
  updates: fc.oneof(
    UPDATE.map((update) => ({ 'role-set': update, posted: update, visited: update, 'posts-cleared': update })),
    fc.record({ 'role-set': UPDATE, posted: UPDATE, visited: UPDATE, 'posts-cleared': UPDATE }),
  ),
  reset: keyOf(RESETS),
  reusesInitialPosts: seldom,
  hasConstantRoles: seldom,
  recovers: fc.boolean(),
})

const EVENTS: readonly ForumEvent[] = [
  { type: 'role-set', user: 'anna', role: 'member' },
  { type: 'posted', user: 'anna', text: 'hello' },
  { type: 'role-set', user: 'anna', role: 'banned' },
  { type: 'posts-cleared' },
  { type: 'posted', user: 'ben', text: 'good morning' },
  { type: 'visited' },
  { type: 'reset' },
]
/** This post takes the state above 4 KiB. */
const LONG_POST: ForumEvent = { type: 'posted', user: 'cleo', text: 'x'.repeat(5000) }
const OPERATIONS = ['restart', 'snapshot', 'snapshot of the reader', 'the reader uses Immer'] as const
type Step = ForumEvent | (typeof OPERATIONS)[number]
const STEPS = fc.array(fc.constantFrom<Step>(...EVENTS, ...EVENTS, LONG_POST, LONG_POST, ...OPERATIONS), {
  minLength: 10,
  maxLength: 30,
})

const unlockKey = generateUnlockKey()

/** An event in place may meet a frozen state. The caller hears of that, and the event must then have no effect. */
async function isAccepted(appended: Promise<void>): Promise<boolean> {
  try {
    await appended
    return true
  } catch (error) {
    expect(String(error)).toMatch(/^TypeError: .*(read only|not extensible)/)
    return false
  }
}

/** Two ordinary tests of a program, in one process. Each has one event of each kind. */
async function runSmallTests(style: Style): Promise<void> {
  const decider = createDecider(style)
  for (let test = 0; test < 2; test += 1) {
    await using journal = await openJournal({ ...decider, store: memoryStore(), unlockKey })
    for (const event of EVENTS) await isAccepted(journal.append(event))
  }
}

/** Runs a writer and a reader, and compares each of their states with the plain fold. Returns the refused events. */
async function runInProduction(style: Style, steps: readonly Step[]): Promise<ForumEvent[]> {
  const store = memoryStore()
  const start = async () => await openJournal({ ...createDecider(style), store, unlockKey })
  const refused: ForumEvent[] = []
  let expected = emptyForum()
  let writer = await start()
  await using reader = await start()
  try {
    for (const step of [...steps, 'restart', 'snapshot', 'restart'] as const) {
      if (step === 'restart') {
        await writer.close()
        writer = await start()
      } else if (step === 'snapshot') await writer.lock({ unlockKey })
      else if (step === 'snapshot of the reader') await reader.lock({ unlockKey })
      else if (step === 'the reader uses Immer') produce(reader.state, (page) => void (page.visits = -1))
      else if (await isAccepted(writer.append(step))) expected = expectedAfter(expected, step)
      else refused.push(step)
      await reader.sync()
      expect({ writer: writer.state, reader: reader.state }).toEqual({ writer: expected, reader: expected })
    }
  } finally {
    await writer.close()
  }
  return refused
}

const sharesConstants = ({ reset, reusesInitialPosts, hasConstantRoles }: Style): boolean =>
  reset === 'another constant' || reusesInitialPosts || hasConstantRoles

function mixesFrozenAndInPlace({ updates, reset }: Style): boolean {
  const used = Object.values(updates)
  const worksInPlace = used.includes('in place') || reset === 'Object.assign(state, initial)'
  return worksInPlace && (used.includes('Immer') || used.includes('Redux Toolkit'))
}

it('a journal equals a plain fold in each style of reducer, or a small test has warned', async () => {
  const allWarnings = collectWarnings()
  const seen = { warned: 0, mixed: 0, honest: 0 }
  const property = fc.property(STYLE, STEPS, async (style, steps) => {
    givenDeciderWarnings.clear()
    const earlier = allWarnings().length
    const warnings = (): string[] => allWarnings().slice(earlier)
    await runSmallTests(style)
    if (sharesConstants(style) && warnings().some((text) => /constant object|object of initial/.test(text))) {
      seen.warned += 1
      return
    }

    const refused = await runInProduction(style, steps)
    if (mixesFrozenAndInPlace(style)) seen.mixed += 1
    else {
      seen.honest += 1
      expect({ refused, warnings: warnings() }).toEqual({ refused: [], warnings: [] })
    }
  })
  await fc.assert(property, { numRuns: 200 })
  expect(Math.min(...Object.values(seen))).toBeGreaterThan(10)
})
