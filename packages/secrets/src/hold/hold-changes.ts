import type { AssignmentChange, AssignmentSet } from '../assignments/assignment-set.ts'
import type { AssignedSecret, AssignedTask } from '../assignments/assignments.ts'
import { secretIdOf } from '../assignments/value-id.ts'
import { SecretsError } from '../errors.ts'
import { type HeldValue, type HoldState, idsOf } from './hold-state.ts'
import type { HoldChange, RefusedValue } from './hold-types.ts'

function checkWiped<Task extends AssignedTask>({ ended, wiped }: HoldState<Task>, set: AssignmentSet<Task>): void {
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

/** Whether the value is an earlier version of the same secret. */
const isOlder = (secret: AssignedSecret, secretId: string | undefined, last?: Omit<HeldValue, 'value'>): boolean =>
  (secret.valueVersion ?? 1) < (last?.version ?? 0) &&
  !((secret.createdAt ?? -Infinity) > (last?.createdAt ?? Infinity)) &&
  (secretId === undefined || secretId === (last?.secretId ?? secretId))

/** Returns the ids of the values that a change brings or needs. */
function updatedIds({ action, item }: AssignmentChange<AssignedTask>): readonly string[] {
  if (action === 'remove') return []
  return item.kind === 'task' ? idsOf(item.task) : [item.secret.id]
}

/** Copies the new values before anything changes, because the host's `allocate` may throw. */
function prepareSet<Task extends AssignedTask>(state: HoldState<Task>, { type, changes }: AssignmentSet<Task>) {
  const { named, taskCounts } = state
  /** The tasks that the set changes, with their new secrets. */
  const touched = new Map<string, readonly string[]>()
  if (type === 'complete') for (const id of [...state.tasks.keys(), ...state.ended.keys()]) touched.set(id, [])
  for (const { action, item } of changes) {
    if (item.kind !== 'task') continue
    if (action === 'remove') touched.set(item.id, [])
    else touched.set(item.task.id, item.task.secretIds.map(String))
  }
  const counts = new Map<string, number>()
  const countOf = (id: string): number => counts.get(id) ?? taskCounts.get(id) ?? 0
  for (const [taskId, secretIds] of touched) {
    for (const id of named.get(taskId) ?? []) counts.set(id, countOf(id) - 1)
    for (const id of secretIds) counts.set(id, countOf(id) + 1)
  }
  const isNamed = (id: string): boolean => countOf(id) > 0
  const secretsOf = (id: string) => touched.get(id) ?? named.get(id)
  // An id from plain JavaScript may be a number.
  const secretOf = (id: unknown): string | undefined =>
    typeof id === 'string' && id.includes('.') ? secretIdOf(id, isNamed, secretsOf) : undefined
  const copies = new Map<number, HeldValue>()
  try {
    for (const [at, { action, item }] of changes.entries()) {
      if (action !== 'update' || item.kind !== 'secret') continue
      const { id } = item.secret
      if (!isOlder(item.secret, secretOf(id), state.values.get(id) ?? state.withdrawn.get(id)))
        copies.set(at, state.copyOf(item.secret))
    }
  } catch (error) {
    for (const { value } of copies.values()) value[Symbol.dispose]()
    throw error
  }
  for (const [id, secretIds] of touched)
    if (secretIds.length > 0) named.set(id, secretIds)
    else named.delete(id)
  for (const [id, count] of counts)
    if (count > 0) taskCounts.set(id, count)
    else taskCounts.delete(id)
  return { copies, secretOf, touched }
}

/** Applies a set that fits the hold's cursor, and returns what it has changed for the tasks. */
export function applySet<Task extends AssignedTask>(
  state: HoldState<Task>,
  set: AssignmentSet<Task>,
): HoldChange<Task> {
  const { values, tasks, fingerprints, needs, unneeded, ended, wiped, withdrawn } = state
  const { discard, store, enter, leave, settle } = state
  if (set.type !== 'complete') checkWiped(state, set)
  const { copies, secretOf, touched } = prepareSet(state, set)
  const before = new Set([...touched.keys()].filter((id) => tasks.has(id) || ended.has(id)))
  const formerFingerprints = new Map([...before].map((id) => [id, fingerprints.get(id)]))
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
  }
  const take = (secret: AssignedSecret, copy: HeldValue | undefined): void => {
    const { id, valueVersion = 1 } = secret
    const held = values.get(id) ?? former.get(id)
    former.delete(id)
    const last = held ?? withdrawn.get(id)
    if (copy === undefined || isOlder(secret, secretOf(id), last)) {
      copy?.value[Symbol.dispose]()
      refused.push({ secretId: id, valueVersion })
      if (held !== undefined) store(id, held)
      return
    }
    if (held?.value.equals(secret.value) !== true || held.version !== valueVersion) changed.add(id)
    held?.value[Symbol.dispose]()
    store(id, copy)
  }
  const listed: Task[] = []
  const removed = new Set(set.type === 'complete' ? before : [])
  for (const [at, change] of set.changes.entries()) {
    if (change.action === 'remove') {
      const { kind, id } = change.item
      if (kind === 'secret') {
        const held = values.get(id)
        if (held !== undefined) {
          changed.add(id)
          withdrawn.set(id, held)
        }
        discard(id)
        wiped.delete(id)
      } else {
        for (const secretId of leave(id)) loose.add(secretId)
        ended.delete(id)
        if (before.has(id)) removed.add(id)
      }
    } else if (change.item.kind === 'secret') {
      take(change.item.secret, copies.get(at))
    } else {
      const { task } = change.item
      removed.delete(task.id)
      for (const secretId of leave(task.id)) loose.add(secretId)
      if (ended.has(task.id)) {
        ended.set(task.id, idsOf(task))
        for (const secretId of idsOf(task)) loose.add(secretId)
      } else {
        enter(task)
        listed.push(task)
      }
    }
  }
  for (const id of removed) ended.delete(id)
  for (const [id, { value, ...last }] of former) {
    value[Symbol.dispose]()
    changed.add(id)
    withdrawn.set(id, last)
  }
  for (const id of withdrawn.keys()) if (!needs.has(id)) withdrawn.delete(id)
  settle(loose)
  // A value may arrive before its task, and may stay after it.
  for (const id of set.changes.flatMap(updatedIds)) {
    const held = values.get(id)
    if (held !== undefined && (secretOf(id)?.length ?? 0) > (held.secretId?.length ?? 0)) held.secretId = secretOf(id)
  }
  const withNewValue = new Set([...changed].flatMap((id) => [...(needs.get(id) ?? [])]))
  const renewed = [...withNewValue]
    .filter((id) => before.has(id) || !touched.has(id))
    .flatMap((id) => tasks.get(id) ?? [])
  const isSame = (id: string): boolean => {
    const fingerprint = fingerprints.get(id)
    return typeof fingerprint === 'string' && fingerprint === formerFingerprints.get(id) && !withNewValue.has(id)
  }
  return {
    updated: listed.filter(({ id }) => !isSame(id)),
    removed: [...removed],
    ...(renewed.length === 0 ? {} : { renewed }),
    ...(refused.length === 0 ? {} : { refused }),
  }
}
