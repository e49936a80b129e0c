// A small state that no snapshot can hold fills its log with events. The tests give that log little room.
import { describe, expect, it } from 'vitest'
import { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { ownState, stateAfter } from '../support/app-state-support.ts'

const ROOM = 2000

class Money {
  readonly cents: number
  constructor(cents: number) {
    this.cents = cents
  }
}

/** `null` closes the account. */
type Booking = readonly [account: string, cents: number | null]

const WITH_CLASS = {
  initial: new Map<string, Money>(),
  evolve(balances: Map<string, Money>, [account, cents]: Booking): Map<string, Money> {
    if (cents === null) balances.delete(account)
    else balances.set(account, new Money((balances.get(account)?.cents ?? 0) + cents))
    return balances
  },
}

const PLAIN = {
  version: 2,
  previous: WITH_CLASS,
  migrate: (balances: Map<string, Money>) => new Map([...balances].map(([account, { cents }]) => [account, cents])),
  initial: new Map<string, number>(),
  evolve: (balances: Map<string, number>, [account, cents]: readonly [string, number]) =>
    balances.set(account, (balances.get(account) ?? 0) + cents),
}

/** Books a cent to each of two accounts until the log refuses that. */
function fillLog() {
  const warnings = collectWarnings('STATE_NOT_KEPT')
  const state = ownState(WITH_CLASS)
  const bookings = ['a', 'b'].map((account) => [account, 1])
  let history = StateHistory.EMPTY
  for (let cents = 0; cents < ROOM; cents += 1) {
    try {
      history = state.accept('append', history, bookings, ROOM).after
    } catch (refusal) {
      return { state, history, cents, refusal, warnings }
    }
  }
  return expect.unreachable('the log has not become full')
}

describe('a state with an instance of a class', () => {
  it('warns once that events will be refused', () => {
    expect(fillLog().warnings()).toEqual([
      expect.stringMatching(/Money cannot be kept.*256 MiB, new events are refused/),
    ])
  })

  it('names the class and the way out when its log is full, and does not advise to remove data', () => {
    const { state, history, refusal } = fillLog()
    const message = expect.stringMatching(/Money cannot be kept.*Raise version, and let migrate/) as string
    expect(refusal).toMatchObject({ code: 'STATE_TOO_LARGE', message })
    expect(String(refusal)).not.toContain('remove data')
    expect(() => state.accept('append', history, [['a', null]], history.bytes)).toThrow('Money cannot be kept')
  })

  it('accepts events again with a new version whose migrate gives plain data', () => {
    const full = fillLog()
    const state = ownState(PLAIN)
    let { history } = full
    for (let count = 0; count < 500; count += 1) history = state.accept('append', history, [['a', 1]], ROOM).after
    expect(history.bytes).toBeLessThan(ROOM / 10)
    const withoutPrevious = { version: 2, initial: PLAIN.initial, evolve: PLAIN.evolve }
    const balances = stateAfter(history, withoutPrevious) as Map<string, number>
    expect(Object.fromEntries(balances)).toEqual({ a: full.cents + 500, b: full.cents })
  })
})

it('a plain state that is too large gets the advice to remove data', () => {
  const state = ownState({ initial: '', evolve: (text: string, event: string) => text + event })
  expect(() => state.accept('append', StateHistory.EMPTY, ['x'.repeat(ROOM)], ROOM)).toThrow(
    /remove data from it first$/,
  )
})
