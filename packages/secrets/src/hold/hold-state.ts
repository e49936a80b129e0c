// The memory of a hold: the values that a worker has, its tasks, and which task needs which value. The hold owns a
// copy of each value, and wipes that copy before it forgets it.
//
// One secret can have several values at a time. Their ids are `SECRET` for the current value, `SECRET.next` or
// `SECRET.previous` during a rotation, and `SECRET.TASK` for a value that is pinned to one task.

import type { AssignedSecret, AssignedTask } from '../assignments/assignments.ts'
import { Secret } from '../secret.ts'
import type { HoldOptions } from './hold-types.ts'
import { fingerprintOf } from './task-fingerprint.ts'

export interface HeldValue {
  readonly value: Secret
  readonly version: number
  readonly createdAt: number | undefined
  /** For an id with a dot, the secret to which the value belongs. It is unknown until a task names that secret. */
  secretId?: string | undefined
}

/** Returns the id `SECRET.TASK`. Docker's manager uses this id for a value that is meant for only one task. */
export const pinnedValueId = (secretId: string, taskId: string): string => `${secretId}.${taskId}`
/** Returns the ids under which the second valid value of a rotation can arrive. */
export const rotationValueIds = (secretId: string): readonly string[] => [`${secretId}.next`, `${secretId}.previous`]
/** Returns all ids under which a task's secrets can arrive. */
export const valueIdsOf = ({ id, secretIds }: AssignedTask): readonly string[] => [
  ...new Set(secretIds.flatMap((secretId) => [pinnedValueId(secretId, id), secretId, ...rotationValueIds(secretId)])),
]

/** The values and tasks of a hold, and the changes that keep them consistent. */
export interface HoldState<Task extends AssignedTask> {
  readonly values: Map<string, HeldValue>
  readonly tasks: ReadonlyMap<string, Task>
  /**
   * The ids that each task had when it arrived. Only they grant a secret, because the application can change its task.
   */
  readonly grants: ReadonlyMap<string, AssignedTask>
  /** The fields of each task when it was added. The caller may have changed the object since. */
  readonly fingerprints: ReadonlyMap<string, string | null>
  /** For each id of a value, the ids of the tasks that need the value. */
  readonly tasksByValue: ReadonlyMap<string, ReadonlySet<string>>
  /** Ids of values that no task needs yet. */
  readonly unneededIds: Set<string>
  /** The tasks that have ended on this worker but are still listed by the manager, with the ids that they needed. */
  readonly endedTasks: Map<string, readonly string[]>
  /** The secrets of each task that the manager lists, also of an ended one. */
  readonly listedSecrets: Map<string, readonly string[]>
  /** How often each secret occurs in `listedSecrets`. */
  readonly taskCounts: Map<string, number>
  /** The ids of values that this worker has wiped, although the manager assumes that the worker holds them. */
  readonly wipedIds: Set<string>
  /** The last version of each value that was removed while a task needed it. Older versions are refused. */
  readonly removedValues: Map<string, Omit<HeldValue, 'value'>>
  /** Wipes a value, and forgets it. */
  readonly discard: (id: string) => void
  readonly store: (id: string, heldValue: HeldValue) => void
  /** Copies a value into the hold's own memory. */
  readonly copyOf: (secret: AssignedSecret) => HeldValue
  readonly addTask: (task: Task) => void
  /** Forgets a task, and returns the ids that it needed. Their values stay until `wipeUnneeded`. */
  readonly removeTask: (taskId: string) => readonly string[]
  /** Wipes those of the values that no task needs any more. */
  readonly wipeUnneeded: (ids: Iterable<string>) => void
  readonly clear: () => void
}

export function createHoldState<Task extends AssignedTask>(options?: HoldOptions): HoldState<Task> {
  const allocate = options?.allocate ?? ((sizeBytes: number) => new Uint8Array(sizeBytes))
  const values = new Map<string, HeldValue>()
  const tasks = new Map<string, Task>()
  const grants = new Map<string, AssignedTask>()
  const fingerprints = new Map<string, string | null>()
  const tasksByValue = new Map<string, Set<string>>()
  const unneededIds = new Set<string>()
  const endedTasks = new Map<string, readonly string[]>()
  const listedSecrets = new Map<string, readonly string[]>()
  const taskCounts = new Map<string, number>()
  const wipedIds = new Set<string>()
  const removedValues = new Map<string, Omit<HeldValue, 'value'>>()

  const discard = (valueId: string): void => {
    values.get(valueId)?.value[Symbol.dispose]()
    values.delete(valueId)
    unneededIds.delete(valueId)
  }
  const store = (valueId: string, heldValue: HeldValue): void => {
    values.set(valueId, heldValue)
    wipedIds.delete(valueId)
    if (!tasksByValue.has(valueId)) unneededIds.add(valueId)
  }
  const copyOf = ({ value, valueVersion = 1, createdAt }: AssignedSecret): HeldValue => {
    const memory = allocate(value.sizeBytes)
    value.expose((bytes) => {
      memory.set(bytes)
    })
    return { value: new Secret(memory), version: valueVersion, createdAt }
  }
  const addTask = (task: Task): void => {
    tasks.set(task.id, task)
    grants.set(task.id, { id: task.id, secretIds: [...task.secretIds] })
    fingerprints.set(task.id, fingerprintOf(task))
    for (const valueId of valueIdsOf(task)) {
      const taskIds = tasksByValue.get(valueId) ?? new Set()
      tasksByValue.set(valueId, taskIds.add(task.id))
      unneededIds.delete(valueId)
    }
  }
  const removeTask = (taskId: string): readonly string[] => {
    const task = grants.get(taskId)
    if (task === undefined) return []
    tasks.delete(taskId)
    grants.delete(taskId)
    fingerprints.delete(taskId)
    const valueIds = valueIdsOf(task)
    for (const valueId of valueIds) {
      const taskIds = tasksByValue.get(valueId)
      taskIds?.delete(taskId)
      if (taskIds?.size === 0) tasksByValue.delete(valueId)
    }
    return valueIds
  }
  const wipeUnneeded = (valueIds: Iterable<string>): void => {
    for (const valueId of valueIds) {
      if (tasksByValue.has(valueId) || !values.has(valueId)) continue
      discard(valueId)
      wipedIds.add(valueId)
    }
  }
  const clear = (): void => {
    for (const valueId of [...values.keys()]) discard(valueId)
    for (const collection of [
      tasks,
      grants,
      fingerprints,
      tasksByValue,
      endedTasks,
      listedSecrets,
      taskCounts,
      wipedIds,
      removedValues,
    ])
      collection.clear()
  }

  return {
    values,
    tasks,
    grants,
    fingerprints,
    tasksByValue,
    unneededIds,
    endedTasks,
    listedSecrets,
    taskCounts,
    wipedIds,
    removedValues,
    discard,
    store,
    copyOf,
    addTask,
    removeTask,
    wipeUnneeded,
    clear,
  }
}
