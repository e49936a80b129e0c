import { tokenRegistry } from 'leastwise/tokens'
import { expect, it } from 'vitest'
import { pruneInBatches } from '../../../packages/tokens/src/registry/registry.ts'

it.each([Number.NaN, -1, 0.5])('the pruning of tokens refuses the time %s, as each command does', (now) => {
  expect(() => pruneInBatches(tokenRegistry.initial, now)).toThrow(RangeError)
})
