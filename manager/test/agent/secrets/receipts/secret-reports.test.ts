import { expect, it } from 'vitest'
import { createSecretReporter } from '../../../../packages/agent/src/secrets/receipts/secret-reports.ts'

it('during a secret rotation, a worker reports the new value as in use only after that value becomes the current value', async () => {
  const reporter = createSecretReporter(() => 1)
  for (const versions of [{ s1: 1 }, { s1: 1, 's1.next': 2 }, { s1: 2, 's1.previous': 1 }]) {
    const told = new Map(Object.entries(versions))
    reporter.held('t1', told)
    reporter.taken('t1', told)
  }
  reporter.wiped('t1', new Map([['s1', 2]]))
  const reports = await reporter.queue.take({ signal: AbortSignal.timeout(1000) })
  expect(reports.map(({ version, state }) => `${version} ${state}`)).toEqual([
    '1 held',
    '1 taken',
    '2 held',
    '2 taken',
    '1 wiped',
  ])
})

it('a worker never reports a newer secret version as in use if the task has the secret in an environment variable', async () => {
  const reporter = createSecretReporter(() => 1)
  reporter.fixed('t1', new Map([['s1', 1]]))
  for (const version of [1, 2]) {
    const told = new Map(Object.entries({ s1: version, s2: version }))
    reporter.held('t1', told)
    reporter.taken('t1', told)
    reporter.wiped('t1', told)
  }
  reporter.wiped('t1')
  const reports = await reporter.queue.take({ signal: AbortSignal.timeout(1000) })
  expect(reports.map(({ secretId, version, state }) => `${secretId} ${version} ${state}`)).toEqual([
    ...['s1 1 held', 's2 1 held', 's1 1 taken', 's2 1 taken'],
    ...['s1 2 held', 's2 2 held', 's2 2 taken', 's2 1 wiped'],
    ...['s1 1 wiped', 's1 2 wiped', 's2 2 wiped'],
  ])
})
