// Applies an assignment set, the server's list of changes, to a worker's hold. Three rules hold after each set:
//
// - A value is wiped when the server removes or replaces it, and when its last task goes.
// - An older version never replaces a newer one, so a server with old data cannot bring a former value back.
// - A task that has ended on this worker gets no access again while the server still lists it.

import type { AssignedSecret, AssignedTask, AssignmentChange, AssignmentSet } from '../assignments/assignment-set.ts'
import { secretIdOf, valueIdsOf } from '../assignments/value-id.ts'
import { SecretsError } from '../errors.ts'
import type { HeldValue, HoldState } from './hold-state.ts'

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

type State = HoldState<AssignedTask>
type AnySet = AssignmentSet<AssignedTask>
type SecretsByTask = ReadonlyMap<string, readonly string[]>

interface PreparedSet {
  /** The hold's copies of the new values, by the position of their change. An outdated value has no copy. */
  readonly copies: ReadonlyMap<number, HeldValue>
  /** For a value id with a dot, returns the secret to which it belongs after this set. */
  readonly secretOf: (valueId: string) => string | undefined
  /** The tasks that the set adds, replaces or removes, with the ids of the secrets that they have afterwards. */
  readonly touchedTasks: SecretsByTask
}

/** Applies a set that fits the hold's cursor, and returns what it has changed for the tasks. */
export function applySet<Task extends AssignedTask>(
  state: HoldState<Task>,
  set: AssignmentSet<Task>,
): HoldChange<Task> {
  return new HoldUpdate(state, prepareSet(state, set)).apply(set)
}

/**
 * Runs the steps that can fail before the hold changes, so that a refused set has no effect. If the values can be
 * copied, it records which secrets the server now lists for each task.
 */
function prepareSet(state: State, set: AnySet): PreparedSet {
  if (set.type !== 'complete') checkNeedsNoWipedValue(state, set)
  const { listedSecrets, taskCounts } = state
  const touchedTasks = findTouchedTasks(state, set)

  // The id `db.next` may be a secret of its own, or the next value of `db`. That depends on which secrets are granted
  // after this set, so the tasks of each secret are counted first.
  const newCounts = new Map<string, number>()
  const countOf = (secretId: string): number => newCounts.get(secretId) ?? taskCounts.get(secretId) ?? 0
  for (const [taskId, secretIds] of touchedTasks) {
    for (const secretId of listedSecrets.get(taskId) ?? []) newCounts.set(secretId, countOf(secretId) - 1)
    for (const secretId of secretIds) newCounts.set(secretId, countOf(secretId) + 1)
  }
  const isGranted = (secretId: string): boolean => countOf(secretId) > 0
  const secretsOfTask = (taskId: string) => touchedTasks.get(taskId) ?? listedSecrets.get(taskId)
  const secretOf = (valueId: unknown): string | undefined => {
    // An id from plain JavaScript may be a number.
    const hasDot = typeof valueId === 'string' && valueId.includes('.')
    return hasDot ? secretIdOf(valueId, isGranted, secretsOfTask) : undefined
  }
  const copies = copyNewValues(state, set, secretOf)

  for (const [taskId, secretIds] of touchedTasks) {
    if (secretIds.length > 0) listedSecrets.set(taskId, secretIds)
    else listedSecrets.delete(taskId)
  }
  for (const [secretId, count] of newCounts) {
    if (count > 0) taskCounts.set(secretId, count)
    else taskCounts.delete(secretId)
  }
  return { copies, secretOf, touchedTasks }
}

/** The server does not send a value twice. If a new task needs one that was wiped here, only a complete set helps. */
function checkNeedsNoWipedValue({ endedTasks, wipedIds }: State, set: AnySet): void {
  const sentIds = new Set<string>()
  const isLost = (valueId: string): boolean => wipedIds.has(valueId) && !sentIds.has(valueId)
  for (const { action, item } of set.changes) {
    if (action !== 'update') continue
    if (item.kind === 'secret') {
      sentIds.add(item.secret.id)
      continue
    }
    if (endedTasks.has(item.task.id)) continue
    if (valueIdsOf(item.task).some(isLost)) {
      throw new SecretsError(
        'ASSIGNMENT_GAP',
        'a task needs a secret that was wiped here already; reopen the stream to get a complete set',
      )
    }
  }
}

