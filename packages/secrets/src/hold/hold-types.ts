import type { AssignmentSet } from '../assignments/assignment-set.ts'
import type { AssignedTask } from '../assignments/assignments.ts'
import type { SecretReader } from '../ports.ts'

/** The result of {@link Hold.apply}: how an assignment set has changed the tasks of the worker. */
export interface HoldChange<Task extends AssignedTask> {
  /**
   * The tasks of the set that are new, have a changed field, or have a new value of a secret, in the order of the set.
   * A task that the set only repeats is not listed.
   */
  readonly updated: readonly Task[]
  /** The ids of the tasks that are no longer assigned, including those that were already released on this worker. */
  readonly removed: readonly string[]
  /** The existing tasks for which the value of a secret has changed. Absent if there are none. */
  readonly renewed?: readonly Task[]
  /** The values that were ignored because a newer version is already held. Absent if there are none. */
  readonly refused?: readonly RefusedValue[]
}

/** Identifies a version of a secret that a {@link Hold} has ignored, because it already had a newer version. */
export interface RefusedValue {
  readonly secretId: string
  readonly valueVersion: number
}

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
