import { setImmediate as nextTurn } from 'node:timers/promises'
import { createSerialQueue } from '@leastwise/base'
import { expect, it } from 'vitest'

it('a serial queue runs jobs one at a time, also after a failed job', async () => {
  const run = createSerialQueue()
  const steps: string[] = []
  const failure = new Error('first')
  const results = await Promise.allSettled([
    run(async () => {
      await nextTurn()
      steps.push('first')
      throw failure
    }),
    run(() => steps.push('second')),
  ])
  expect(steps).toEqual(['first', 'second'])
  expect(results).toEqual([
    { status: 'rejected', reason: failure },
    { status: 'fulfilled', value: 2 },
  ])
})
