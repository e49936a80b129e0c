import { systemClock } from 'leastwise/identity/node'
import type { AssignmentChange } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { createStaleAssignmentGuard } from '../../../packages/agent/src/tasks/assignment-check.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'

const { signal } = new AbortController()

it(
  'a worker starts no task from the assignments of an ended session, and waits for the next complete assignment set',
  requires('POSIX'),
  async () => {
    const { worker, announced, endOf, files } = await startExecutor()
    const apply = async (confirm: () => Promise<void>, ...tasks: readonly AssignmentChange[]): Promise<void> => {
      const changes = [secret(Buffer.from('plover')), ...tasks]
      await worker.applyAssignments({ kind: 'complete', appliesTo: '', resultsIn: '1', changes }, { signal, confirm })
    }
    let refusals = 0
    const refuse = async (): Promise<void> => {
      refusals += 1
      await Promise.reject(new Error('the session is unknown'))
    }
    const accept = async (): Promise<void> => {
      await Promise.resolve()
    }
    await apply(refuse, task('removed', ['true']), task('kept', ['true']))
    await until('the refusal', () => refusals > 0)
    await apply(accept, task('kept', ['true']))
    expect(await endOf('kept')).toMatchObject({ state: 'complete' })
    expect(announced.filter(({ event }) => event === 'task-started')).toMatchObject([{ taskId: 'kept' }])
    expect(await files.list()).toEqual([])
  },
)

describe('the check that assignments are still current', () => {
  /** @param answerMs - How long each answer takes on the clock. */
  function checkWith(answerMs: (request: number) => number) {
    const state = { now: 0, requests: 0 }
    const check = createStaleAssignmentGuard({ ...systemClock, now: () => state.now })
    const receive = (confirmedAt?: number): number =>
      check.received(async () => {
        state.requests += 1
        state.now += answerMs(state.requests)
        await Promise.resolve()
      }, confirmedAt)
    return { state, check, receive }
  }

  it("the manager's confirmation of the session is valid for one second, and only for assignments that arrived before it", async () => {
    const { state, check, receive } = checkWith(() => 1)
    const [first, second] = [receive(), receive()]
    for (const set of [first, second, second]) await check.confirmed(set, signal)
    expect(state.requests).toBe(1)
    await check.confirmed(receive(), signal)
    expect(state.requests).toBe(2)
    state.now += 2000
    await check.confirmed(first, signal)
    expect(state.requests).toBe(3)
  })

  it("the worker asks the manager again if the worker process was suspended before it read the manager's confirmation", async () => {
    const { state, check, receive } = checkWith((request) => (request === 1 ? 60_000 : 1))
    await check.confirmed(receive(), signal)
    expect(state.requests).toBe(2)
  })

  it.each([
    [1000, 0],
    [1001, 1],
    [-1001, 1],
    [Number.NaN, 1],
  ])('a set that a report of %d ms ago confirms needs %d requests', async (ageMs, requests) => {
    const { state, check, receive } = checkWith(() => 1)
    const set = receive(state.now - ageMs)
    await check.reachable(set, signal)
    await check.confirmed(set, signal)
    expect(state.requests).toBe(requests)
  })

  it('a report confirms its set and the earlier sets, but no later set', async () => {
    const { state, check, receive } = checkWith(() => 1)
    for (const set of [receive(), receive(0)]) await check.confirmed(set, signal)
    expect(state.requests).toBe(0)
    await check.confirmed(receive(), signal)
    expect(state.requests).toBe(1)
  })

  it('the confirmation by a report expires while the task waits, and does not lengthen the next confirmation', async () => {
    const { state, check, receive } = checkWith((request) => (request === 1 ? 1001 : 1))
    const set = receive(0)
    state.now += 1001
    await check.confirmed(set, signal)
    expect(state.requests).toBe(2)
  })

  it('the check succeeds even if the manager always answers slowly', async () => {
    const { state, check, receive } = checkWith(() => 3000)
    await check.confirmed(receive(), signal)
    expect(state.requests).toBeLessThanOrEqual(3)
  })
})
