import { getEventListeners } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { createNotifier } from '../../../../packages/base/src/async/notifier.ts'

const isPending = async (work: Promise<unknown>): Promise<boolean> =>
  await Promise.race([work.then(() => false), setImmediate(true)])

it('notify ends all current waits but no later wait, and leaves no listener on the signal', async () => {
  const changed = createNotifier()
  const { signal } = new AbortController()
  const waits = Array.from({ length: 50 }, async () => await changed.wait(signal))
  expect(await isPending(Promise.race(waits))).toBe(true)
  changed.notify()
  await Promise.all(waits)
  expect(getEventListeners(signal, 'abort')).toEqual([])
  expect(await isPending(changed.wait(signal))).toBe(true)
})

it('a wait resolves when its signal aborts, and is then forgotten', async () => {
  const changed = createNotifier()
  const control = new AbortController()
  let checks = 0
  const waiting = changed.wait(control.signal, () => ++checks > 0)
  control.abort()
  await waiting
  await changed.wait(control.signal)
  changed.notify()
  expect(checks).toBe(0)
})

it('a wait continues while its condition is false', async () => {
  const changed = createNotifier()
  let isReady = false
  const waiting = changed.wait(new AbortController().signal, () => isReady)
  changed.notify()
  expect(await isPending(waiting)).toBe(true)
  isReady = true
  changed.notify()
  await waiting
})

it('notify calls no listener that is added or disposed during the call', () => {
  const changed = createNotifier()
  const calls: string[] = []
  changed.listen(() => {
    calls.push('first')
    second[Symbol.dispose]()
    changed.listen(() => calls.push('added'))
  })
  const second = changed.listen(() => calls.push('second'))
  changed.notify()
  expect(calls).toEqual(['first'])
  changed.notify()
  expect(calls).toEqual(['first', 'first', 'added'])
})
