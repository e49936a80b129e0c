import { createNodeKey } from '@leastwise/identity/node'
import { allOf, createCsr, verifyCsr } from '@leastwise/identity/parts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { warnUnchecked } from '../../packages/base/src/arguments/unchecked.ts'
import { collectWarnings } from '../support/warnings.ts'
import { worker } from './support/cluster.ts'

it('a predicate in place of an authorizer warns at its first success, and only once', () => {
  const warnings = collectWarnings('LEASTWISE_UNCHECKED')
  const authorize = allOf((peer) => peer.zone === 'web')
  authorize(worker.peer)
  authorize(worker.peer)
  expect(warnings()).toEqual([expect.stringContaining('throw synchronously to refuse')])
})

it('an authorizer that returns the null of a failed match warns', () => {
  const warnings = collectWarnings('LEASTWISE_UNCHECKED')
  allOf((peer) => /^pay/.exec(peer.role))(worker.peer)
  expect(warnings()).toEqual([expect.stringContaining('returned a null')])
})

it('a verifier that returns the object of a KMS in place of a boolean warns', async () => {
  const warnings = collectWarnings('LEASTWISE_UNCHECKED')
  const { pem } = await createCsr(createNodeKey())
  await verifyCsr(pem, { verify: () => ({ valid: true }) as never })
  expect(warnings()).toEqual([expect.stringContaining('return a boolean')])
})

it('LEASTWISE_UNCHECKED goes to the console in a runtime without process', () => {
  const print = vi.spyOn(console, 'warn').mockReturnValue()
  onTestFinished(() => print.mockRestore())
  vi.stubGlobal('process', undefined)
  try {
    warnUnchecked('a check is missing')
  } finally {
    vi.unstubAllGlobals()
  }
  expect(print.mock.calls).toEqual([['LEASTWISE_UNCHECKED: a check is missing']])
})
