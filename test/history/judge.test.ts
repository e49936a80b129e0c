import { describe, expect, it } from 'vitest'
import { type Call, judge } from './judge.ts'

/** Each call ends before the next one starts, unless it has an `end` of its own. */
const historyOf = (key: string, calls: readonly Partial<Call>[]): Call[] =>
  calls.map((call, at) => ({ key, name: 'append', args: [], start: 2 * at, end: 2 * at + 1, ...call }))

describe('the history checker', () => {
  it.each<[string, Partial<Call>, Partial<Call>, Partial<Call>]>([
    ['secret-a', { name: 'put', args: ['a', 'old'] }, { name: 'remove' }, { name: 'read', value: 'old' }],
    ['task-a', { name: 'grant' }, { name: 'release' }, { name: 'assigned', value: true }],
    ['token-a', { name: 'redeem', code: 'KEYS_WRONG' }, { name: 'revoke' }, { name: 'redeem' }],
    ['node-a', { name: 'sign' }, { name: 'evict' }, { name: 'read' }],
  ])('allows a use of %s during its removal or after a failed one, and not after it', (key, first, removal, use) => {
    const verdicts = [{ end: 9 }, { end: Infinity, code: 'STORE_FAILED' }, {}].map(
      (outcome) => judge(historyOf(key, [first, { ...removal, ...outcome }, use]), []).violations,
    )
    expect(verdicts).toEqual([[], [], [`the calls for ${key} are not linearizable`]])
  })

  it.each<[string, Partial<Call>[], number[]]>([
    ['an event twice', [{ args: [1] }], [1, 1]],
    ['a refused event', [{ args: [1], code: 'KEYS_WRONG' }], [1]],
    ['lost an event', [{ args: [1] }], []],
    ['gone back in time', [{ args: [2] }, { name: 'tail', value: [1, 1] }], [1, 2]],
  ])('notices that the journal has %s', (words, calls, events) => {
    expect(judge(historyOf('journal', calls), events).violations).toEqual([`the journal has ${words}`])
  })
})
