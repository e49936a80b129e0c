import { inspect } from 'node:util'
import { encodePlainData, StateHistory, tryEncodeState } from '@leastwise/raftlog/node/internal'
import { expect, it } from 'vitest'
import {
  applyEntry,
  decodeSnapshot,
  encodeSnapshot,
} from '../../../../packages/raftlog/src/node/journal/journal-records.ts'

it.each([{ exact: '["o",hunter2]' }, { exact: '["hunter2"]' }, { exact: '["bigint","hunter2"]' }, { version: '2' }])(
  'a snapshot of a journal with %j is refused with a code, and is not quoted',
  async (fields) => {
    const snapshot = Buffer.from(`#2${JSON.stringify([{ type: 'host-kept', state: null, ...fields }])}`)
    const error = await Promise.resolve(snapshot)
      .then(decodeSnapshot)
      .catch((thrown: unknown) => thrown)
    expect(error).toThrowCode('JOURNAL_UNREADABLE')
    expect(inspect(error)).not.toContain('hunter2')
  },
)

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
  const first = history.checkpoint?.copy?.() as Map<number, unknown>
  expect(first.size).toBe(5000)
  first.clear()
  expect(Buffer.compare(encodeSnapshot(history), snapshot)).toBe(0)
  expect(history.checkpoint?.text).toBe(tryEncodeState(jobs()))
})

it('a state that is not plain data can begin a history, as the initial state of a journal does', () => {
  const shared = { text: 'x'.repeat(70_000) }
  const state = { words: Uint32Array.of(1), one: shared, same: shared }
  const snapshot = encodeSnapshot(StateHistory.EMPTY.after({ type: 'host-kept', state }))
  expect(decodeSnapshot(snapshot).checkpoint?.text).toBe(tryEncodeState(state))
})
