import { expect, it } from 'vitest'
import { createBackoff } from '../../../../packages/base/src/async/backoff.ts'

it('pauses double up to the maximum, and start again after a reset', () => {
  const backoff = createBackoff({ firstMs: 100, maxMs: 500 })
  expect(Array.from({ length: 5 }, backoff.next)).toEqual([100, 200, 400, 500, 500])
  backoff.reset()
  expect(backoff.next()).toBe(100)
})

it('the first pause is not longer than the maximum', () => {
  expect(createBackoff({ firstMs: 100, maxMs: 50 }).next()).toBe(50)
})
