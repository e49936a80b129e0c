import * as fc from 'fast-check'
import { assignmentsOf } from 'leastwise/secrets'
import type { AssignmentSet } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { followAssignmentSets } from '../../../../packages/manager/src/server/assignments/assignment-sets.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { hasTaskEnded, listTasks } from '../../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { createSecretWithId, goingThrough, nodeId, runTask } from '../../../cluster/support/cluster-support.ts'

const NODE = nodeId(1)
const small = fc.integer({ min: 1, max: 5 })
const step: fc.Arbitrary<readonly ClusterCommand[]> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc
      .tuple(small, small, fc.integer({ min: 1, max: 2 }))
      .map(([task, secret, node]) => runTask(`t${task}`, `s${secret}`, nodeId(node))),
  },
  fc
    .tuple(small, small, fc.integer({ min: 1, max: 3 }))
    .map(([task, secret, version]) => runTask(`t${task}`, `s${secret}`, NODE, version)),
  {
    weight: 2,
    arbitrary: fc
      .tuple(
        small,
        fc.constantFrom(
          { type: 'update', value: new Uint8Array([1]) } as const,
          { type: 'update', value: new Uint8Array([2]) } as const,
          { type: 'update', value: new Uint8Array([3]), next: true } as const,
          { type: 'switch', valueVersion: 2 } as const,
          { type: 'rollback' } as const,
          { type: 'retire', valueVersion: 1 } as const,
          { type: 'retire', valueVersion: 2 } as const,
        ),
      )
      .map(([secret, command]): readonly ClusterCommand[] => [
        { part: 'secrets', command: { ...command, id: `s${secret}`, now: 1 } },
      ]),
  },
  fc.tuple(small, fc.constantFrom('running', 'complete' as const)).map(([task, state]): readonly ClusterCommand[] => [
    {
      part: 'tasks',
      command: { type: 'report', id: `t${task}`, nodeId: NODE, state, exitCode: null, message: '', now: 0 },
    },
    ...(state === 'running' ? [] : [{ part: 'secrets', command: { type: 'release', taskId: `t${task}` } } as const]),
  ]),
  small.map((task): readonly ClusterCommand[] => [
    { part: 'tasks', command: { type: 'remove', id: `t${task}` } },
    { part: 'secrets', command: { type: 'release', taskId: `t${task}` } },
  ]),
)

/** Carries a set out as a node does, which refuses a task whose secrets it has not. */
function apply(
  has: { readonly tasks: Map<string, readonly string[]>; readonly secrets: Map<string, string> },
  set: AssignmentSet,
): void {
  for (const change of set.changes) {
    if (change.action === 'remove') (change.item.kind === 'task' ? has.tasks : has.secrets).delete(change.item.id)
    else if (change.item.kind === 'secret') {
      const { id, value, labels } = change.item.secret
      has.secrets.set(id, `${labels['leastwise.version']}=${value.join()}`)
    } else {
      const { id: taskId, container } = change.item.task
      const needed = container.secrets.map(({ secretId }) =>
        has.secrets.has(`${secretId}.${taskId}`) ? `${secretId}.${taskId}` : secretId,
      )
      for (const id of needed) expect([...has.secrets.keys()]).toContain(id)
      has.tasks.set(change.item.task.id, needed)
    }
    for (const needed of has.tasks.values()) for (const id of needed) expect([...has.secrets.keys()]).toContain(id)
  }
}

describe('the assignments of a node', () => {
  it('a new task brings its secret again, because the node may have wiped it at the end of an earlier task', async () => {
    let state = emptyCluster
    function* states(): Generator<ClusterState, void, void> {
      for (const commands of [
        [createSecretWithId('s1', 'db'), ...runTask('t1', 's1', NODE)],
        runTask('t2', 's1', NODE),
      ])
        yield (state = decideCluster(state, commands).reduce(evolveCluster, state))
    }
    const kinds: string[][] = []
    for await (const set of followAssignmentSets(
      goingThrough(states(), () => undefined),
      NODE,
    ))
      kinds.push(set.changes.map(({ item }) => item.kind))
    expect(kinds).toEqual([
      ['secret', 'task'],
      ['secret', 'task'],
    ])
  })

  it('a node is always assigned exactly its unfinished tasks and their secrets', async () => {
    const secrets = Array.from({ length: 5 }, (_, at) => createSecretWithId(`s${at + 1}`, `name-${at + 1}`))
    const initial = decideCluster(emptyCluster, secrets).reduce(evolveCluster, emptyCluster)
    await fc.assert(
      fc.property(fc.array(fc.tuple(step, fc.boolean()), { maxLength: 25 }), async (steps) => {
        let state = initial
        const has = { tasks: new Map<string, readonly string[]>(), secrets: new Map<string, string>() }
        const check = (): void => {
          const mine = listTasks(state.tasks).filter((task) => task.nodeId === NODE && !hasTaskEnded(task))
          expect([...has.tasks.keys()].sort()).toEqual(mine.map(({ id }) => id).sort())
          const granted = assignmentsOf(
            state.secrets,
            NODE,
            mine.map(({ id }) => id),
          ).secrets.map(({ id, value, valueVersion }) => [
            id,
            `${valueVersion}=${value.expose((bytes) => bytes.join())}`,
          ])
          expect(Object.fromEntries(has.secrets)).toEqual(Object.fromEntries(granted))
        }
        let isFirst = true
        function* states(): Generator<ClusterState, void, void> {
          yield state
          for (const [orders, isSeen] of steps) {
            try {
              state = decideCluster(state, orders).reduce(evolveCluster, state)
            } catch {
              // A task that is there already, or is not: nothing has changed.
            }
            if (isSeen) yield state
          }
        }
        for await (const set of followAssignmentSets(goingThrough(states(), check), NODE)) {
          expect(set.kind).toBe(isFirst ? 'complete' : 'incremental')
          isFirst = false
          apply(has, set)
        }
      }),
      { numRuns: 60 },
    )
  })
})
