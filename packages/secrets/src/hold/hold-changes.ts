// Applies an assignment set, the server's list of changes, to a worker's hold. Three rules hold after each set:
//
// - A value is wiped when the server removes or replaces it, and when its last task goes.
// - An older version never replaces a newer one, so a server with old data cannot bring a former value back.
// - A task that has ended on this worker gets no access again while the server still lists it.

import type { AssignmentChange, AssignmentSet } from '../assignments/assignment-set.ts'
import type { AssignedSecret, AssignedTask } from '../assignments/assignments.ts'
import { type HeldValue, type HoldState, valueIdsOf } from './hold-state.ts'
import type { HoldChange, RefusedValue } from './hold-types.ts'
import { isOutdated, type PreparedSet, prepareSet } from './prepare-set.ts'

/** What is noted while one set is applied. */
interface Progress<Task extends AssignedTask> {
  readonly state: HoldState<Task>
  readonly prepared: PreparedSet
  /** The touched tasks that the hold knew before the set, each with the fingerprint of its fields at that time. */
  readonly formerTasks: Map<string, string | null | undefined>
  /** The values from before a complete set that it has not listed so far. */
  readonly unlistedValues: Map<string, HeldValue>
  /** The values that have lost a task. They are wiped at the end, unless another task needs them. */
  readonly releasedIds: Set<string>
  /** The values that are new, different or gone. */
  readonly changedIds: Set<string>
  readonly refusedValues: RefusedValue[]
  readonly listedTasks: Task[]
  readonly removedTasks: Set<string>
}

/** Applies a set that fits the hold's cursor, and returns what it has changed for the tasks. */
export function applySet<Task extends AssignedTask>(
  state: HoldState<Task>,
  set: AssignmentSet<Task>,
): HoldChange<Task> {
  const prepared = prepareSet(state, set)
  const progress = startProgress(state, prepared)
  if (set.type === 'complete') setAllAside(progress)
  for (const [position, { action, item }] of set.changes.entries()) {
    if (action === 'remove') {
      if (item.kind === 'secret') removeValue(progress, item.id)
      else removeTask(progress, item.id)
    } else if (item.kind === 'secret') updateValue(progress, item.secret, prepared.copies.get(position))
    else updateTask(progress, item.task)
  }
  dropLeftovers(progress)
  for (const valueId of set.changes.flatMap(updatedValueIds)) noteSecretOfValue(progress, valueId)
  return describeChange(progress)
}

function startProgress<Task extends AssignedTask>(state: HoldState<Task>, prepared: PreparedSet): Progress<Task> {
  const formerTasks: Progress<Task>['formerTasks'] = new Map()
  for (const taskId of prepared.touchedTasks.keys()) {
    const isKnown = state.tasks.has(taskId) || state.endedTasks.has(taskId)
    if (isKnown) formerTasks.set(taskId, state.fingerprints.get(taskId))
  }
  return {
    state,
    prepared,
    formerTasks,
    unlistedValues: new Map(),
    releasedIds: new Set(),
    changedIds: new Set(),
    refusedValues: [],
    listedTasks: [],
    removedTasks: new Set(),
  }
}

/** A complete set replaces everything. So each task and value counts as removed until the set lists it. */
function setAllAside<Task extends AssignedTask>(progress: Progress<Task>): void {
  const { state } = progress
  for (const taskId of progress.formerTasks.keys()) {
    state.removeTask(taskId)
    progress.removedTasks.add(taskId)
  }
  for (const [valueId, heldValue] of state.values) progress.unlistedValues.set(valueId, heldValue)
  state.values.clear()
  state.unneededIds.clear()
  state.wipedIds.clear()
}

function updateValue<Task extends AssignedTask>(
  progress: Progress<Task>,
  secret: AssignedSecret,
  copy?: HeldValue,
): void {
  const { state, prepared, unlistedValues } = progress
  const { id: valueId, valueVersion = 1 } = secret
  const heldValue = state.values.get(valueId) ?? unlistedValues.get(valueId)
  unlistedValues.delete(valueId)
  const lastValue = heldValue ?? state.removedValues.get(valueId)
  // The version is compared again, because this same set may have brought a newer one.
  if (copy === undefined || isOutdated(secret, prepared.secretOf(valueId), lastValue)) {
    copy?.value[Symbol.dispose]()
    progress.refusedValues.push({ secretId: valueId, valueVersion })
    if (heldValue !== undefined) state.store(valueId, heldValue)
    return
  }
  const isUnchanged = heldValue?.value.equals(secret.value) === true && heldValue.version === valueVersion
  if (!isUnchanged) progress.changedIds.add(valueId)
  heldValue?.value[Symbol.dispose]()
  state.store(valueId, copy)
}

