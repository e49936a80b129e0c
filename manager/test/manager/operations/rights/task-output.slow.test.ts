import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { operate } from '../../../cluster/support/operator-command.ts'
import { openOperatorRig } from './operator-rig.ts'

async function openZones() {
  const { manager, address, issue, joinWith } = await openOperatorRig()
  const addWorker = async (zone: string): Promise<string> => {
    const agent = await joinWith(await manager.tokens.create({ role: 'worker', zone }))
    agent.run('work', () => undefined)
    agent.run('hold', async (_, { signal }) => {
      await once(signal, 'abort')
    })
    return agent.id
  }
  const { identity } = await issue('team', { zone: 'api' })
  const asTeam = async (...words: string[]) => await operate([...words, '--manager', address, '--identity', identity])
  return { manager, nodeId: await addWorker('pay'), addWorker, asTeam }
}

describe("the output of another zone's task", { timeout: 60_000 }, () => {
  it('is refused to an operator that repeats the request with its key', async () => {
    const { manager, nodeId, asTeam } = await openZones()
    await manager.tasks.create({ nodeId, handler: 'work', key: 'nightly' }, { readyWithinMs: 20_000 })
    const { stderr } = await asTeam('task', 'run', '--node', nodeId, '--handler', 'work', '--key', 'nightly', '--wait')
    expect(stderr).toMatch(/NOT_ALLOWED: .* may not read the output/)
  })

  it("is left out of the logs of a service that has moved into the operator's zone", async () => {
    const { manager, asTeam, addWorker } = await openZones()
    await addWorker('api')
    await manager.services.apply({ name: 'web', handler: 'work', zone: 'pay' })
    await expect.poll(() => manager.services.inspect('web').endedTasks, { timeout: 20_000 }).not.toEqual([])
    await manager.services.apply({ name: 'web', handler: 'hold', zone: 'api', monitorMs: 0 })
    await manager.services.settled('web')
    const { code, stderr } = await asTeam('service', 'logs', 'web')
    expect([code, stderr]).toEqual([0, expect.stringContaining('may not read the output')])
  })
})
