import { expect, it } from 'vitest'
import { createRepetitionCheck } from '../../packages/cli/src/output/repeated-failures.ts'

it('a command prints a repeated failure again after ten minutes, after a session, and for another code', () => {
  let now = 0
  const isRepeated = createRepetitionCheck(() => now)
  const lost = { event: 'disconnected', code: 'MANAGER_UNREACHABLE' }
  const events = [lost, lost, { ...lost, code: 'MANAGER_UNTRUSTED' }, lost, { event: 'session' }, lost, lost]
  expect(events.map(isRepeated)).toEqual([false, true, false, true, false, false, true])
  now = 600_000
  expect([lost, lost].map(isRepeated)).toEqual([false, true])
})
