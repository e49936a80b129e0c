import { readFileSync } from 'node:fs'
import { inspect } from 'node:util'
import { StateHistory } from '@leastwise/log/app-state/history.ts'
import { encodePlainData } from '@leastwise/log/app-state/plain-data.ts'
import { tryEncodeState } from '@leastwise/log/app-state/state-text.ts'
import { describe, expect, it } from 'vitest'
import { checkpointOf } from '../../../../blocks/log/src/app-state/records.ts'
import { encodeState } from '../../../../blocks/log/src/app-state/state-text.ts'
import { applyEntry, decodeSnapshot, encodeSnapshot } from '../../../../blocks/log/src/journal/journal-records.ts'
import { ownState, stateAfter } from '../support/app-state-support.ts'

it.each([
  { exact: '["o",hunter2]' },
  { exact: '["hunter2"]' },
  { exact: '["bigint","hunter2"]' },
  { version: '2' },
  { initialNames: 'hunter2' },
])('a snapshot of a journal with %j is refused with a code, and is not quoted', async (fields) => {
  const snapshot = Buffer.from(`#2${JSON.stringify([{ type: 'host-kept', state: null, ...fields }])}`)
  const error = await Promise.resolve(snapshot)
    .then(decodeSnapshot)
    .catch((thrown: unknown) => thrown)
  expect(error).toThrowCode('JOURNAL_UNREADABLE')
  expect(inspect(error)).not.toContain('hunter2')
})

it.each(['{}', '[1 ]', '[{"a":1,"a":1}]', '[1e999]', '[-0]', '\ufeff[1]', '[{"\\u0024big":"1"}]', '[{"$big":"01"}]'])(
  'the entry %j of a journal is refused, because it is no list in the one valid form',
  (text) => {
    expect(() => applyEntry(StateHistory.EMPTY, Buffer.from(text))).toThrowCode('JOURNAL_UNREADABLE')
  },
)

it('a large snapshot gives a new copy of its state each time, and is stored again unchanged', () => {
  const jobs = () => new Map(Array.from({ length: 5000 }, (_, at) => [at, { at: new Date(at), $map: [1n] }]))
  const snapshot = encodePlainData(jobs())
  const history = decodeSnapshot(snapshot)
  const first = history.checkpoint?.copy() as Map<number, unknown>
  expect(first.size).toBe(5000)
  first.clear()
  expect(Buffer.compare(encodeSnapshot(history), snapshot)).toBe(0)
  expect(history.checkpoint?.copy()).toEqual(jobs())
})

it('a state that is not plain data can begin a history, as the initial state of a journal does', () => {
  const shared = { text: 'x'.repeat(70_000) }
  const state = { words: Uint32Array.of(1), one: shared, same: shared }
  const snapshot = encodeSnapshot(StateHistory.EMPTY.afterCheckpoint(checkpointOf(encodeState(state)), 1))
  expect(encodeState(decodeSnapshot(snapshot).checkpoint?.copy())).toEqual(tryEncodeState(state))
})

describe('the names of initial in a snapshot', () => {
  const sample = readFileSync(new URL('../../../vectors/raftlog/journal-0.17.json', import.meta.url), 'utf8')
  const { withNames, withoutNames } = JSON.parse(sample) as Record<'withNames' | 'withoutNames', string>
  const evolve = (): object => ({ count: 1 })
  const updated = { initial: { count: 0, draft: true, limit: 5 }, evolve }

  it('are written as in the stored sample', () => {
    const own = ownState({ initial: { count: 0, draft: true }, evolve })
    const { after } = own.accept('append', StateHistory.EMPTY, ['counted'], 2 ** 20)
    expect(Buffer.from(encodeSnapshot(after)).toString()).toBe(withNames)
  })

  it('tell a new field from a removed one', () => {
    expect(stateAfter(decodeSnapshot(Buffer.from(withNames)), updated)).toEqual({ count: 1, limit: 5 })
  })

  it('are kept by a process without the decider', () => {
    const snapshot = encodeSnapshot(decodeSnapshot(Buffer.from(withNames)))
    expect(Buffer.from(snapshot).toString()).toBe(withNames)
  })

  it('are missing in a snapshot of release 0.16, which gets no field', () => {
    expect(stateAfter(decodeSnapshot(Buffer.from(withoutNames)), updated)).toEqual({ count: 1 })
  })
})
