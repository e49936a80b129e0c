import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type NodeEvent, openManager, openNode } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import type { AssignmentChange, ContainerSpec } from 'leastwise/swarm'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { createHandlerRegistry } from '../../packages/agent/src/tasks/handlers/handler-registry.ts'
import { HANDLER_LABEL } from '../../packages/contract/src/labels.ts'
import { secret, startExecutor, task } from '../cluster/support/executor-support.ts'
import { startManager } from '../support/swarm-server.ts'

const LISTEN = '127.0.0.1:4242'

function taskWith(id: string, command: readonly string[], fields: Partial<ContainerSpec>, serviceId = '') {
  const change = task(id, command)
  if (change.action !== 'update' || change.item.kind !== 'task') throw new TypeError('expected a task')
  const { container, ...rest } = change.item.task
  const changed = { ...rest, serviceId, container: { ...container, ...fields } }
  return { action: 'update', item: { kind: 'task', task: changed } } satisfies AssignmentChange
}

async function startCluster() {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const manager = await testbed.openManager({ directory: 'manager', listen: LISTEN })
  const { token } = await manager.tokens.create({ role: 'worker' })
  await manager.secrets.create({ name: 'db', value: 'heron' })
  return { testbed, manager, options: { directory: 'agent', managers: [LISTEN], token } }
}

describe('an agent', () => {
  it('rejects the commands and containers that a malicious manager sends', async () => {
    const { address, manager, workerToken } = await startManager()
    const trace = join(tempDir(), 'trace')
    const touch = ['/bin/sh', '-c', `touch ${trace}`]
    const changes = [
      secret(Uint8Array.of(1)),
      taskWith('command', touch, {}),
      taskWith('container', touch, { image: 'busybox' }),
      taskWith('swarm-service', touch, { image: 'busybox' }, 'service'),
    ]
    manager.work.set([{ kind: 'complete', appliesTo: '', resultsIn: '1', changes }])
    const stop = new AbortController()
    const events: NodeEvent[] = []
    // This manager sends no list of evictions, so the agent works while the call is still waiting for that list.
    const opening = openAgent({
      directory: join(tempDir(), 'agent'),
      managers: [address],
      token: workerToken,
      signal: stop.signal,
      onEvent: (event) => events.push(event),
    }).catch(() => null)
    const rejected = () => manager.statuses.filter(({ state }) => state === 'rejected')
    await until('all tasks are rejected', () => new Set(rejected().map(({ taskId }) => taskId)).size === 3)
    stop.abort()
    await (await opening)?.closed
    for (const { error } of rejected()) expect(error).toMatch(/^TASK_INVALID: this node is an agent/)
    expect(existsSync(trace)).toBe(false)
    expect(events.filter(({ event }) => ['delivery', 'programs-unavailable', 'task-started'].includes(event))).toEqual(
      [],
    )
  })

  it('rejects a task that has one of its functions and an image', async () => {
    const handlers = createHandlerRegistry()
    handlers.add('bill', () => undefined)
    const { apply, endOf } = await startExecutor(tempDir(), { programs: null, handlers })
    await apply(secret(Uint8Array.of(1)), taskWith('t', [], { image: 'busybox', labels: { [HANDLER_LABEL]: 'bill' } }))
    expect((await endOf('t')).error).toContain('is an agent')
  })

  it('runs its own functions with their secrets, and gives them no spawn', async () => {
    const { testbed, manager, options } = await startCluster()
    const agent = await testbed.openAgent(options)
    agent.run('bill', (given) => ({ message: `${given.secret('db').length} ${'spawn' in given}` }))
    const { id } = await manager.tasks.create({ handler: 'bill', secrets: { db: 'db' } }, { readyWithinMs: 60_000 })
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete', message: '5 false' })
  })

  it('gets no command and no image from a manager, whether or not the task names the agent', async () => {
    const { testbed, manager, options } = await startCluster()
    const { id: nodeId } = await testbed.openAgent(options)
    for (const work of [{ command: ['true'] }, { image: 'busybox' }]) {
      await expect(manager.tasks.create({ nodeId, ...work })).rejects.toThrow('is an agent')
      await expect(manager.tasks.create(work)).rejects.toThrowCode('NO_NODE_READY')
    }
    expect(manager.tasks.list()).toEqual([])
  })

  it('does not receive the secrets of a command that was created while its directory belonged to a node', async () => {
    const { testbed, manager, options } = await startCluster()
    const node = await testbed.openNode(options)
    await node.close()
    const { id } = await manager.tasks.create({ nodeId: node.id, command: ['true'], secrets: { db: 'db' } })
    const events: NodeEvent[] = []
    await testbed.openAgent({ ...options, onEvent: (event) => events.push(event) })
    expect(await manager.tasks.ended(id)).toMatchObject({
      state: 'rejected',
      message: expect.stringContaining('is an agent') as string,
    })
    await until('the assignments arrive', () => events.some(({ event }) => event === 'assigned'))
    expect(events.filter((event) => event.event === 'assigned' && event.secrets + event.tasks > 0)).toEqual([])
  })

  it.each([{ containers: '/run/docker.sock' }, { share: ['/srv'] }])('refuses the option %j', async (option) => {
    const options = { directory: join(tempDir(), 'agent'), managers: [LISTEN], ...option }
    await expect(openAgent(options)).rejects.toThrow('openAgent has no option')
  })

  it('shares its directory with other agents, but not with a process of openNode', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const options = { directory: join(tempDir(), 'agent'), managers: [manager.address], token, multiProcess: true }
    {
      await using first = await openAgent(options)
      await using second = await openAgent(options)
      expect(second.id).toBe(first.id)
      await expect(openNode(options)).rejects.toThrow('openAgent in all processes')
    }
    await using _node = await openNode(options)
    await expect(openAgent(options)).rejects.toThrowCode('ALREADY_RUNNING')
  })
})