function findTouchedTasks({ tasks, endedTasks }: State, { type, changes }: AnySet): SecretsByTask {
  const touchedTasks = new Map<string, readonly string[]>()
  // A complete set removes each task that it does not list.
  if (type === 'complete') {
    for (const taskId of [...tasks.keys(), ...endedTasks.keys()]) touchedTasks.set(taskId, [])
  }
  for (const { action, item } of changes) {
    if (item.kind !== 'task') continue
    if (action === 'remove') touchedTasks.set(item.id, [])
    else touchedTasks.set(item.task.id, item.task.secretIds.map(String))
  }
  return touchedTasks
}

/** The application's `allocate` may throw. The copies that exist by then are wiped. */
function copyNewValues(state: State, { changes }: AnySet, secretOf: PreparedSet['secretOf']): PreparedSet['copies'] {
  const copies = new Map<number, HeldValue>()
  try {
    for (const [position, { action, item }] of changes.entries()) {
      if (action !== 'update' || item.kind !== 'secret') continue
      const { secret } = item
      const lastValue = state.values.get(secret.id) ?? state.removedValues.get(secret.id)
      if (!isOutdated(secret, secretOf(secret.id), lastValue)) copies.set(position, state.copyOf(secret))
    }
  } catch (error) {
    for (const { value } of copies.values()) value[Symbol.dispose]()
    throw error
  }
  return copies
}

/** Whether a sent value is an earlier version of the secret than the last one that the hold has seen. */
function isOutdated(
  sentValue: AssignedSecret,
  secretId: string | undefined,
  lastValue?: Omit<HeldValue, 'value'>,
): boolean {
  const hasLowerVersion = (sentValue.valueVersion ?? 1) < (lastValue?.version ?? 0)
  // A secret that was removed and created again counts its versions from 1.
  const wasCreatedAgain = (sentValue.createdAt ?? -Infinity) > (lastValue?.createdAt ?? Infinity)
  const isSameSecret = secretId === undefined || secretId === (lastValue?.secretId ?? secretId)
  return hasLowerVersion && !wasCreatedAgain && isSameSecret
}

/** The steps of applying one set, and what they note for each other. */
class HoldUpdate<Task extends AssignedTask> {
  readonly #state: HoldState<Task>
  readonly #prepared: PreparedSet
  /** The touched tasks that the hold knew before the set, each with the fingerprint of its fields at that time. */
  readonly #formerTasks = new Map<string, string | null | undefined>()
  /** The values from before a complete set that it has not listed so far. */
  readonly #unlistedValues = new Map<string, HeldValue>()
  /** The values that have lost a task. They are wiped at the end, unless another task needs them. */
  readonly #releasedIds = new Set<string>()
  /** The values that are new, different or gone. */
  readonly #changedIds = new Set<string>()
  readonly #refusedValues: RefusedValue[] = []
  readonly #listedTasks: Task[] = []
  readonly #removedTasks = new Set<string>()

  constructor(state: HoldState<Task>, prepared: PreparedSet) {
    this.#state = state
    this.#prepared = prepared
    for (const taskId of prepared.touchedTasks.keys()) {
      const isKnown = state.tasks.has(taskId) || state.endedTasks.has(taskId)
      if (isKnown) this.#formerTasks.set(taskId, state.fingerprints.get(taskId))
    }
  }

  apply(set: AssignmentSet<Task>): HoldChange<Task> {
    if (set.type === 'complete') this.#setAllAside()
    for (const [position, { action, item }] of set.changes.entries()) {
      if (action === 'remove') {
        if (item.kind === 'secret') this.#removeValue(item.id)
        else this.#removeTask(item.id)
      } else if (item.kind === 'secret') this.#updateValue(item.secret, this.#prepared.copies.get(position))
      else this.#updateTask(item.task)
    }
    this.#dropLeftovers()
    for (const valueId of set.changes.flatMap(updatedValueIds)) this.#noteSecretOfValue(valueId)
    return this.#describeChange()
  }

  /** A complete set replaces everything. So each task and value counts as removed until the set lists it. */
  #setAllAside(): void {
    for (const taskId of this.#formerTasks.keys()) {
      this.#state.removeTask(taskId)
      this.#removedTasks.add(taskId)
    }
    for (const [valueId, heldValue] of this.#state.values) this.#unlistedValues.set(valueId, heldValue)
    this.#state.values.clear()
    this.#state.unneededIds.clear()
    this.#state.wipedIds.clear()
  }

