// Applies an assignment set, the server's list of changes, to a worker's hold. Three rules hold after each set:
//
// - A value is wiped when the server removes or replaces it, and when its last task goes.
// - An older version never replaces a newer one, so a server with old data cannot bring a former value back.
// - A task that has ended on this worker gets no access again while the server still lists it.
//
// The hold is the worker's memory of its tasks and their secret values.

import type { AssignmentChange, AssignmentSet } from '../assignments/assignment-set.ts'
import type { AssignedSecret, AssignedTask } from '../assignments/assignments.ts'
import { type HeldValue, type HoldState, valueIdsOf } from './hold-state.ts'
import type { HoldChange, RefusedValue } from './hold-types.ts'
import { isOutdated, type PreparedSet, prepareSet } from './prepare-set.ts'

/** Applies a set that fits the hold's cursor, and returns what it has changed for the tasks. */
export function applySet<Task extends AssignedTask>(
  state: HoldState<Task>,
  set: AssignmentSet<Task>,
): HoldChange<Task> {
  const prepared = prepareSet(state, set)
  return new HoldUpdate(state, prepared).apply(set)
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
    const { endedTasks, removedValues, tasksByValue, wipeUnneeded } = this.#state
    for (const taskId of this.#removedTasks) endedTasks.delete(taskId)
    for (const [valueId, { value, ...lastVersion }] of this.#unlistedValues) {
      value[Symbol.dispose]()
      this.#changedIds.add(valueId)
      removedValues.set(valueId, lastVersion)
    }
    for (const valueId of removedValues.keys()) {
      if (!tasksByValue.has(valueId)) removedValues.delete(valueId)
    }
    wipeUnneeded(this.#releasedIds)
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
