import * as fc from 'fast-check'
import { RaftLogError } from 'leastwise/raftlog/parts'
import { describe, expect, it, vi } from 'vitest'
import { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
import { AppState } from '../../../../blocks/log/src/app-state/own-state.ts'
import { parseVersionedDeciders } from '../../../../blocks/log/src/app-state/rules.ts'
import { copyOfState, decodeState, encodeState, exactTextOf } from '../../../../blocks/log/src/app-state/state-text.ts'
import '../../../support/seeded-laws.ts'
import { collectWarnings } from '../../../support/warnings.ts'

/** They take one to six bytes in JSON. */
const character = fc.constantFrom('a', '\n', '"', 'é', '€', '😀', '\u0000', '\ud800')

describe('an encoded state', () => {
  const text = fc.tuple(character, fc.constantFrom(0, 64, 65, 200)).map(([each, count]) => each.repeat(count))
  const values = [text, fc.constantFrom('["long"]', 'long', null, 1, -0, undefined)]
  const state = fc.anything({ values, key: text, maxDepth: 3, withMap: true, withSet: true, withNullPrototype: true })

  it('has the exact size and gives an exact copy, whichever encoding came before', async () => {
    await fc.assert(
      fc.property(fc.array(state), fc.array(state), fc.array(state), (common, removed, added) => {
        const similar = encodeState([common, removed, structuredClone(common)])
        const value = [common, added, structuredClone(common)]
        const encoded = encodeState(value, { similar })
        const exactText = exactTextOf(encoded)
        expect(encoded.bytes).toBe(encodeState(value).bytes)
        expect(Buffer.byteLength(encoded.text) + encoded.longBytes).toBe(Buffer.byteLength(exactText))
        expect(exactTextOf(encodeState(copyOfState(encoded)))).toBe(exactText)
        expect(decodeState(exactText)).toEqual(value)
      }),
    )
  })

  it('keeps shared objects shared', async () => {
    await fc.assert(
      fc.property(fc.array(state), (shared) => {
        const [first, second] = copyOfState(encodeState([shared, shared])) as readonly unknown[]
        expect(first).toBe(second)
      }),
    )
  })

  it('cannot pass for a stored state', () => {
    expect(() => decodeState(encodeState('a'.repeat(65)).text)).toThrow('not a result of encodeState')
  })
})

describe('a state near its limit', () => {
  const BALLAST_BYTES = 1_050_000
  const ROOM = BALLAST_BYTES + 6000

  type Notes = Map<string, { readonly text: string }>
  interface Change {
    readonly type: 'fail' | 'put' | 'remove' | 'share'
    readonly key: string
    readonly character: string
    readonly count: number
    /** It makes the event large, whatever the event does. */
    readonly padding: string
  }

  /** It changes the state in place, also before it fails. */
  function evolve(notes: Notes, { type, key, character, count }: Change): Notes {
    if (type === 'remove') notes.delete(key)
    else if (type === 'share') notes.set(key, notes.get('a') ?? { text: '' })
    else notes.set(key, { text: character.repeat(count) })
    if (type === 'fail') throw new Error('evolve has failed')
    return notes
  }

  const put = (key: string, count: number, padding = ''): Change => ({
    type: 'put',
    key,
    character: 'a',
    count,
    padding,
  })

  function openNearlyFull() {
    collectWarnings()
    const spiedEvolve = vi.fn(evolve)
    const rules = parseVersionedDeciders('open', { initial: new Map(), evolve: spiedEvolve })
    const state = new AppState({ name: 'the state', Refusal: RaftLogError, isJournal: true, rules })
    let history = state.accept('append', StateHistory.EMPTY, [put('ballast', BALLAST_BYTES)], ROOM).after
    function append(events: readonly Change[]): string {
      try {
        history = state.accept('append', history, events, ROOM).after
        return 'accepted'
      } catch (error) {
        return error instanceof RaftLogError ? error.code : String(error)
      }
    }
    return { append, spiedEvolve, read: () => state.liveAt('read', history) as Notes }
  }

  it('has exactly the accepted events', async () => {
    const change = fc.record<Change>({
      type: fc.constantFrom('put', 'put', 'put', 'put', 'remove', 'remove', 'share', 'fail'),
      key: fc.constantFrom('a', 'b', 'c'),
      character,
      count: fc.constantFrom(0, 65, 500, 1000, 2900, 5700, 7000),
      padding: fc.constantFrom('', 'p'.repeat(7000)),
    })
    const appends = fc.array(fc.array(change, { minLength: 1, maxLength: 2 }), { minLength: 10, maxLength: 10 })
    const results = new Set<unknown>()
    await fc.assert(
      fc.property(appends, (events) => {
        const { append, read } = openNearlyFull()
        const expected = structuredClone(read())
        for (const changes of events) {
          const result = append(changes)
          if (result === 'accepted') changes.reduce(evolve, expected)
          expect(exactTextOf(encodeState(read())) === exactTextOf(encodeState(expected))).toBe(true)
          results.add(result)
        }
      }),
      { numRuns: 15 },
    )
    expect([...results]).toEqual(expect.arrayContaining(['accepted', 'STATE_TOO_LARGE', 'Error: evolve has failed']))
  })

  it('refuses an event without a replay, and then takes one that fits', () => {
    const { append, read, spiedEvolve } = openNearlyFull()
    spiedEvolve.mockClear()
    const tooLarge = put('a', 7000, 'p'.repeat(7000))
    expect([append([tooLarge]), append([tooLarge])]).toEqual(['STATE_TOO_LARGE', 'STATE_TOO_LARGE'])
    expect(spiedEvolve).toHaveBeenCalledTimes(2)
    expect([...read().keys()]).toEqual(['ballast'])
    expect(append([{ ...tooLarge, count: 1 }])).toBe('accepted')
  })
})
