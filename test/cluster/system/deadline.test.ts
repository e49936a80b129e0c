import { getEventListeners } from 'node:events'
import { expect, it } from 'vitest'
import { createDeadline } from '../../../packages/cluster/src/system/deadline.ts'
import { isCollected } from '../../support/garbage.ts'

const aborted = async (signal: AbortSignal): Promise<void> => {
  await new Promise<void>((resolve) => {
    signal.addEventListener('abort', () => {
      resolve()
    })
  })
}

it('a deadline signal still aborts after a garbage collection', async () => {
  const { signal } = new AbortController()
  const over = aborted(createDeadline(signal, 200).signal)
  expect(await isCollected(new WeakRef({}))).toBe(true)
  await over
})

it("a deadline's signal aborts with the parent signal, and disposing of the deadline removes the listener from the parent signal", () => {
  const control = new AbortController()
  const reason = new Error('stopped')
  const first = createDeadline(control.signal, 60_000)
  const second = createDeadline(control.signal, 60_000)
  second[Symbol.dispose]()
  expect(getEventListeners(control.signal, 'abort')).toHaveLength(1)
  control.abort(reason)
  expect(first.signal.reason).toBe(reason)
  expect(second.signal.aborted).toBe(false)
  const third = createDeadline(control.signal, 60_000)
  expect(third.signal.reason).toBe(reason)
  for (const one of [first, third]) one[Symbol.dispose]()
})
