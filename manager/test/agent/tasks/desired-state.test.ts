import type { AssignmentChange, Task } from 'leastwise/swarm'
import { expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'

const SLEEP = ['/bin/sleep', '60']

/** A task from a stock manager, with its desired state. */
const wanted = (id: string, changes: Partial<Task>): AssignmentChange => {
  const change = task(id, SLEEP)
  if (change.action !== 'update' || change.item.kind !== 'task') throw new Error('not a task')
  return { action: 'update', item: { kind: 'task', task: { ...change.item.task, ...changes } } }
}
const value = () => secret(new Uint8Array([1]))

it('a task that should no longer run is stopped and reported as shut down', requires('POSIX'), async () => {
  const { apply, saw, endOf } = await startExecutor()
  await apply(value(), wanted('t1', {}))
  await saw('task-started', 't1')
  await apply(wanted('t1', { state: 'running', desiredState: 'shutdown' }))
  expect(await endOf('t1')).toMatchObject({ state: 'shutdown' })
})

it(
  'a worker starts a task only when the desired state is "running", and never starts a finished task',
  requires('POSIX'),
  async () => {
    const { announced, told, apply, saw, endOf } = await startExecutor()
    await apply(
      value(),
      wanted('next', { desiredState: 'ready' }),
      wanted('never', { desiredState: 'shutdown' }),
      wanted('old', { state: 'failed', desiredState: 'shutdown' }),
    )
    await until('ready', () => told.some(({ taskId, state }) => taskId === 'next' && state === 'ready'))
    expect(await endOf('never')).toMatchObject({ state: 'shutdown' })
    await apply(wanted('next', { state: 'ready', desiredState: 'running' }))
    await saw('task-started', 'next')
    expect(announced.filter(({ event }) => event === 'task-started')).toHaveLength(1)
  },
)

it('a worker rejects a task with unsupported restrictions, and names those restrictions in the error', async () => {
  const { apply, endOf } = await startExecutor()
  const change = wanted('t1', {})
  if (change.action !== 'update' || change.item.kind !== 'task') throw new Error('not a task')
  const { container } = change.item.task
  await apply(value(), wanted('t1', { container: { ...container, unsupported: ['read_only', 'capability_drop'] } }))
  const { state, error } = await endOf('t1')
  expect(state).toBe('rejected')
  expect(error).toContain('read_only, capability_drop')
})
