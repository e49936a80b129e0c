import { setImmediate as nextTurn } from 'node:timers/promises'
import type { BlockEvent } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createEmit } from '../../../../blocks/storage/src/block/emit-events.ts'
import { collectWarnings } from '../../../support/warnings.ts'

function open(listener?: () => unknown) {
  const [events, closing, time] = [[] as BlockEvent[], new AbortController(), { now: 1 }]
  onTestFinished(() => closing.abort())
  const emit = createEmit(listener ?? ((event) => events.push(event)), { now: () => time.now }, closing.signal)
  const flood = (): void => {
    for (let at = 0; at < 20; at += 1) emit({ event: 'join-refused', code: 'TOKEN_UNKNOWN', from: `10.0.0.${at}` })
  }
  return { events, closing, time, emit, flood }
}

describe('the events of a block', () => {
  it('a client causes 16 equal events from any addresses, and hides no other event', () => {
    const { events, closing, emit, flood } = open()
    flood()
    emit({ event: 'join-refused', code: 'TOKEN_REVOKED', tokenId: undefined })
    closing.abort()
    expect(events.slice(16)).toStrictEqual([
      { at: 1, event: 'join-refused', code: 'TOKEN_REVOKED' },
      { at: 1, event: 'missed', count: 4 },
    ])
  })

  it('the missed events are reported after ten seconds, by the clock or without a further event', () => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const { events, time, flood } = open()
    flood()
    time.now += 10_000
    flood()
    vi.advanceTimersByTime(10_000)
    expect(events.flatMap(({ event }, at) => (event === 'missed' ? [at] : []))).toEqual([16, 33])
  })

  it('a stored change is never left out', () => {
    const { events, emit } = open()
    for (let at = 0; at < 20; at += 1) emit({ event: 'changed', operation: 'root/rotate', targets: [] })
    expect(events).toHaveLength(20)
  })

  it.each([
    ['throws', (): unknown => JSON.parse('{')],
    ['rejects', async () => await Promise.reject(new Error('the log is full'))],
  ])('a listener that %s causes one warning', async (_how, listener) => {
    const warnings = collectWarnings('')
    open(listener).flood()
    await nextTurn()
    expect(warnings()).toEqual([expect.stringContaining('onEvent has failed')])
  })
})
