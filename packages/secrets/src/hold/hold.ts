import { checkStringOrNumber } from '@leastwise/base'
import { checkSet, FRESH_CURSOR } from '../assignments/assignment-set.ts'
import type { AssignedTask } from '../assignments/assignments.ts'
import { secretIdOf } from '../assignments/value-id.ts'
import type { GrantReference } from '../catalogue/catalogue-events.ts'
import { SecretsError } from '../errors.ts'
import { applySet } from './hold-changes.ts'
import { createHoldState, type HeldValue, otherIds, ownId } from './hold-state.ts'
import type { Hold, HoldOptions } from './hold-types.ts'

/**
 * Creates an empty {@link Hold}: a worker's in-memory store of the secrets that a manager has assigned to its tasks. It
 * gives each task only its own secrets, and wipes a secret when no task needs it any more.
 *
 * @example
 * ```ts
 * import { completeSet, createHold, Secret } from 'leastwise/secrets'
 *
 * // A worker usually gets this set from its manager, through decodeAssignmentSet.
 * using value = new Secret(new TextEncoder().encode('1234'))
 * const set = completeSet({
 *   secrets: [{ id: 'secret-1', name: 'db', value }],
 *   tasks: [{ id: 'task-1', secretIds: ['secret-1'] }],
 * })
 *
 * using hold = createHold()
 * hold.apply(set)
 *
 * const options = { signal: AbortSignal.timeout(5000) }
 * using pin = await hold.reader('task-1').read('secret-1', options)
 * assert.ok(pin.equals(value))
 * await assert.rejects(hold.reader('task-2').read('secret-1', options), { code: 'SECRET_NOT_GRANTED' })
 *
 * hold.release('task-1') // The task has ended, so its secret is wiped.
 * assert.equal(hold.size(), 0)
 * ```
 */
export function createHold<Task extends AssignedTask>(options?: HoldOptions): Hold<Task> {
  const state = createHoldState<Task>(options)
  const { values, tasks, grants, unneeded, ended, leave, settle } = state
  let cursor = FRESH_CURSOR

  const clear = (): void => {
    state.clear()
    cursor = FRESH_CURSOR
  }
  const valueOf = (secretId: unknown, id: string): HeldValue | undefined => {
    const held = values.get(id)
    return held?.secretId === String(secretId) ? held : undefined
  }
  /** Whether another secret has the id of this task's pinned value. The shared value is then no substitute. */
  const isDisplaced = (taskId: string, id: unknown, held?: HeldValue): boolean => {
    const { references } = tasks.get(taskId) as { readonly references?: unknown }
    return (
      Array.isArray(references) &&
      references.some(
        (one?: GrantReference) => one?.secretId === id && (one?.version ?? held?.version) !== held?.version,
      ) &&
      secretIdOf(
        ownId(String(id), taskId),
        (other) => state.taskCounts.has(other),
        (other) => state.named.get(other),
      ) !== String(id)
    )
  }
  /** Returns the value that a task gets for an id, or `undefined` if it is missing or not granted to the task. */
  const find = (task: AssignedTask, id: string): HeldValue | undefined => {
    const shared = (of: string, held?: HeldValue) => (isDisplaced(task.id, of, held) ? undefined : held)
    if (task.secretIds.includes(id)) return valueOf(id, ownId(id, task.id)) ?? shared(id, values.get(id))
    // A task with its own value takes no part in the rotation of the shared value.
    const of = task.secretIds.find((secretId) => otherIds(secretId).includes(id))
    return of === undefined || valueOf(of, ownId(of, task.id)) !== undefined ? undefined : shared(of, valueOf(of, id))
  }

  return {
    cursor: () => cursor,
    apply: (set) => {
      checkSet(cursor, set)
      const change = applySet(state, set)
      cursor = set.resultsIn
      return change
    },
    reader: (taskId) => ({
      read: async (id, { signal }) => {
        await Promise.resolve()
        signal.throwIfAborted()
        const task = grants.get(taskId)
        const held = task === undefined ? undefined : find(task, id)
        if (held !== undefined) return held.value.clone()
        if (task?.secretIds.includes(id) !== true) {
          throw new SecretsError('SECRET_NOT_GRANTED', 'the secret is not granted to this task; add a reference to it')
        }
        throw new SecretsError(
          'SECRET_UNKNOWN',
          'the secret has not reached this node; look at the manager for the reason',
        )
      },
    }),
    versions: (taskId) => {
      const task = grants.get(taskId)
      const ids = task?.secretIds.flatMap((id) => [id, ...otherIds(id)]) ?? []
      return new Map(
        ids.flatMap((id) => {
          const held = task === undefined ? undefined : find(task, id)
          return held === undefined ? [] : [[id, held.version] as const]
        }),
      )
    },
    dropUnneeded: () => {
      const ids = [...unneeded]
      settle(ids)
      const known = new Set(ids.length === 0 ? [] : [...ended.values()].flat())
      return ids.filter((id) => !known.has(id))
    },
    release: (taskId) => {
      checkStringOrNumber('taskId', taskId)
      if (!tasks.has(taskId)) return
      const ids = leave(taskId)
      ended.set(taskId, ids)
      settle(ids)
    },
    clear,
    size: () => values.size,
    ids: () => [...values.keys()].sort(),
    tasks: () => [...tasks.values()],
    [Symbol.dispose]: clear,
  }
}
