import { join } from 'node:path'
import { openAgent } from 'leastwise/agent'
import { expect, it, onTestFinished } from 'vitest'
import { testStore } from '../../../../../test/support/test-store.ts'
import { until } from '../../../../../test/support/until.ts'
import { replicasIn } from '../../../support/replicas.ts'

/** A manager on a store, and an agent that may read the secret `db` and has not read it yet. */
async function setUp() {
  const { store, save } = testStore()
  const { open, directory } = replicasIn({ options: () => ({ store }) })
  const manager = await open()
  await manager.secrets.import('db=first', { grant: { zone: 'api' } })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
  const events: string[] = []
  const onEvent = ({ event }: { readonly event: string }): void => void events.push(event)
  const agent = await openAgent({ directory: join(directory, 'agent'), managers: [manager.address], token, onEvent })
  onTestFinished(agent.close)
  const reopen = async () => {
    events.length = 0
    const next = await open({ listen: manager.address, onEvent })
    await until('the assignments', () => events.includes('assignments'))
    return next
  }
  return { manager, open, reopen, save, events, read: async () => String(await agent.secrets.get('db')) }
}

it('a node keeps a newer value if an old copy of the database lacks that the node reads the secret', async () => {
  const { manager, reopen, save, events, read } = await setUp()
  const restore = save()
  await manager.secrets.update('db', 'second')
  expect(await read()).toBe('second')
  await manager.close()
  restore()
  const restored = await reopen()
  expect(await read()).toBe('second')
  await until('the detection', () => events.includes('rollback-detected'))
  await restored.secrets.update('db', 'third')
  await until('the next value', async () => (await read()) === 'third')
})

it('a node takes the value of a secret that was removed and created again while the node was away', async () => {
  const { manager, open, reopen, events, read } = await setUp()
  await manager.secrets.update('db', 'second')
  expect(await read()).toBe('second')
  await manager.close()
  const elsewhere = await open()
  await elsewhere.secrets.revoke('db', { zone: 'api' })
  await elsewhere.secrets.remove('db')
  await elsewhere.secrets.import('db=anew', { grant: { zone: 'api' } })
  await elsewhere.close()
  await reopen()
  expect([await read(), events.includes('rollback-detected')]).toEqual(['anew', false])
})
