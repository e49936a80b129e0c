import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  countActiveTasksOnNode,
  findTask,
  hasTaskEnded,
  listTasks,
  type TaskCommand,
  type TaskList,
  type TaskSecretReference,
  tasksStatePart,
} from '../../../../../packages/manager/src/state/parts/tasks/task-list.ts'

const secret = (target: string): TaskSecretReference => ({
  secretId: 's1',
  name: 'db',
  target,
  uid: null,
  gid: null,
  mode: 0o400,
})
const runOf = (id: string, more: Partial<Extract<TaskCommand, { type: 'run' }>> = {}): TaskCommand => ({
  type: 'run',
  id,
  nodeId: 'node-a',
  command: ['sleep', '1'],
  secrets: [],
  now: 7,
  ...more,
})
const after = (tasks: TaskList, ...commands: readonly TaskCommand[]): TaskList =>
  commands.reduce((state, command) => tasksStatePart.decide(state, command).reduce(tasksStatePart.evolve, state), tasks)
const report = (id: string, more: Partial<Extract<TaskCommand, { type: 'report' }>> = {}): TaskCommand => ({
  type: 'report',
  id,
  nodeId: 'node-a',
  state: 'running',
  exitCode: null,
  message: '',
  now: 8,
  ...more,
})

describe('the task list', () => {
  it('stores a new task with the requested fields, in the state "assigned"', () => {
    const tasks = after(tasksStatePart.initial, runOf('t1', { secrets: [secret('a'), secret('b')] }))
    expect(listTasks(tasks)).toEqual([
      {
        id: 't1',
        sequence: 1,
        nodeId: 'node-a',
        command: ['sleep', '1'],
        secrets: [secret('a'), secret('b')],
        createdAt: 7,
        state: 'assigned',
        exitCode: null,
        message: '',
      },
    ])
  })

  it.each([
    ['no word', []],
    ['an empty program', ['']],
    ['a zero byte', ['sh', '-c', 'a\0b']],
    ['more than 64 KiB', ['sh', 'x'.repeat(64 * 1024)]],
    ['more than 64 KiB of wide characters', ['sh', 'é'.repeat(32 * 1024)]],
  ])('refuses a task with an invalid command line: %s', (_what, command) => {
    expect(() => tasksStatePart.decide(tasksStatePart.initial, runOf('t1', { command }))).toThrowCode('TASK_INVALID')
  })

  it('accepts a command line of exactly 64 KiB, and empty arguments', () => {
    expect(after(tasksStatePart.initial, runOf('t1', { command: ['sh', 'x'.repeat(64 * 1024 - 4)] })).byId.size).toBe(1)
    expect(after(tasksStatePart.initial, runOf('t1', { command: ['sh', '', ''] })).byId.size).toBe(1)
  })

  it('refuses a task with two secrets for the same file name, or with an id that is already used', () => {
    expect(() =>
      tasksStatePart.decide(tasksStatePart.initial, runOf('t1', { secrets: [secret('a'), secret('a')] })),
    ).toThrowCode('TASK_INVALID')
    expect(() => tasksStatePart.decide(after(tasksStatePart.initial, runOf('t1')), runOf('t1'))).toThrowCode(
      'TASK_INVALID',
    )
  })

  it('accepts at most 50,000 tasks for one node, without limiting other nodes', () => {
    let tasks = tasksStatePart.initial
    const task = { ...findTask(after(tasks, runOf('t')), 't')! }
    for (let at = 1; at < 50_000; at += 1)
      tasks = tasksStatePart.evolve(tasks, { type: 'task-created', task: { ...task, id: `t${at}` } })
    const full = after(tasks, runOf('last'))
    expect(() => tasksStatePart.decide(full, runOf('more'))).toThrowCode('NODE_FULL')
    expect(tasksStatePart.decide(full, runOf('more', { nodeId: 'node-b' }))).toHaveLength(1)
    expect(tasksStatePart.decide(after(full, { type: 'remove', id: 't7' }), runOf('more'))).toHaveLength(1)
  })

  it('refuses to remove an unknown task', () => {
    expect(() => tasksStatePart.decide(tasksStatePart.initial, { type: 'remove', id: 't1' })).toThrowCode('NOT_FOUND')
  })

  it('a task whose only report has an exit code gets the time of that report as its start time', () => {
    const tasks = after(tasksStatePart.initial, runOf('t1'), report('t1', { state: 'complete', exitCode: 0, now: 9 }))
    expect(findTask(tasks, 't1')).toMatchObject({ startedAt: 9, endedAt: 9 })
  })

  it('records the start and end time of a task, and counts the unfinished tasks of each node', () => {
    const tasks = after(
      tasksStatePart.initial,
      ...[runOf('t1'), runOf('t2'), runOf('t3', { nodeId: 'node-b' }), runOf('t4')],
      ...[report('t1', { state: 'starting', now: 9 }), report('t1', { now: 10 })],
      ...[report('t1', { state: 'failed', now: 11 }), report('t2', { state: 'rejected', now: 12 })],
    )
    for (const state of [
      tasks,
      [...tasksStatePart.history(tasks)].reduce(tasksStatePart.evolve, tasksStatePart.initial),
    ]) {
      expect(findTask(state, 't1')).toMatchObject({ startedAt: 9, endedAt: 11 })
      expect(findTask(state, 't2')).toMatchObject({ endedAt: 12 })
      expect(findTask(state, 't2')).not.toHaveProperty('startedAt')
      expect([
        countActiveTasksOnNode(state, 'node-a'),
        countActiveTasksOnNode(state, 'node-b'),
        countActiveTasksOnNode(state, 'node-c'),
      ]).toEqual([1, 1, 0])
    }
    const less = after(tasks, { type: 'remove', id: 't1' }, { type: 'remove', id: 't4' })
    expect(countActiveTasksOnNode(less, 'node-a')).toBe(0)
    expect(countActiveTasksOnNode(after(less, { type: 'forget-node', nodeId: 'node-b', now: 20 }), 'node-b')).toBe(0)
  })

  it('accepts a status report only from the node that the task is assigned to', () => {
    const tasks = after(tasksStatePart.initial, runOf('t1'))
    expect(tasksStatePart.decide(tasks, report('t1', { nodeId: 'node-b' }))).toEqual([])
    expect(tasksStatePart.decide(tasks, report('t2'))).toEqual([])
  })

  it.each(['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'] as const)(
    'a task that is %s never becomes active again',
    (state) => {
      const ended = after(tasksStatePart.initial, runOf('t1'), report('t1', { state, exitCode: 1 }))
      expect(hasTaskEnded(findTask(ended, 't1')!)).toBe(true)
      expect(tasksStatePart.decide(ended, report('t1', { state: 'running' }))).toEqual([])
    },
  )

  it("writes no event for a status report that does not change the task's state", () => {
    const tasks = after(tasksStatePart.initial, runOf('t1'), report('t1'))
    expect(tasksStatePart.decide(tasks, report('t1', { message: 'again' }))).toEqual([])
    expect(tasksStatePart.decide(tasks, report('t1', { state: 'failed', exitCode: 3 }))).toHaveLength(1)
  })

  it('records each state of a task once, however often the node repeats earlier states', () => {
    const [start, run] = [report('t1', { state: 'starting' }), report('t1')]
    const tasks = after(tasksStatePart.initial, runOf('t1'), start, run)
    expect(tasksStatePart.decide(tasks, start)).toEqual([])
    expect(tasksStatePart.decide(tasks, report('t1', { exitCode: 1 }))).toEqual([])
    expect(findTask(tasks, 't1')?.state).toBe('running')
    expect(findTask(after(tasks, report('t1', { state: 'failed' })), 't1')?.state).toBe('failed')
  })

  it("truncates the message in a node's status report to 512 characters", () => {
    const tasks = after(
      tasksStatePart.initial,
      runOf('t1'),
      report('t1', { state: 'failed', message: 'x'.repeat(5_000) }),
    )
    expect(findTask(tasks, 't1')?.message).toBe('x'.repeat(512))
  })

  describe('the tasks of a removed node', () => {
    const before = after(
      tasksStatePart.initial,
      ...[runOf('t1'), runOf('t2'), runOf('t3'), runOf('t4', { nodeId: 'node-b' })],
      ...[report('t1', { state: 'complete', message: 'paid' }), report('t2', { state: 'running' })],
    )

    it("removing a node keeps the node's finished tasks, and marks the node's unfinished tasks as orphaned", () => {
      const tasks = after(before, { type: 'forget-node', nodeId: 'node-a', now: 20 })
      expect(findTask(tasks, 't1')).toBe(findTask(before, 't1'))
      expect(listTasks(tasks).slice(1)).toMatchObject([
        { state: 'orphaned', endedAt: 20, message: expect.stringContaining('while it ran') as unknown },
        { state: 'orphaned', endedAt: 20, message: expect.stringContaining('before it had reported') as unknown },
        { state: 'assigned' },
      ])
      expect(after(tasks, { type: 'forget-node', nodeId: 'node-a', now: 30 })).toEqual(tasks)
    })

    it('a node removal that an earlier release wrote to the state log deletes all tasks of that node', () => {
      const tasks = tasksStatePart.evolve(before, { type: 'node-forgotten', nodeId: 'node-a' })
      expect(listTasks(tasks).map(({ id }) => id)).toEqual(['t4'])
    })
  })

  it("a status report that announces the worker's shutdown is recorded only once for a running task, even if the report is repeated", () => {
    const stops = report('t1', { state: 'running', message: 'the worker stops' })
    const tasks = after(tasksStatePart.initial, runOf('t1'), report('t1', { state: 'running' }), stops)
    expect(findTask(tasks, 't1')).toMatchObject({ state: 'running', message: 'the worker stops' })
    expect(tasksStatePart.decide(tasks, stops)).toEqual([])
  })

  it('keeps the most recently finished tasks, up to the history limit', () => {
    const ids = Array.from({ length: 6 }, (_, at) => `t${at}`)
    const ends = (id: string): TaskCommand => report(id, { state: 'complete' })
    const all = after(tasksStatePart.initial, { type: 'set-history', limit: 3 }, ...ids.map((id) => runOf(id)))
    // The order in which they ended counts, and a living one stays.
    const three = after(all, ends('t5'), ends('t1'), ends('t0'))
    expect(listTasks(three)).toHaveLength(6)
    const left = after(three, ends('t3'), { type: 'remove', id: 't1' }, ends('t2'), ends('t4'))
    expect(listTasks(left).map(({ id }) => id)).toEqual(['t2', 't3', 't4'])
  })

  it('the history limit must be between 1 and 100,000, and finished tasks above the limit are dropped in batches of 100', () => {
    for (const limit of [0, 100_001, 1.5])
      expect(() => tasksStatePart.decide(tasksStatePart.initial, { type: 'set-history', limit })).toThrowCode('USAGE')
    expect(after(tasksStatePart.initial, { type: 'set-history', limit: 100_000 }).history).toBe(100_000)
    const ids = Array.from({ length: 252 }, (_, at) => `t${at}`)
    const ended = ids.slice(2).map((id) => report(id, { state: 'failed' }))
    const many = after(tasksStatePart.initial, ...ids.map((id) => runOf(id)), ...ended, {
      type: 'set-history',
      limit: 1,
    })
    expect(many.byId.size).toBe(252)
    const fewer = after(many, report('t0', { state: 'complete' }))
    expect(fewer.byId.size).toBe(152)
    expect(findTask(fewer, 't0')?.state).toBe('complete')
  })

  it('a task list that was restored from a snapshot drops the same finished tasks as the original', () => {
    const ids = ['t1', 't2', 't3', 't4']
    const [limit, ends] = [{ type: 'set-history', limit: 2 } as const, ids.slice(1).reverse()]
    const state = after(tasksStatePart.initial, limit, ...ids.map((id) => runOf(id)))
    const some = after(state, ...ends.slice(0, 2).map((id) => report(id, { state: 'complete' })))
    const restored = [...tasksStatePart.history(some)].reduce(tasksStatePart.evolve, tasksStatePart.initial)
    const next = report('t2', { state: 'complete' })
    expect(tasksStatePart.decide(restored, next)).toEqual(tasksStatePart.decide(some, next))
    expect(tasksStatePart.decide(some, next)).toContainEqual({ type: 'ended-forgotten', ids: ['t4'] })
  })

  it('replaying the events gives the same task list, and mutates no earlier state', async () => {
    const ids = fc.constantFrom('t1', 't2', 't3')
    const nodes = fc.constantFrom('node-a', 'node-b')
    const command: fc.Arbitrary<TaskCommand> = fc.oneof(
      fc.tuple(ids, nodes).map(([id, nodeId]) => runOf(id, { nodeId })),
      fc
        .tuple(
          ids,
          nodes,
          fc.constantFrom('running', 'complete', 'failed', 'preparing' as const),
          fc.option(fc.integer({ min: 0, max: 255 })),
        )
        .map(([id, nodeId, state, exitCode]) => report(id, { nodeId, state, exitCode })),
      ids.map((id) => ({ type: 'remove', id }) as const),
      nodes.map((nodeId) => ({ type: 'forget-node', nodeId, now: 20 }) as const),
      fc.integer({ min: 1, max: 2 }).map((limit) => ({ type: 'set-history', limit }) as const),
    )
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 30 }), (commands) => {
        let state = tasksStatePart.initial
        const journal = []
        const seen: { readonly state: TaskList; readonly then: string }[] = []
        for (const one of commands) {
          seen.push({ state, then: JSON.stringify(listTasks(state)) })
          try {
            const events = tasksStatePart.decide(state, one)
            state = events.reduce(tasksStatePart.evolve, state)
            journal.push(...events)
          } catch (error) {
            expect(['TASK_INVALID', 'NOT_FOUND']).toContain((error as { code: string }).code)
          }
        }
        expect(journal.reduce(tasksStatePart.evolve, tasksStatePart.initial)).toEqual(state)
        const restored = [...tasksStatePart.history(state)].reduce(tasksStatePart.evolve, tasksStatePart.initial)
        expect([...tasksStatePart.history(restored)]).toEqual([...tasksStatePart.history(state)])
        for (const earlier of seen) expect(JSON.stringify(listTasks(earlier.state))).toBe(earlier.then)
      }),
    )
  })
})
