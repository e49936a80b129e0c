import type { AssignmentChange } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'

const rejected = (code: string): unknown =>
  expect.objectContaining({ state: 'rejected', error: expect.stringMatching(`^${code}: `) as unknown })

describe('a task whose secrets are restricted to certain zones and services', requires('POSIX'), () => {
  const given = (id: string, reach: string, serviceName = ''): AssignmentChange => {
    const change = task(id, ['/bin/sh', '-c', ':'], 'assigned', { 'leastwise.reach': reach })
    if (change.action !== 'update' || change.item.kind !== 'task') throw new TypeError('expected a task')
    return { ...change, item: { ...change.item, task: { ...change.item.task, serviceName } } }
  }

  it("a node refuses a task that violates a secret's zone or service restriction, even if the manager has assigned the task", async () => {
    const { apply, endOf } = await startExecutor(undefined, { zone: 'inner' })
    await apply(
      secret(new TextEncoder().encode('a value')),
      given('elsewhere', '[{"zones":["core"]}]'),
      given('of-none', '[{"zones":["inner"],"services":["billing"]}]'),
      given('unknown', '{"zones":["inner"]}'),
      given('good', '[{"zones":["inner","core"],"services":["billing"]}]', 'billing'),
    )
    expect(await endOf('elsewhere')).toEqual(rejected('SECRET_WRONG_ZONE'))
    expect(await endOf('of-none')).toEqual(rejected('SECRET_WRONG_SERVICE'))
    expect(await endOf('unknown')).toEqual(rejected('TASK_INVALID'))
    expect(await endOf('good')).toMatchObject({ state: 'complete' })
  })
})
