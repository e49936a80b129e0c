import { generateUnlockKey, memoryStore, openSecrets } from 'leastwise/secrets/node'
import { expect, it } from 'vitest'
import { decodeAnswer } from '../../../../../packages/secrets/src/wire/answer.ts'
import { linkOf } from '../../../worker/support.ts'

it('secrets-sent names the values of one response, and the tasks that get them', async () => {
  const ca = { clusterId: 'c', node: async () => ({}), evictions: async () => '', serviceBundle: async () => '' }
  const sent: unknown[] = []
  await using secrets = await openSecrets({
    store: memoryStore(),
    unlockKey: generateUnlockKey(),
    ca,
    onEvent: (event) => {
      if (event.event === 'secrets-sent') sent.push([event.secrets.map(({ name }) => name).sort(), event.tasks])
    },
  })
  let cursor = ''
  /** Polls as a worker that has applied the last response, and returns the new events. */
  const poll = async (): Promise<unknown[]> => {
    const text = await linkOf(secrets).answer('n', { cursor }, new AbortController().signal)
    cursor = decodeAnswer(text, 'n', cursor).set?.resultsIn ?? ''
    return sent.splice(0)
  }
  const bill = { taskId: 'bill', service: 'billing', secrets: ['db'] }
  const shop = { taskId: 'shop', service: 'web', secrets: ['hosts'] }
  const report = { taskId: 'report', secrets: ['db'] }
  await secrets.put('db', 'one')
  await secrets.put('hosts', 'one')

  await secrets.grant({ taskId: 'bill', nodeId: 'n', files: { password: 'db', copy: 'db' }, service: 'billing' })
  expect(await poll()).toStrictEqual([[['db'], [bill]]])
  await secrets.grant({ taskId: 'shop', nodeId: 'n', files: { hosts: 'hosts' }, service: 'web' })
  expect(await poll()).toStrictEqual([[['hosts'], [shop]]])
  await secrets.put('hosts', 'one')
  expect(await poll()).toStrictEqual([[['hosts'], [shop]]])
  await secrets.grant({ taskId: 'report', nodeId: 'n', files: { password: 'db' } })
  expect(await poll()).toStrictEqual([[['db'], [report]]])
  await secrets.put('db', 'two')
  expect(await poll()).toStrictEqual([[['db'], [bill, report]]])

  // This response has no value.
  await secrets.release('report')
  await secrets.grant({ taskId: 'edge', nodeId: 'n', files: {}, service: 'edge' })
  expect(await poll()).toEqual([])

  // A restarted worker gets a complete set.
  cursor = ''
  const allNames = ['db', 'hosts']
  expect(await poll()).toStrictEqual([[allNames, [bill, shop]]])
})
