import { expect, it } from 'vitest'
import { createLeakWarning } from '../../../../packages/identity/src/node/tls/leak-warning.ts'
import { collectWarnings } from '../../../support/warnings.ts'

it.each(['26.8.0', '26.8.2'])('a server on Node %s warns of the leak once, at its hundredth client', (node) => {
  const [warn, warnings] = [createLeakWarning({ node }), collectWarnings('')]
  warn(99)
  expect(warnings()).toEqual([])
  warn(100)
  expect(warnings()).toEqual([expect.stringContaining(`Node v${node} leaks`)])
  warn(101)
  expect(warnings()).toHaveLength(1)
})

it.each([
  { node: '26.7.0' },
  { node: '26.80.0' },
  { node: '26.9.0' },
  { node: '26.8.0', bun: '1.5.0' },
  { node: '26.8.0', deno: '2.9.0' },
])('a server on %j warns of no leak', (versions) => {
  const warnings = collectWarnings('')
  createLeakWarning(versions)(100)
  expect(warnings()).toEqual([])
})
