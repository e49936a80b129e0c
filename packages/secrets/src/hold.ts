import { checkStringOrNumber } from '@leastwise/base'
import { type AssignmentSet, checkSet, FRESH_CURSOR } from './assignment-set.ts'
import type { AssignedSecret, AssignedTask } from './assignments.ts'
import { SecretsError } from './errors.ts'
import type { Hold, HoldChange, HoldOptions, RefusedValue } from './hold-types.ts'
import { Secret } from './secret.ts'

interface HeldValue {
  readonly value: Secret
  readonly version: number
}

/** Returns the id `SECRET.TASK`. Docker's manager uses this id for a value that is meant for only one task. */
const ownId = (secretId: string, taskId: string): string => `${secretId}.${taskId}`
/** Returns the ids under which the second valid value of a rotation can arrive. */
const otherIds = (secretId: string): readonly string[] => [`${secretId}.next`, `${secretId}.previous`]
/** Returns all ids under which a task's secrets can arrive. */
const idsOf = ({ id, secretIds }: AssignedTask): readonly string[] => [
  ...new Set(secretIds.flatMap((secretId) => [ownId(secretId, id), secretId, ...otherIds(secretId)])),
]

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
  const allocate = options?.allocate ?? ((sizeBytes: number) => new Uint8Array(sizeBytes))
  const values = new Map<string, HeldValue>()
  const tasks = new Map<string, Task>()
  /** For each id of a value, the ids of the tasks that need the value. */
  const needs = new Map<string, Set<string>>()
  /** Ids of values that no task needs yet. */
  const unneeded = new Set<string>()
  /** The tasks that have ended on this worker but are still listed by the manager, with the ids that they needed. */
  const ended = new Map<string, readonly string[]>()
  /** The ids of values that this worker has wiped, although the manager assumes that the worker holds them. */
  const wiped = new Set<string>()
  /** The last version of each value that was removed while a task needed it. Older versions are refused. */
  const withdrawn = new Map<string, number>()
  let cursor = FRESH_CURSOR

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
  const copyOf = ({ value, valueVersion = 1 }: AssignedSecret): HeldValue => {
    const memory = allocate(value.sizeBytes)
    value.expose((bytes) => {
      memory.set(bytes)
    })
    return { value: new Secret(memory), version: valueVersion }
  }
  const enter = (task: Task): void => {
    tasks.set(task.id, task)
    for (const id of idsOf(task)) {
      const tasksOfId = needs.get(id) ?? new Set()
      needs.set(id, tasksOfId.add(task.id))
      unneeded.delete(id)
    }
  }
  const leave = (taskId: string): readonly string[] => {
    const task = tasks.get(taskId)
    if (task === undefined) return []
    tasks.delete(taskId)
    const ids = idsOf(task)
    for (const id of ids) {
      const tasksOfId = needs.get(id)
      tasksOfId?.delete(taskId)
      if (tasksOfId?.size === 0) needs.delete(id)
    }
    return ids
  }
  /** Wipes those of `ids` that no task needs any more. */
  const settle = (ids: Iterable<string>): void => {
    for (const id of ids) {
      if (needs.has(id) || !values.has(id)) continue
      discard(id)
      wiped.add(id)
    }
  }
  const clear = (): void => {
    for (const id of [...values.keys()]) discard(id)
    for (const known of [tasks, needs, ended, wiped, withdrawn]) known.clear()
    cursor = FRESH_CURSOR
  }

  const checkWiped = (set: AssignmentSet<Task>): void => {
    const brought = new Set<string>()
    for (const { action, item } of set.changes) {
      if (action === 'update' && item.kind === 'secret') brought.add(item.secret.id)
      if (action !== 'update' || item.kind !== 'task' || ended.has(item.task.id)) continue
      if (idsOf(item.task).some((id) => wiped.has(id) && !brought.has(id))) {
        throw new SecretsError(
          'ASSIGNMENT_GAP',
          'a task needs a secret that was wiped here already; reopen the stream with a fresh cursor',
        )
      }
    }
  }

  const apply = (set: AssignmentSet<Task>): HoldChange<Task> => {
    checkSet(cursor, set)
    const before = new Set([...tasks.keys(), ...ended.keys()])
    /** The values from before a complete set. Those that the set does not list again are wiped below. */
    const former = new Map<string, HeldValue>()
    const loose = new Set<string>()
    const changed = new Set<string>()
    const refused: RefusedValue[] = []
    if (set.type === 'complete') {
      for (const id of [...tasks.keys()]) leave(id)
      for (const [id, held] of values) former.set(id, held)
      values.clear()
      unneeded.clear()
      wiped.clear()
    } else {
      checkWiped(set)
    }
    const take = (secret: AssignedSecret): void => {
      const { id, valueVersion = 1 } = secret
      const held = values.get(id) ?? former.get(id)
      former.delete(id)
      if (valueVersion < (held?.version ?? withdrawn.get(id) ?? 0)) {
        refused.push({ secretId: id, valueVersion })
        if (held !== undefined) store(id, held)
        return
      }
      if (held?.value.equals(secret.value) !== true || held.version !== valueVersion) changed.add(id)
      const copy = copyOf(secret)
      held?.value[Symbol.dispose]()
      store(id, copy)
    }
    const updated: Task[] = []
    const removed = new Set(set.type === 'complete' ? before : [])
    for (const change of set.changes) {
      if (change.action === 'remove') {
        const { kind, id } = change.item
        if (kind === 'secret') {
          const held = values.get(id)
          if (held !== undefined) {
            changed.add(id)
            withdrawn.set(id, held.version)
          }
          discard(id)
          wiped.delete(id)
        } else {
          for (const secretId of leave(id)) loose.add(secretId)
          ended.delete(id)
          if (before.has(id)) removed.add(id)
        }
      } else if (change.item.kind === 'secret') {
        take(change.item.secret)
      } else {
        const { task } = change.item
        removed.delete(task.id)
        for (const secretId of leave(task.id)) loose.add(secretId)
        if (ended.has(task.id)) {
          ended.set(task.id, idsOf(task))
          for (const secretId of idsOf(task)) loose.add(secretId)
        } else {
          enter(task)
          updated.push(task)
        }
      }
    }
    for (const id of removed) ended.delete(id)
    for (const [id, { value, version }] of former) {
      value[Symbol.dispose]()
      changed.add(id)
      withdrawn.set(id, version)
    }
    for (const id of withdrawn.keys()) if (!needs.has(id)) withdrawn.delete(id)
    settle(loose)
    cursor = set.resultsIn
    const renewed = [...new Set([...changed].flatMap((id) => [...(needs.get(id) ?? [])]))]
      .filter((id) => before.has(id))
      .flatMap((id) => tasks.get(id) ?? [])
    return {
      updated,
      removed: [...removed],
      ...(renewed.length === 0 ? {} : { renewed }),
      ...(refused.length === 0 ? {} : { refused }),
    }
  }

  /** Returns the value that a task gets for an id, or `undefined` if it is missing or not granted to the task. */
  const find = (task: Task, id: string): HeldValue | undefined => {
    if (task.secretIds.includes(id)) return values.get(ownId(id, task.id)) ?? values.get(id)
    // A task with its own value takes no part in the rotation of the shared value.
    const of = task.secretIds.find((secretId) => otherIds(secretId).includes(id))
    return of === undefined || values.has(ownId(of, task.id)) ? undefined : values.get(id)
  }

  return {
    cursor: () => cursor,
    apply,
    reader: (taskId) => ({
      read: async (id, { signal }) => {
        await Promise.resolve()
        signal.throwIfAborted()
        const task = tasks.get(taskId)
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
      const task = tasks.get(taskId)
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
