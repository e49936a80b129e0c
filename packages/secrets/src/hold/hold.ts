// A worker's secrets in memory. `hold-changes.ts` applies what the server sends, and `task-value.ts` decides which
// value a task may read. A task that was released here reads nothing more, even if the server still lists it.

import { FUNCTION, optional, type Rules, readOptions } from '@leastwise/base'
import { type AssignedTask, type AssignmentSet, checkSet, FRESH_CURSOR } from '../assignments/assignment-set.ts'
import { rotationValueIds } from '../assignments/value-id.ts'
import { SIGNAL_OPTIONS } from '../delivery/mount-rules.ts'
import { SecretsError } from '../errors.ts'
import { checkId } from '../limits.ts'
import type { SecretReader } from '../ports.ts'
import { applySet, type HoldChange } from './hold-changes.ts'
import { HoldState } from './hold-state.ts'
import { findTaskValue } from './task-value.ts'

/** Options of {@link createHold}. */
export interface HoldOptions {
  /**
   * Allocates the memory for one value, for applications that have memory that is never swapped. The array must be
   * zero-filled and not shared. Default: an ordinary `Uint8Array`.
   */
  readonly allocate?: (sizeBytes: number) => Uint8Array
}

/** A worker's in-memory store of secrets. It keeps each secret only as long as one of the worker's tasks needs it. */
export interface Hold<Task extends AssignedTask> extends Disposable {
  /** Returns the position in the assignment stream: the `resultsIn` of the last applied set. */
  readonly cursor: () => string
  /**
   * Applies an assignment set from the manager. If the set is refused, nothing has changed. The values are copied, so
   * the caller still owns those in the set. A value that is older than the version already held is ignored.
   *
   * A secret is wiped when it is removed or replaced, and when its last task is removed. A secret that no task has
   * needed yet is kept, because its task may come with the next set.
   *
   * Throws `ASSIGNMENT_GAP` if the set does not follow the cursor, or needs a value that was already wiped. The caller
   * must then reopen the stream: a complete set is accepted at any cursor. Throws `ASSIGNMENT_INVALID`, `ID_INVALID` or
   * `SECRET_VALUE_SIZE` if the set is invalid.
   */
  readonly apply: (set: AssignmentSet<Task>) => HoldChange<Task>
  /**
   * Returns a reader that can read only the secrets of one task. After the task is removed or released, it reads none.
   *
   * During a rotation, it can also read the second valid value, under the id `ID.next` or `ID.previous`.
   *
   * Its `read` rejects with `SECRET_NOT_GRANTED` for other ids, and with `SECRET_UNKNOWN` if a value has not arrived.
   */
  readonly reader: (taskId: string) => SecretReader
  /** Returns the ids of the secrets that a task can read now, each with the version of its value. */
  readonly versions: (taskId: string) => ReadonlyMap<string, number>
  /**
   * Wipes the secrets that arrived without a task that needs them. Returns their ids, except those that a released task
   * had needed.
   */
  readonly dropUnneeded: () => readonly string[]
  /**
   * Marks a task as ended on this worker, and wipes the secrets that no other task needs. A later set that still lists
   * the task does not give it access again. It throws `ID_INVALID` for an id that no task can have.
   */
  readonly release: (taskId: string) => void
  /**
   * Wipes all secrets, removes all tasks and resets the cursor, for example when the node leaves. Disposing does the
   * same.
   */
  readonly clear: () => void
  /** Returns the number of secrets that are held. */
  readonly size: () => number
  /** Returns the sorted ids of the secrets that are held. */
  readonly ids: () => readonly string[]
  /** Returns the tasks that can currently read secrets, in no particular order. */
  readonly tasks: () => readonly Task[]
}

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
  const { allocate = (sizeBytes: number) => new Uint8Array(sizeBytes) } = readOptions('createHold', options, OPTIONS)
  const state = new HoldState<Task>(allocate)
  const { values, tasks, grants, unneededIds, endedTasks } = state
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
      state.wipeUnneeded(valueIds)
      const valueIdsOfEndedTasks = new Set([...endedTasks.values()].flat())
      return valueIds.filter((valueId) => !valueIdsOfEndedTasks.has(valueId))
    },
    release: (taskId) => {
      checkId(taskId, 'task')
      if (!tasks.has(taskId)) return
      const valueIds = state.removeTask(taskId)
      endedTasks.set(taskId, valueIds)
      state.wipeUnneeded(valueIds)
    },
    clear,
    size: () => values.size,
    ids: () => [...values.keys()].sort(),
    tasks: () => [...tasks.values()],
    [Symbol.dispose]: clear,
  }
}
