import { systemClock } from 'leastwise/identity/node'
import type { AssignmentChange } from 'leastwise/swarm'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { createHandlerRegistry } from '../../../packages/agent/src/tasks/handlers/handler-registry.ts'
import type { TaskHandler } from '../../../packages/agent/src/tasks/handlers/task-handler.ts'
import { openTaskHistory } from '../../../packages/agent/src/tasks/task-history.ts'
import { SPEC_LABEL } from '../../../packages/contract/src/labels.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'

const { signal } = new AbortController()
const functionTask = (id: string): AssignmentChange => task(id, [], 'assigned', { [SPEC_LABEL]: '0' })
const idsUpTo = (count: number): string[] => Array.from({ length: count }, (_, at) => `t${at}`)

/** A worker whose function records the ids of its tasks. Each assignment set is confirmed by `confirm`. */
async function startWorker(options: Parameters<typeof startExecutor>[1] = {}, handler: TaskHandler = () => undefined) {
  const handlers = createHandlerRegistry()
  const ran: string[] = []
  handlers.add(((given, more) => {
    ran.push(given.id)
    return handler(given, more)
  }) satisfies TaskHandler)
  const worker = await startExecutor(tempDir(), { handlers, clock: systemClock, ...options })
  const confirm = vi.fn(async () => {
    await Promise.resolve()
  })
  let number = 0
  const apply = async (...changes: readonly AssignmentChange[]): Promise<void> => {
    const order = number === 0 ? { kind: 'complete' as const, appliesTo: '' } : { appliesTo: String(number) }
    const set = { kind: 'incremental' as const, ...order, resultsIn: String((number += 1)) }
    const withValue = [secret(Buffer.from('plover')), ...changes]
    await worker.worker.applyAssignments({ ...set, changes: withValue }, { signal, confirm })
  }
  return { ...worker, apply, ran, confirm }
}

describe('function tasks that arrive together', () => {
  it('share one request that checks whether they are still assigned', async () => {
    const { apply, endOf, confirm } = await startWorker({ clock: { ...systemClock, now: () => 0 } })
    await apply(...idsUpTo(20).map(functionTask))
    await endOf('t19')
    expect(confirm).toHaveBeenCalledOnce()
  })

  it('start in the order of their arrival, even if the admission of the first task is slow', async () => {
    const admission = async ({ id }: { readonly id: string }) => {
      if (id === 't0') await systemClock.sleep(50, { signal })
      if (id === 't1') throw new Error('refused')
      return { image: '', checkStart: () => Promise.resolve() }
    }
    const { apply, endOf, ran } = await startWorker({ admission: admission as never })
    await apply(...idsUpTo(70).map(functionTask))
    await endOf('t69')
    expect(ran).toEqual(idsUpTo(70).filter((id) => id !== 't1'))
  })

  it('never exceed maxTasks', async () => {
    let [running, most] = [0, 0]
    const { apply, endOf } = await startWorker({ maxTasks: 3 }, async () => {
      most = Math.max(most, (running += 1))
      await systemClock.sleep(20, { signal })
      running -= 1
    })
    await apply(...idsUpTo(10).map(functionTask))
    await endOf('t9')
    expect(most).toBe(3)
  })

  it('do not run before the manager has confirmed their own assignment set, and can run after a restart', async () => {
    const data = tempDir()
    const history = await openTaskHistory(data)
    const { apply, endOf, ran, confirm, stop } = await startWorker({ history })
    await apply(functionTask('first'))
    await endOf('first')
    confirm.mockRejectedValue(new Error('the session is unknown'))
    await apply(functionTask('a'), functionTask('b'))
    await until('a second request for the new set', () => confirm.mock.calls.length >= 3)
    await stop()
    await history.close()
    expect(ran).toEqual(['first'])
    const again = await openTaskHistory(data)
    await again.close()
    expect([again.endOf('a'), again.endOf('b')]).toEqual([null, null])
  })
})

describe('a function that starts no program', () => {
  it('causes no access to the secrets mount, and its secret is reported as wiped', async () => {
    const { apply, endOf, stuck, announced, worker } = await startWorker()
    stuck.add('t1')
    await apply(functionTask('t1'))
    await endOf('t1')
    expect(announced.filter(({ event }) => event === 'wipe-failed')).toEqual([])
    const reports = await worker.secretReports?.take({ signal })
    expect(reports?.map(({ state }) => state)).toEqual(['held', 'taken', 'wiped'])
  })
})

describe('the delay of reports', () => {
  it('a short task causes one status report, and all its secret reports are ready with that report', async () => {
    const { apply, endOf, told, worker } = await startWorker({ reportDelayMs: 3_600_000 })
    await apply(functionTask('t1'))
    await endOf('t1')
    expect(told.map(({ state }) => state)).toEqual(['complete'])
    expect(await worker.secretReports?.take({ signal })).toHaveLength(3)
  })

  it('a task that keeps running is reported as running after the delay', async () => {
    const { apply, told } = await startWorker({ reportDelayMs: 10 }, () => new Promise(() => undefined))
    await apply(functionTask('t1'))
    await until('the report', () => told.length > 0)
    expect(told.map(({ state }) => state)).toEqual(['running'])
  })
})
