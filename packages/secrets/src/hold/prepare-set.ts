// A worker applies each assignment set (the server's list of changes) to its hold (its tasks and values in memory).
// These are the steps that can fail. They run before the hold changes, so a refused set has no effect.

import type { AssignmentSet } from '../assignments/assignment-set.ts'
import type { AssignedSecret, AssignedTask } from '../assignments/assignments.ts'
import { secretIdOf } from '../assignments/value-id.ts'
import { SecretsError } from '../errors.ts'
import { type HeldValue, type HoldState, valueIdsOf } from './hold-state.ts'

type State = Omit<HoldState<AssignedTask>, 'addTask'>
type AnySet = AssignmentSet<AssignedTask>
type SecretsByTask = ReadonlyMap<string, readonly string[]>

export interface PreparedSet {
  /** The hold's copies of the new values, by the position of their change. An outdated value has no copy. */
  readonly copies: ReadonlyMap<number, HeldValue>
  /** For a value id with a dot, returns the secret to which it belongs after this set. */
  readonly secretOf: (valueId: string) => string | undefined
  /** The tasks that the set adds, replaces or removes, with the ids of the secrets that they have afterwards. */
  readonly touchedTasks: SecretsByTask
}

/** Copies the values of a set. If that succeeds, it records which secrets the server now lists for each task. */
export function prepareSet(state: State, set: AnySet): PreparedSet {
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
export function isOutdated(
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
