import { expect, it } from 'vitest'
import { parseVersionedDeciders } from '../../../../blocks/log/src/app-state/rules.ts'
import { createLossSearch } from '../../../../blocks/log/src/app-state/shared-objects.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const withHiddenField = (): object => ({ [Symbol('id')]: 1 })
const createSearch = () =>
  createLossSearch(parseVersionedDeciders('test', { initial: {}, evolve: (state: unknown) => state }).current)

it.each([
  [400 * 1024, 1],
  [400 * 1024 + 1, 0],
])('the search of a state of %i bytes gives %i warnings', (bytes, count) => {
  const warnings = collectWarnings()
  createSearch()(withHiddenField(), bytes)
  expect(warnings()).toHaveLength(count)
})

it.each([
  [99, 1],
  [100, 0],
])('after %i small states, the next one gives %i warnings', (earlierStates, count) => {
  const warnings = collectWarnings()
  const search = createSearch()
  for (let at = 0; at < earlierStates; at += 1) search({}, 10)
  search(withHiddenField(), 10)
  expect(warnings()).toHaveLength(count)
})
