import { Secret } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { secretValuePoolOf } from '../../../packages/agent/src/secrets/shared-values.ts'

const valueOf = (text: string): Secret => Secret.copyOf(Buffer.from(text))

it('a worker keeps one copy of a secret value that several tasks share, until the last of those tasks ends', () => {
  const worker = {}
  const [first, second] = [valueOf('one'), valueOf('one')]
  const shared = secretValuePoolOf(worker).share('db', first)
  expect(secretValuePoolOf(worker).share('db', second)).toBe(shared)
  expect([first.wiped, second.wiped]).toEqual([false, true])
  const other = secretValuePoolOf(worker).share('db', valueOf('two'))
  secretValuePoolOf(worker).release(shared)
  expect(shared.wiped).toBe(false)
  secretValuePoolOf(worker).release(shared)
  expect([shared.wiped, other.wiped]).toEqual([true, false])
  expect(secretValuePoolOf(worker).share('db', valueOf('one')).wiped).toBe(false)
})