  #updateValue(secret: AssignedSecret, copy?: HeldValue): void {
    const { id: valueId, valueVersion = 1 } = secret
    const heldValue = this.#state.values.get(valueId) ?? this.#unlistedValues.get(valueId)
    this.#unlistedValues.delete(valueId)
    const lastValue = heldValue ?? this.#state.removedValues.get(valueId)
    // The version is compared again, because this same set may have brought a newer one.
    if (copy === undefined || isOutdated(secret, this.#prepared.secretOf(valueId), lastValue)) {
      copy?.value[Symbol.dispose]()
      this.#refusedValues.push({ secretId: valueId, valueVersion })
      if (heldValue !== undefined) this.#state.store(valueId, heldValue)
      return
    }
    const isUnchanged = heldValue?.value.equals(secret.value) === true && heldValue.version === valueVersion
    if (!isUnchanged) this.#changedIds.add(valueId)
    heldValue?.value[Symbol.dispose]()
    this.#state.store(valueId, copy)
  }

  #removeValue(valueId: string): void {
    const heldValue = this.#state.values.get(valueId)
    if (heldValue !== undefined) {
      this.#changedIds.add(valueId)
      this.#state.removedValues.set(valueId, heldValue)
    }
    this.#state.discard(valueId)
    this.#state.wipedIds.delete(valueId)
  }

  #updateTask(task: Task): void {
    this.#removedTasks.delete(task.id)
    for (const valueId of this.#state.removeTask(task.id)) this.#releasedIds.add(valueId)
    if (this.#state.endedTasks.has(task.id)) {
      const valueIds = valueIdsOf(task)
      this.#state.endedTasks.set(task.id, valueIds)
      for (const valueId of valueIds) this.#releasedIds.add(valueId)
      return
    }
    this.#state.addTask(task)
    this.#listedTasks.push(task)
  }

  #removeTask(taskId: string): void {
    for (const valueId of this.#state.removeTask(taskId)) this.#releasedIds.add(valueId)
    this.#state.endedTasks.delete(taskId)
    if (this.#formerTasks.has(taskId)) this.#removedTasks.add(taskId)
  }

  /** Wipes the values that the set has left without a use. A wiped value's version stays known while a task needs it. */
  #dropLeftovers(): void {
    const { endedTasks, removedValues, tasksByValue } = this.#state
    for (const taskId of this.#removedTasks) endedTasks.delete(taskId)
    for (const [valueId, { value, ...lastVersion }] of this.#unlistedValues) {
      value[Symbol.dispose]()
      this.#changedIds.add(valueId)
      removedValues.set(valueId, lastVersion)
    }
    for (const valueId of removedValues.keys()) {
      if (!tasksByValue.has(valueId)) removedValues.delete(valueId)
    }
    this.#state.wipeUnneeded(this.#releasedIds)
  }

  /**
   * Notes to which secret a value belongs. A value may arrive before its task, and may stay after it. So only a longer id
   * replaces the note: the value of a secret `db.next` must never become the next value of `db`.
   */
  #noteSecretOfValue(valueId: string): void {
    const heldValue = this.#state.values.get(valueId)
    if (heldValue === undefined) return
    const secretId = this.#prepared.secretOf(valueId)
    const isLongerId = (secretId?.length ?? 0) > (heldValue.secretId?.length ?? 0)
    if (isLongerId) heldValue.secretId = secretId
  }

  #describeChange(): HoldChange<Task> {
    const tasksWithNewValue = new Set(
      [...this.#changedIds].flatMap((valueId) => [...(this.#state.tasksByValue.get(valueId) ?? [])]),
    )
    const existedBefore = (taskId: string): boolean =>
      this.#formerTasks.has(taskId) || !this.#prepared.touchedTasks.has(taskId)
    const renewedTasks = [...tasksWithNewValue]
      .filter(existedBefore)
      .flatMap((taskId) => this.#state.tasks.get(taskId) ?? [])
    const isUpdated = ({ id: taskId }: Task): boolean => {
      const fingerprint = this.#state.fingerprints.get(taskId)
      const hasSameFields = typeof fingerprint === 'string' && fingerprint === this.#formerTasks.get(taskId)
      return !hasSameFields || tasksWithNewValue.has(taskId)
    }
    return {
      updated: this.#listedTasks.filter(isUpdated),
      removed: [...this.#removedTasks],
      ...(renewedTasks.length > 0 && { renewed: renewedTasks }),
      ...(this.#refusedValues.length > 0 && { refused: this.#refusedValues }),
    }
  }
}

/** Returns the ids of the values that a change brings or needs. */
function updatedValueIds({ action, item }: AssignmentChange<AssignedTask>): readonly string[] {
  if (action === 'remove') return []
  return item.kind === 'task' ? valueIdsOf(item.task) : [item.secret.id]
}
