import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { openJournal } from 'leastwise/raftlog/node'
import { RaftLogError } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
import { decodePlainData, encodePlainData } from '../../../../blocks/log/src/app-state/plain-data.ts'
import { MAX_NESTING_DEPTH } from '../../../../blocks/log/src/app-state/state-encoder.ts'
import { decodeState, encodeState, exactTextOf } from '../../../../blocks/log/src/app-state/state-text.ts'
import { applyEntry, decodeSnapshot, encodeSnapshot } from '../../../../blocks/log/src/journal/journal-records.ts'
import { copySample } from '../../../support/copy-sample.ts'
import { ownState, push, stateAfter } from '../support/app-state-support.ts'
import { ledger } from '../support/ledger.ts'
import { utf8 } from '../support/log-support.ts'

const SAMPLES = join(import.meta.dirname, '../../../vectors/raftlog')
const ROOM = 2 ** 28

const textOf = (value: unknown): string => exactTextOf(encodeState(value))
const decode = (bytes: Uint8Array): unknown => decodePlainData(bytes, RaftLogError)

describe('the encoding of application state', () => {
  it('encodeState and decodeState preserve any value, and isPlain is true only if encodePlainData also preserves that value', async () => {
    const options = { withBigInt: true, withDate: true, withMap: true, withSet: true, withNullPrototype: true }
    await fc.assert(
      fc.property(fc.anything(options), (value) => {
        const { isPlain, flaw } = encodeState(value)
        const text = textOf(value)
        expect(textOf(decodeState(text))).toBe(text)
        expect(decodeState(text)).toEqual(value)
        if (flaw === null) expect(textOf(decode(encodePlainData(value))) === text).toBe(isPlain)
      }),
    )
  })

  it('refuses a value that is nested too deeply for the parser of the state log', () => {
    const nested = (levels: number): unknown =>
      Array.from({ length: levels }).reduce((inner) => new Map([[1, inner]]), 0)
    expect(encodeState(decode(encodePlainData(nested(MAX_NESTING_DEPTH)))).flaw).toBeNull()
    expect(() => encodeState(nested(MAX_NESTING_DEPTH + 1))).toThrow(TypeError)
  })

  it('an object that is referenced several times counts toward the encoded size once per reference', () => {
    const doubled = Array.from({ length: 40 }).reduce<unknown>((inner) => [inner, inner], 0)
    expect(encodeState(doubled).bytes).toBeGreaterThan(2 ** 40)
  })
})

describe('a large application state', () => {
  it('a caller that mutates the returned state does not affect later reads', () => {
    const own = ownState({ initial: ['x'.repeat(200_000)], evolve: push })
    let history = StateHistory.EMPTY
    for (let length = 2; length < 30; length += 1) {
      history = own.accept('commit', history, ['event'], ROOM).after
      const list = own.liveAt('state', history) as unknown[]
      expect(list).toHaveLength(length)
      list.pop()
    }
  })

  it('rejects an event that makes the state exceed its size limit, and accepts an event that shrinks the state', () => {
    const own = ownState({
      initial: [],
      evolve: (list: unknown[], text: string) => (text === '' ? [] : push(list, text)),
    })
    const add = (history: StateHistory, text: string): StateHistory =>
      own.accept('commit', history, [text], 25_000).after
    const full = add(add(StateHistory.EMPTY, 'x'.repeat(10_000)), 'x'.repeat(10_000))
    expect(() => add(full, 'x'.repeat(10_000))).toThrowCode('STATE_TOO_LARGE')
    expect(add(add(full, ''), 'x'.repeat(10_000)).bytes).toBeLessThan(11_000)
  })
})

describe('the storage format of application state', () => {
  it('a journal of release 0.2 opens', async () => {
    const directory = copySample(join(SAMPLES, 'journal-0.2'))
    const unlockKey = 'SWMKEY-1-dmw5aD9dnsjEJJkP0MkiqVTIh8ecECxoTBlbmuT/Jr8'
    await using journal = await openJournal({ directory, unlockKey, ...ledger })
    expect(journal.state.fillers).toBe(974)
  })

  it('reads records that release 0.3 wrote', () => {
    const stored = JSON.parse(readFileSync(join(SAMPLES, 'journal-0.3.json'), 'utf8')) as Record<
      'entry' | 'journal',
      string
    >
    const history = applyEntry(decodeSnapshot(utf8(stored.journal)), utf8(stored.entry))
    const list = stateAfter(history, { version: 2, initial: [], evolve: push }) as unknown[]
    expect(list).toStrictEqual([{ error: undefined }, { error: undefined }, new Date(5)])
    expect(list[0]).toBe(list[1])
  })

  it('a journal that uses no new feature writes snapshots in the format of release 0.2', () => {
    const own = ownState({ initial: [], evolve: push })
    expect(decode(encodeSnapshot(own.accept('append', StateHistory.EMPTY, ['a'], ROOM).after))).toEqual(['a'])
  })
})

it('a constant that evolve returns is not changed by later events', () => {
  const empty: unknown[] = []
  const own = ownState({
    initial: [],
    evolve: (list: unknown[], event: string) => (event === 'reset' ? empty : push(list, event)),
  })
  const { after } = own.accept('commit', StateHistory.EMPTY, ['reset'], ROOM)
  expect(own.accept('commit', after, ['a'], ROOM).value).toEqual(['a'])
  expect(empty).toEqual([])
})
