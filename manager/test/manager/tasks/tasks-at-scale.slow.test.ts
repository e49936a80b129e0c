import { assert, beforeAll, describe, expect, it } from 'vitest'
import { followAssignmentSets } from '../../../packages/manager/src/server/assignments/assignment-sets.ts'
import { emptyCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import {
  listTasks,
  type TaskCommand,
  type TaskList,
  type TaskRecord,
  tasksStatePart,
} from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { goingThrough } from '../../cluster/support/cluster-support.ts'

const NODES = 10_000
const PER_NODE = 10

let looks = 0
const nodeIdOf = (node: number): string => `node-${node}`
/** Counts who asks where it is. */
const counted = (node: number, number: number): TaskRecord => ({
  id: `task-${node}-${number}`,
  sequence: 0,
  get nodeId() {
    looks += 1
    return nodeIdOf(node)
  },
  command: ['sleep'],
  secrets: [],
  createdAt: number,
  state: 'running',
  exitCode: null,
  message: '',
})

let full: TaskList
let shared: ReadonlySet<unknown>
beforeAll(() => {
  full = tasksStatePart.initial
  for (let node = 0; node < NODES; node += 1)
    for (let number = 0; number < PER_NODE; number += 1)
      full = tasksStatePart.evolve(full, { type: 'task-created', task: counted(node, number) })
  expect(listTasks(full)).toHaveLength(NODES * PER_NODE)
  shared = partsOf(full)
})

/** Everything that a state refers to, at any depth. */
function partsOf(state: unknown): ReadonlySet<unknown> {
  const parts = new Set<unknown>()
  const note = (one: unknown): void => {
    for (const child of childrenOf(one)) {
      parts.add(child)
      note(child)
    }
  }
  note(state)
  return parts
}

/** References in what `after` does not share: what was copied. */
function copied(shared: ReadonlySet<unknown>, after: unknown): number {
  const count = (one: unknown): number => {
    if (shared.has(one)) return 0
    const children = childrenOf(one)
    return children.length + children.reduce<number>((sum, child) => sum + count(child), 0)
  }
  return count(after)
}
function childrenOf(one: unknown): readonly unknown[] {
  if (one instanceof Map) return [...(one as Map<string, unknown>).values()]
  if (Array.isArray(one)) return one
  if (typeof one !== 'object' || one === null || 'command' in one) return []
  return Object.values(one)
}

const decided = (state: TaskList, command: TaskCommand): TaskList =>
  tasksStatePart.decide(state, command).reduce(tasksStatePart.evolve, state)

const report = (state: 'complete' | 'failed'): TaskCommand => ({
  type: 'report',
  id: 'task-5000-3',
  nodeId: nodeIdOf(5000),
  state,
  exitCode: 0,
  message: '',
  now: 0,
})
const run: TaskCommand = { type: 'run', id: 'one-more', nodeId: nodeIdOf(5000), command: ['true'], secrets: [], now: 1 }

describe('a cluster of 10,000 nodes with ten tasks each', () => {
  it.each([
    ['a report', report('complete')],
    ['one task more', run],
    ['one task less', { type: 'remove', id: 'task-5000-3' } as const],
    ['a node that is gone', { type: 'forget-node', nodeId: nodeIdOf(5000), now: 9 } as const],
  ])('one change (%s) copies only a small part of the state, and reads no task of another node', (_what, command) => {
    looks = 0
    const after = decided(full, command)
    expect(looks).toBeLessThanOrEqual(2 * PER_NODE)
    const count = copied(shared, after)
    expect(count).toBeGreaterThan(0)
    expect(count).toBeLessThan(1500)
  })

  it("a node's assignments are recomputed when a task of that node changes, but not when a task of another node changes", async () => {
    const states: ClusterState[] = []
    const of = (tasks: TaskList): ClusterState => ({ ...emptyCluster, tasks })
    let tasks = full
    states.push(of(tasks))
    for (let node = 1; node <= 100; node += 1) {
      tasks = decided(tasks, { type: 'remove', id: `task-${node}-0` })
      states.push(of(tasks))
    }
    tasks = decided(tasks, { ...run, nodeId: nodeIdOf(0) })
    states.push(of(tasks))
    const seen: number[] = []
    function* passing(): Generator<ClusterState, void, void> {
      for (const state of states) {
        looks = 0
        yield state
      }
    }
    const store = goingThrough(passing(), () => seen.push(looks))
    const sets = []
    for await (const set of followAssignmentSets(store, nodeIdOf(0))) sets.push(set)
    expect(sets.map(({ kind, changes }) => [kind, changes.length])).toEqual([
      ['complete', PER_NODE],
      ['incremental', 1],
    ])
    // The first state, and the one in which the node got a task.
    expect(seen[0]).toBeLessThanOrEqual(2 * PER_NODE)
    expect(seen.slice(1, -1)).toEqual(new Array(100).fill(0))
    assert(seen.length === states.length)
  })
})

describe('a node with 10,000 tasks', () => {
  it('the node receives only a small update when one task is added or removed, and no update after a status report', async () => {
    let seen = 0
    let tasks = tasksStatePart.initial
    for (let number = 0; number < 10_000; number += 1) {
      const task: TaskRecord = {
        ...{ id: `task-${number}`, nodeId: 'node', command: ['true'], secrets: [], createdAt: number },
        ...{ exitCode: null, message: '', sequence: 0 },
        get state() {
          seen += 1
          return 'assigned' as const
        },
      }
      tasks = tasksStatePart.evolve(tasks, { type: 'task-created', task })
    }
    const steps: readonly TaskCommand[] = [
      { ...run, nodeId: 'node' },
      { type: 'remove', id: 'task-7' },
      { ...report('complete'), id: 'task-8', nodeId: 'node' } as TaskCommand,
      { ...report('complete'), id: 'task-9', nodeId: 'node', state: 'running' } as TaskCommand,
    ]
    const looks: number[] = []
    function* passing(): Generator<ClusterState, void, void> {
      yield { ...emptyCluster, tasks }
      for (const step of steps) {
        tasks = decided(tasks, step)
        seen = 0
        yield { ...emptyCluster, tasks }
      }
    }
    const store = goingThrough(passing(), () => looks.push(seen))
    const sizes: number[] = []
    for await (const set of followAssignmentSets(store, 'node')) sizes.push(set.changes.length)
    expect(sizes).toEqual([10_000, 1, 1, 1])
    for (const count of looks.slice(1)) expect(count).toBeLessThan(100)
  })
})
