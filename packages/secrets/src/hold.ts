import { type AssignmentSet, checkSet, FRESH_CURSOR } from './assignment-set.ts'
import type { AssignedSecret, AssignedTask } from './assignments.ts'
import { SecretsError } from './errors.ts'
import type { SecretReader } from './ports.ts'
import { Secret } from './secret.ts'

/** What a set changed for the tasks of the worker. */
export interface HoldChange<Task extends AssignedTask> {
  /** Tasks that the set brought, new or changed, in its order. */
  readonly updated: readonly Task[]
  /** Ids of tasks that are assigned no more, whether or not they were released here before. */
  readonly removed: readonly string[]
  /** Tasks that were there before and now have other values. Left out when there is none. */
  readonly renewed?: readonly Task[]
  /** Values that are older than those which are held. The newer ones stay. Left out when there is none. */
  readonly refused?: readonly RefusedValue[]
}

/** A value that a hold has not taken. */
export interface RefusedValue {
  readonly secretId: string
  readonly valueVersion: number
}

/** Options of {@link createHold}. */
export interface HoldOptions {
  /**
   * Gives memory for a value, for hosts that have some which is never swapped. Must be zero-filled and not be shared.
   * By default an ordinary array.
   */
  readonly allocate?: (sizeBytes: number) => Uint8Array
}

/**
 * The secrets that a worker holds, in memory and nowhere else, each for as long as one of its tasks needs it.
 */
export interface Hold<Task extends AssignedTask> extends Disposable {
  /** Where this hold stands in the assignment stream. */
  readonly cursor: () => string
  /**
   * Takes a set in, all of it or, when it throws, nothing. Values are copied; the handles in the set stay the caller's.
   *
   * A value that is older than the one held is left out.
   *
   * A secret leaves, wiped, when it is removed or replaced and when its last task leaves. One that no task has needed yet stays: its
   * task may come with the next set.
   *
   * Throws `ASSIGNMENT_GAP` when the set does not follow on the cursor, or needs a value that was wiped here: the caller reopens
   * the stream, and its complete set is taken at any cursor. Throws `ASSIGNMENT_INVALID`, `ID_INVALID` or
   * `SECRET_VALUE_SIZE` when the set is broken.
   */
  readonly apply: (set: AssignmentSet<Task>) => HoldChange<Task>
  /**
   * A reader for one task. It sees the secrets that the task was assigned and no others, and nothing once the task left.
   *
   * During a rotation it also sees the other valid value, under the id of the secret with `.next` or `.previous` behind it.
   *
   * Its `read` rejects with `SECRET_NOT_GRANTED`, or `SECRET_UNKNOWN` for a value that never came.
   */
  readonly reader: (taskId: string) => SecretReader
  /** The ids under which a task finds a value now, with the version of each. */
  readonly versions: (taskId: string) => ReadonlyMap<string, number>
  /** Wipes what no task needs, and gives the ids of secrets that none has ever needed. */
  readonly dropUnneeded: () => readonly string[]
  /** The task ended here: it needs its secrets no more. A later set that still lists it does not bring them back. */
  readonly release: (taskId: string) => void
  /** Wipes everything and forgets the cursor: the node left, or was removed. Disposing does the same. */
  readonly clear: () => void
  /** Number of secrets held. */
  readonly size: () => number
  /** Ids of the secrets held, sorted. */
  readonly ids: () => readonly string[]
  /** The tasks that may read, in no particular order. */
  readonly tasks: () => readonly Task[]
}

interface HeldValue {
  readonly value: Secret
  readonly version: number
}

/** Under which ids a task may find a secret: Docker's manager gives one whose value is for one task alone an id of its own, `SECRET.TASK`. */
const ownId = (secretId: string, taskId: string): string => `${secretId}.${taskId}`
/** The other value that is valid during a rotation. */
const otherIds = (secretId: string): readonly string[] => [`${secretId}.next`, `${secretId}.previous`]
/** All ids that a task needs. */
const idsOf = ({ id, secretIds }: AssignedTask): readonly string[] => [
  ...new Set(secretIds.flatMap((secretId) => [ownId(secretId, id), secretId, ...otherIds(secretId)])),
]

/** Makes an empty hold. */
export function createHold<Task extends AssignedTask>(options?: HoldOptions): Hold<Task> {
  const allocate = options?.allocate ?? ((sizeBytes: number) => new Uint8Array(sizeBytes))
  const values = new Map<string, HeldValue>()
  const tasks = new Map<string, Task>()
  /** Which tasks need an id. */
  const needs = new Map<string, Set<string>>()
  /** Ids of values that no task needs yet. */
  const unneeded = new Set<string>()
  /** Tasks that ended here while the manager still lists them, with what they needed. */
  const ended = new Map<string, readonly string[]>()
  /** Secrets wiped here while the manager believes that they are held. */
  const wiped = new Set<string>()
  /** The versions of values that were removed while a task needed them: no older one takes their place. */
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
    /** What a complete set does not name again. */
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

  /** What a task finds under an id; `undefined` also for what it may not see. */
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
