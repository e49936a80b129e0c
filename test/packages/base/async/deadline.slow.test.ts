import { getEventListeners } from 'node:events'
import { expect, it } from 'vitest'
import { createDeadline } from '../../../../packages/base/src/async/deadline.ts'
import { whenAborted } from '../../../../packages/base/src/async/signals.ts'
import { systemClock } from '../../../../packages/base/src/node/clock.ts'
import { isCollected } from '../../../support/garbage.ts'

it('a deadline aborts with a TimeoutError, also after a garbage collection', async () => {
  const { signal } = createDeadline(undefined, 200, systemClock)
  expect(await isCollected(new WeakRef({}))).toBe(true)
  await whenAborted(signal)
  expect(signal.reason).toMatchObject({ name: 'TimeoutError' })
})

it('a deadline aborts with its parent signal, unless it was disposed', () => {
  const control = new AbortController()
  const reason = new Error('stopped')
  using first = createDeadline(control.signal, 60_000, systemClock)
  const second = createDeadline(control.signal, 60_000, systemClock)
  second[Symbol.dispose]()
  control.abort(reason)
  expect(first.signal.reason).toBe(reason)
  expect(second.signal.aborted).toBe(false)
  using third = createDeadline(control.signal, 60_000, systemClock)
  expect(third.signal.reason).toBe(reason)
})

it('disposing a deadline stops its timer and removes its listener', () => {
  const { signal } = new AbortController()
  const timers: AbortSignal[] = []
  const sleep = async (ms: number, options: { readonly signal: AbortSignal }): Promise<void> => {
    timers.push(options.signal)
    await systemClock.sleep(ms, options)
  }
  createDeadline(signal, 60_000, { sleep })[Symbol.dispose]()
  expect(timers.map(({ aborted }) => aborted)).toEqual([true])
  expect(getEventListeners(signal, 'abort')).toEqual([])
})
