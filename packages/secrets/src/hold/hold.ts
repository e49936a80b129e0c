// A worker's secrets in memory. `hold-changes.ts` applies what the server sends, and `task-value.ts` decides which
// value a task may read. A task that was released here reads nothing more, even if the server still lists it.

import { FUNCTION, optional, type Rules, readOptions } from '@leastwise/base'
import { checkSet, FRESH_CURSOR } from '../assignments/assignment-set.ts'
import type { AssignedTask } from '../assignments/assignments.ts'
import { SIGNAL_OPTIONS } from '../delivery/place-options.ts'
import { SecretsError } from '../errors.ts'
import { checkId } from '../limits.ts'
import { applySet } from './hold-changes.ts'
import { createHoldState, rotationValueIds } from './hold-state.ts'
import type { Hold, HoldOptions } from './hold-types.ts'
import { findTaskValue } from './task-value.ts'

const OPTIONS: Rules<HoldOptions> = { allocate: optional(FUNCTION) }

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
export function createHold<Task extends AssignedTask>(options: HoldOptions = {}): Hold<Task> {
  const state = createHoldState<Task>(readOptions('createHold', options, OPTIONS))
  const { values, tasks, grants, unneededIds, endedTasks, removeTask, wipeUnneeded } = state
  let cursor = FRESH_CURSOR

  const clear = (): void => {
    state.clear()
    cursor = FRESH_CURSOR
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
      read: async (valueId, readerOptions) => {
        const { signal } = readOptions('reader.read', readerOptions, SIGNAL_OPTIONS)
        await Promise.resolve()
        signal.throwIfAborted()
        const grant = grants.get(taskId)
        const heldValue = grant && findTaskValue(state, grant, valueId)
        if (heldValue !== undefined) return heldValue.value.clone()
        const isGranted = grant?.secretIds.includes(valueId) === true
        if (!isGranted) {
          throw new SecretsError(
            'SECRET_NOT_GRANTED',
            'the secret is not granted to this task; add the secret to the grant of the task',
          )
        }
        throw new SecretsError(
          'SECRET_UNKNOWN',
          'the secret has not reached this node; check that the manager sends its value together with the task',
        )
      },
    }),
    versions: (taskId) => {
      const versions = new Map<string, number>()
      const grant = grants.get(taskId)
      if (grant === undefined) return versions
      const valueIds = grant.secretIds.flatMap((secretId) => [secretId, ...rotationValueIds(secretId)])
      for (const valueId of valueIds) {
        const heldValue = findTaskValue(state, grant, valueId)
        if (heldValue !== undefined) versions.set(valueId, heldValue.version)
      }
      return versions
    },
    dropUnneeded: () => {
      const valueIds = [...unneededIds]
      if (valueIds.length === 0) return []
      wipeUnneeded(valueIds)
      const valueIdsOfEndedTasks = new Set([...endedTasks.values()].flat())
      return valueIds.filter((valueId) => !valueIdsOfEndedTasks.has(valueId))
    },
    release: (taskId) => {
      checkId(taskId, 'task')
      if (!tasks.has(taskId)) return
      const valueIds = removeTask(taskId)
      endedTasks.set(taskId, valueIds)
      wipeUnneeded(valueIds)
    },
    clear,
    size: () => values.size,
    ids: () => [...values.keys()].sort(),
    tasks: () => [...tasks.values()],
    [Symbol.dispose]: clear,
  }
}
