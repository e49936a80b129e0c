// The memory of a hold: the values that a worker has, its tasks, and which task needs which value. The hold owns a
// copy of each value, and wipes that copy before it forgets it. `value-id.ts` explains the ids of values.

import type { AssignedSecret, AssignedTask } from '../assignments/assignment-set.ts'
import { valueIdsOf } from '../assignments/value-id.ts'
import { Secret } from '../secret.ts'
import { fingerprintOf } from './task-fingerprint.ts'

export interface HeldValue {
  readonly value: Secret
  readonly version: number
  readonly createdAt: number | undefined
  /** For an id with a dot, the secret to which the value belongs. It is unknown until a task names that secret. */
  secretId?: string | undefined
}

/* oxlint-disable typescript/consistent-generic-constructors -- `isolatedDeclarations` needs the type of each field. */
export class HoldState<Task extends AssignedTask> {
  readonly values: Map<string, HeldValue> = new Map()
  readonly tasks: Map<string, Task> = new Map()
  /**
   * The ids that each task had when it arrived. Only they grant a secret, because the application can change its task.
   */
  readonly grants: Map<string, AssignedTask> = new Map()
  /** The fields of each task when it was added. The caller may have changed the object since. */
  readonly fingerprints: Map<string, string | null> = new Map()
  /** For each id of a value, the ids of the tasks that need the value. */
  readonly tasksByValue: Map<string, Set<string>> = new Map()
  /** Ids of values that no task needs yet. */
  readonly unneededIds: Set<string> = new Set()
  /** The tasks that have ended on this worker but are still listed by the manager, with the ids that they needed. */
  readonly endedTasks: Map<string, readonly string[]> = new Map()
  /** The secrets of each task that the manager lists, also of an ended one. */
  readonly listedSecrets: Map<string, readonly string[]> = new Map()
  /** How often each secret occurs in `listedSecrets`. */
  readonly taskCounts: Map<string, number> = new Map()
  /** The ids of values that this worker has wiped, although the manager assumes that the worker holds them. */
  readonly wipedIds: Set<string> = new Set()
  /** The last version of each value that was removed while a task needed it. Older versions are refused. */
  readonly removedValues: Map<string, Omit<HeldValue, 'value'>> = new Map()
  readonly #allocate: (sizeBytes: number) => Uint8Array

  constructor(allocate: (sizeBytes: number) => Uint8Array) {
    this.#allocate = allocate
  }

  /** Copies a value into the hold's own memory. */
  copyOf({ value, valueVersion = 1, createdAt }: AssignedSecret): HeldValue {
    // The application's function must not get this state as `this`.
    const memory = this.#allocate.call(undefined, value.sizeBytes)
    value.expose((bytes) => memory.set(bytes))
    return { value: new Secret(memory), version: valueVersion, createdAt }
  }

  store(valueId: string, heldValue: HeldValue): void {
    this.values.set(valueId, heldValue)
    this.wipedIds.delete(valueId)
    if (!this.tasksByValue.has(valueId)) this.unneededIds.add(valueId)
  }

  /** Wipes a value, and forgets it. */
  discard(valueId: string): void {
    this.values.get(valueId)?.value[Symbol.dispose]()
    this.values.delete(valueId)
    this.unneededIds.delete(valueId)
  }

  /** Wipes those of the values that no task needs any more. */
  wipeUnneeded(valueIds: Iterable<string>): void {
    for (const valueId of valueIds) {
      if (this.tasksByValue.has(valueId) || !this.values.has(valueId)) continue
      this.discard(valueId)
      this.wipedIds.add(valueId)
    }
  }

  addTask(task: Task): void {
    this.tasks.set(task.id, task)
    this.grants.set(task.id, { id: task.id, secretIds: [...task.secretIds] })
    this.fingerprints.set(task.id, fingerprintOf(task))
    for (const valueId of valueIdsOf(task)) {
      const taskIds = this.tasksByValue.get(valueId) ?? new Set()
      this.tasksByValue.set(valueId, taskIds.add(task.id))
      this.unneededIds.delete(valueId)
    }
  }

  /** Forgets a task, and returns the ids that it needed. Their values stay until `wipeUnneeded`. */
  removeTask(taskId: string): readonly string[] {
    const grant = this.grants.get(taskId)
    if (grant === undefined) return []
    this.tasks.delete(taskId)
    this.grants.delete(taskId)
    this.fingerprints.delete(taskId)
    const valueIds = valueIdsOf(grant)
    for (const valueId of valueIds) {
      const taskIds = this.tasksByValue.get(valueId)
      taskIds?.delete(taskId)
      if (taskIds?.size === 0) this.tasksByValue.delete(valueId)
    }
    return valueIds
  }

  /** Wipes all values, and forgets everything. */
  clear(): void {
    for (const valueId of this.values.keys()) this.discard(valueId)
    const { tasks, grants, fingerprints, tasksByValue, endedTasks, listedSecrets, taskCounts } = this
    for (const map of [tasks, grants, fingerprints, tasksByValue, endedTasks, listedSecrets, taskCounts]) map.clear()
    this.wipedIds.clear()
    this.removedValues.clear()
  }
}
