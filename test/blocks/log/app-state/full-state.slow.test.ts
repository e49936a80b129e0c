// Events near the limit of a state. This file mocks no module, so the mutation tests record it.
import { RaftLogError } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
import { AppState } from '../../../../blocks/log/src/app-state/own-state.ts'
import { parseVersionedDeciders } from '../../../../blocks/log/src/app-state/rules.ts'
import { decodeState, encodeState } from '../../../../blocks/log/src/app-state/state-text.ts'

interface Note {
  readonly length: number
  /** It makes the event large, whatever the event does. */
  readonly padding?: string
}

const BALLAST = 1_050_000
const NOTE = 6000
const PADDING = 'p'.repeat(2 * NOTE)
/** The size of the ballast and one note of `NOTE` characters. A snapshot adds a few bytes to it. */
const ROOM = encodeState(['a'.repeat(BALLAST), 'a'.repeat(NOTE)]).bytes

/** Appends a note to a state that has only the ballast. Says on which states `evolve` has run. */
function appendNearLimit(note: Note) {
  const evolved: unknown[] = []
  const evolve = (notes: readonly string[], { length }: Note): readonly string[] => {
    evolved.push(notes)
    return [...notes, 'a'.repeat(length)]
  }
  const rules = parseVersionedDeciders('open', { initial: [], evolve })
  const state = new AppState({ name: 'the state', Refusal: RaftLogError, isJournal: true, rules })
  const ballast = { length: BALLAST, padding: 'p'.repeat(BALLAST) }
  const { after: history } = state.accept('append', StateHistory.EMPTY, [ballast], ROOM)
  const live = state.liveAt('read', history)
  evolved.length = 0
  let result = 'accepted'
  try {
    state.accept('append', history, [note], ROOM)
  } catch (error) {
    result = error instanceof RaftLogError ? error.code : String(error)
  }
  return { result, ranOn: evolved.map((notes) => (notes === live ? 'live' : 'copy')) }
}

describe('a state near its limit', () => {
  it('takes a small event', () => {
    expect(appendNearLimit({ length: 1 })).toEqual({ result: 'accepted', ranOn: ['live'] })
  })

  it('takes a large event whose result fits', () => {
    expect(appendNearLimit({ length: 1, padding: PADDING })).toEqual({ result: 'accepted', ranOn: ['live'] })
  })

  it('counts the overhead of a snapshot', () => {
    const refusal = appendNearLimit({ length: NOTE, padding: PADDING })
    expect(refusal).toEqual({ result: 'STATE_TOO_LARGE', ranOn: ['live'] })
  })

  it('refuses one byte more', () => {
    const refusal = appendNearLimit({ length: NOTE + 1, padding: PADDING })
    expect(refusal).toEqual({ result: 'STATE_TOO_LARGE', ranOn: ['live'] })
  })
})

it('a text without its long strings is no stored state', () => {
  expect(() => decodeState(encodeState('a'.repeat(65)).text)).toThrow('not a result of encodeState')
})
