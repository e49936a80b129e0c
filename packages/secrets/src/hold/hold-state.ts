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
export const ownId = (secretId: string, taskId: string): string => `${secretId}.${taskId}`
/** Returns the ids under which the second valid value of a rotation can arrive. */
export const otherIds = (secretId: string): readonly string[] => [`${secretId}.next`, `${secretId}.previous`]
/** Returns all ids under which a task's secrets can arrive. */
export const idsOf = ({ id, secretIds }: AssignedTask): readonly string[] => [
  ...new Set(secretIds.flatMap((secretId) => [ownId(secretId, id), secretId, ...otherIds(secretId)])),
]

/** The values and tasks of a hold, and the changes that keep them consistent. */
export interface HoldState<Task extends AssignedTask> {
  readonly values: Map<string, HeldValue>
  readonly tasks: ReadonlyMap<string, Task>
  /** The ids that each task had when it arrived. Only they grant a secret, because the host can change its task. */
  readonly grants: ReadonlyMap<string, AssignedTask>
  /** The fields of each task when it was entered. The caller may have changed the object since. */
  readonly fingerprints: ReadonlyMap<string, string | null>
  /** For each id of a value, the ids of the tasks that need the value. */
  readonly needs: ReadonlyMap<string, ReadonlySet<string>>
  /** Ids of values that no task needs yet. */
  readonly unneeded: Set<string>
  /** The tasks that have ended on this worker but are still listed by the manager, with the ids that they needed. */
  readonly ended: Map<string, readonly string[]>
  /** The secrets of each task that the manager lists, also of an ended one. */
  readonly named: Map<string, readonly string[]>
  /** How often each secret occurs in `named`. */
  readonly taskCounts: Map<string, number>
  /** The ids of values that this worker has wiped, although the manager assumes that the worker holds them. */
  readonly wiped: Set<string>
  /** The last version of each value that was removed while a task needed it. Older versions are refused. */
  readonly withdrawn: Map<string, Omit<HeldValue, 'value'>>
  /** Wipes a value, and forgets it. */
  readonly discard: (id: string) => void
  readonly store: (id: string, held: HeldValue) => void
  /** Copies a value into the hold's own memory. */
  readonly copyOf: (secret: AssignedSecret) => HeldValue
  readonly enter: (task: Task) => void
  /** Forgets a task, and returns the ids that it needed. Their values stay until `settle`. */
  readonly leave: (taskId: string) => readonly string[]
  /** Wipes those of `ids` that no task needs any more. */
  readonly settle: (ids: Iterable<string>) => void
  readonly clear: () => void
}

export function createHoldState<Task extends AssignedTask>(options?: HoldOptions): HoldState<Task> {
  const allocate = options?.allocate ?? ((sizeBytes: number) => new Uint8Array(sizeBytes))
  const values = new Map<string, HeldValue>()
  const tasks = new Map<string, Task>()
  const grants = new Map<string, AssignedTask>()
  const fingerprints = new Map<string, string | null>()
  const needs = new Map<string, Set<string>>()
  const unneeded = new Set<string>()
  const ended = new Map<string, readonly string[]>()
  const named = new Map<string, readonly string[]>()
  const taskCounts = new Map<string, number>()
  const wiped = new Set<string>()
  const withdrawn = new Map<string, Omit<HeldValue, 'value'>>()

  const discard = (id: string): void => {
    values.get(id)?.value[Symbol.dispose]()
    values.delete(id)
    unneeded.delete(id)
  }
  const store = (id: string, held: HeldValue): void => {
    values.set(id, held)
    wiped.delete(id)
    if (!needs.has(id)) unneeded.add(id)
  }
  const copyOf = ({ value, valueVersion = 1, createdAt }: AssignedSecret): HeldValue => {
    const memory = allocate(value.sizeBytes)
    value.expose((bytes) => {
      memory.set(bytes)
    })
    return { value: new Secret(memory), version: valueVersion, createdAt }
  }
  const enter = (task: Task): void => {
    tasks.set(task.id, task)
    grants.set(task.id, { id: task.id, secretIds: [...task.secretIds] })
    fingerprints.set(task.id, fingerprintOf(task))
    for (const id of idsOf(task)) {
      const tasksOfId = needs.get(id) ?? new Set()
      needs.set(id, tasksOfId.add(task.id))
      unneeded.delete(id)
    }
  }
  const leave = (taskId: string): readonly string[] => {
    const task = grants.get(taskId)
    if (task === undefined) return []
    tasks.delete(taskId)
    grants.delete(taskId)
    fingerprints.delete(taskId)
    const ids = idsOf(task)
    for (const id of ids) {
      const tasksOfId = needs.get(id)
      tasksOfId?.delete(taskId)
      if (tasksOfId?.size === 0) needs.delete(id)
    }
    return ids
  }
  const settle = (ids: Iterable<string>): void => {
    for (const id of ids) {
      if (needs.has(id) || !values.has(id)) continue
      discard(id)
      wiped.add(id)
    }
  }
  const clear = (): void => {
    for (const id of [...values.keys()]) discard(id)
    for (const known of [tasks, grants, fingerprints, needs, ended, named, taskCounts, wiped, withdrawn]) known.clear()
  }

  return {
    values,
    tasks,
    grants,
    fingerprints,
    needs,
    unneeded,
    ended,
    named,
    taskCounts,
    wiped,
    withdrawn,
    discard,
    store,
    copyOf,
    enter,
    leave,
    settle,
    clear,
  }
}
