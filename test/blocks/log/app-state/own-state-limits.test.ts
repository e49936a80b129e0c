import { StateHistory } from '@leastwise/log/app-state/history.ts'
import { openLogStore } from '@leastwise/log/app-state/log-store.ts'
import { AppState } from '@leastwise/log/app-state/own-state.ts'
import { decodePlainDataListItems } from '@leastwise/log/app-state/plain-data.ts'
import { parseVersionedDeciders } from '@leastwise/log/app-state/rules.ts'
import { memoryLog, RaftLogError } from 'leastwise/raftlog/parts'
import { secretCatalogue } from 'leastwise/secrets'
import { describe, expect, it, vi } from 'vitest'
import { fieldNamesOf } from '../../../../blocks/log/src/app-state/initial-fields.ts'
import { MAX_CHECK_BUDGET_BYTES, MutationGuard } from '../../../../blocks/log/src/app-state/mutation-guard.ts'
import { mayBeConstant } from '../../../../blocks/log/src/app-state/shared-objects.ts'
import { parseTagged, stringifyTagged } from '../../../../blocks/log/src/app-state/tagged-json.ts'

describe('plain data', () => {
  it('keeps an object whose key looks like a type tag', () =>
    expect(parseTagged(stringifyTagged({ $big: '1' }))).toEqual({ $big: '1' }))

  it.each(['{1]', '[1}', '[', ''])('refuses %j as a list', (text) => {
    expect(() => [...decodePlainDataListItems(Buffer.from(text), RaftLogError)]).toThrowCode('JOURNAL_UNREADABLE')
  })

  it.each(['"ab"', '[1]', '[1,2,3]'])('refuses %s as an entry of a map', (entry) => {
    expect(() => parseTagged(`{"$map":[${entry}]}`)).toThrow('not a pair')
  })
})

describe('the state of an application', () => {
  const stateWith = (evolve: (state: string, event: string) => unknown): AppState =>
    new AppState({
      name: 'the state',
      Refusal: RaftLogError,
      rules: parseVersionedDeciders('open', { initial: '', evolve }),
    })

  it('does not grow one byte beyond its room', () => {
    const state = stateWith((text, event) => text + event)
    const { after } = state.accept('append', StateHistory.EMPTY, ['abc'], 1000)
    expect(() => state.accept('append', after, ['d'], after.bytes)).toThrowCode('STATE_TOO_LARGE')
  })

  it('cannot be read by its own evolve', () => {
    const state: AppState = stateWith(() => state.liveAt('read', StateHistory.EMPTY))
    expect(() => state.accept('append', StateHistory.EMPTY, ['a'], 1000)).toThrow('evolve cannot use its own state')
  })

  it('is no constant of the application if an event has changed it in place', () => {
    const counter = { sum: 1 }
    expect([counter, { sum: 0 }].map((former) => mayBeConstant(counter, former))).toEqual([false, true])
  })

  it('has no named fields if it is opaque, as the catalogue of secrets is', () => {
    expect([{ sum: 0 }, secretCatalogue.initial].map(fieldNamesOf)).toEqual([['sum'], undefined])
  })

  it('is not searched for mutations beyond the budget', () => {
    expect([0, 1].map((more) => new MutationGuard().canAfford(MAX_CHECK_BUDGET_BYTES + more))).toEqual([true, false])
  })

  it('writes no change that builds on a failed write', async () => {
    const log = memoryLog()
    const append = vi.fn(log.append).mockRejectedValueOnce(new Error('disk fault'))
    const unused = (): never => expect.unreachable()
    const store = await openLogStore<number, number, number>(
      { ...log, append },
      {
        initial: 0,
        decide: (_, commands) => commands,
        evolve: (sum, event) => sum + event,
        encode: (events) => Uint8Array.from(events),
        sizeOf: () => 1,
        replay: unused,
        restore: unused,
        snapshotOf: unused,
        diskFullError: unused,
      },
    )
    for (const command of [1, 2]) await expect(store.commit(() => [command])).rejects.toThrow('disk fault')
    expect(append).toHaveBeenCalledOnce()
  })
})