function removeValue<Task extends AssignedTask>({ state, changedIds }: Progress<Task>, valueId: string): void {
  const heldValue = state.values.get(valueId)
  if (heldValue !== undefined) {
    changedIds.add(valueId)
    state.removedValues.set(valueId, heldValue)
  }
  state.discard(valueId)
  state.wipedIds.delete(valueId)
}

function updateTask<Task extends AssignedTask>(progress: Progress<Task>, task: Task): void {
  const { state, releasedIds } = progress
  progress.removedTasks.delete(task.id)
  for (const valueId of state.removeTask(task.id)) releasedIds.add(valueId)
  if (state.endedTasks.has(task.id)) {
    const valueIds = valueIdsOf(task)
    state.endedTasks.set(task.id, valueIds)
    for (const valueId of valueIds) releasedIds.add(valueId)
    return
  }
  state.addTask(task)
  progress.listedTasks.push(task)
}

function removeTask<Task extends AssignedTask>(progress: Progress<Task>, taskId: string): void {
  const { state } = progress
  for (const valueId of state.removeTask(taskId)) progress.releasedIds.add(valueId)
  state.endedTasks.delete(taskId)
  if (progress.formerTasks.has(taskId)) progress.removedTasks.add(taskId)
}

/** Wipes the values that the set has left without a use. A wiped value's version stays known while a task needs it. */
function dropLeftovers<Task extends AssignedTask>(progress: Progress<Task>): void {
  const { endedTasks, removedValues, tasksByValue, wipeUnneeded } = progress.state
  for (const taskId of progress.removedTasks) endedTasks.delete(taskId)
  for (const [valueId, { value, ...lastVersion }] of progress.unlistedValues) {
    value[Symbol.dispose]()
    progress.changedIds.add(valueId)
    removedValues.set(valueId, lastVersion)
  }
  for (const valueId of removedValues.keys()) {
    if (!tasksByValue.has(valueId)) removedValues.delete(valueId)
  }
  wipeUnneeded(progress.releasedIds)
}

/** Returns the ids of the values that a change brings or needs. */
function updatedValueIds({ action, item }: AssignmentChange<AssignedTask>): readonly string[] {
  if (action === 'remove') return []
  return item.kind === 'task' ? valueIdsOf(item.task) : [item.secret.id]
}

/**
 * Notes to which secret a value belongs. A value may arrive before its task, and may stay after it. So only a longer id
 * replaces the note: the value of a secret `db.next` must never become the next value of `db`.
 */
function noteSecretOfValue<Task extends AssignedTask>({ state, prepared }: Progress<Task>, valueId: string): void {
  const heldValue = state.values.get(valueId)
  if (heldValue === undefined) return
  const secretId = prepared.secretOf(valueId)
  const isLongerId = (secretId?.length ?? 0) > (heldValue.secretId?.length ?? 0)
  if (isLongerId) heldValue.secretId = secretId
}

function describeChange<Task extends AssignedTask>(progress: Progress<Task>): HoldChange<Task> {
  const { state, prepared, formerTasks, changedIds, refusedValues } = progress
  const tasksWithNewValue = new Set([...changedIds].flatMap((valueId) => [...(state.tasksByValue.get(valueId) ?? [])]))
  const existedBefore = (taskId: string): boolean => formerTasks.has(taskId) || !prepared.touchedTasks.has(taskId)
  const renewedTasks = [...tasksWithNewValue].filter(existedBefore).flatMap((taskId) => state.tasks.get(taskId) ?? [])
  const isUpdated = ({ id: taskId }: Task): boolean => {
    const fingerprint = state.fingerprints.get(taskId)
    const hasSameFields = typeof fingerprint === 'string' && fingerprint === formerTasks.get(taskId)
    return !hasSameFields || tasksWithNewValue.has(taskId)
  }
  return {
    updated: progress.listedTasks.filter(isUpdated),
    removed: [...progress.removedTasks],
    ...(renewedTasks.length > 0 && { renewed: renewedTasks }),
    ...(refusedValues.length > 0 && { refused: refusedValues }),
  }
}
