import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { openAgent } from 'leastwise/agent'
import { expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../../test/support/until.ts'
import { openRunCluster } from '../cluster/support/run-support.ts'

it('a service and a task get new certificates soon after their machine was suspended', {
  timeout: 90_000,
}, async () => {
  const { manager, root, token } = await openRunCluster()
  await manager.identities.grant({ service: 'shop', zone: 'api' })
  await using agent = await openAgent({ directory: join(root, 'agent'), managers: [manager.address], token })
  const options = (await agent.identity('shop')).tls()
  const readers = [(): string | Buffer => options.cert]
  agent.run('hold', async (task, { signal }) => {
    readers.push(() => task.secret('svid.pem'))
    await once(signal, 'abort')
  })
  const work = { handler: 'hold', service: 'shop', identity: { certificate: 'svid.pem' } }
  await manager.tasks.create(work, { readyWithinMs: 30_000 })
  await until('the start of the task', () => readers.length === 2)

  const { now } = Date
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 2 * 3_600_000)
  onTestFinished(() => clock.mockRestore())
  const areValid = () => readers.map((read) => Date.parse(new X509Certificate(read()).validTo) > Date.now())
  expect(areValid()).toEqual([false, false])
  await expect.poll(areValid, { timeout: 40_000 }).toEqual([true, true])
})
