import { diffMaps, emptyImmutableMap, type ImmutableMap, lookUpEntry, valuesOfMap } from '@leastwise/base'
import type { AssignedSecret } from '@leastwise/secrets/assignments/assignment-set.ts'
import { assignmentsOf, inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { type Reach, reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import type { AssignedItem, AssignmentChange, AssignmentSet } from '@leastwise/swarm'
import type { ClusterState } from '../../state/cluster-state.ts'
import type { Follower, Wakeable } from '../../state/log/follow.ts'
import { activeNodeReadersOf } from '../../state/parts/secrets/grant-book.ts'
import { compareTasksByAge, hasTaskEnded, type TaskRecord, tasksOnNode } from '../../state/parts/tasks/task-list.ts'
import { changedSecrets } from '../../state/secrets/secret-queries.ts'
import type { ClusterStore } from '../../state/store.ts'
import type { LookAtLostValues } from './kept-assignments.ts'
import { NodeReaderValueTracker } from './reader-assignments.ts'
import { toWireSecret, toWireTask } from './wire-assignments.ts'

const isActiveTask = (task: TaskRecord | null): task is TaskRecord => task !== null && !hasTaskEnded(task)

/**
 * Returns the active tasks that were removed and added, the oldest first. A status report does not count as a change.
 */
function diffActiveTasks(before: ImmutableMap<TaskRecord>, after: ImmutableMap<TaskRecord>) {
  const gone: TaskRecord[] = []
  const come: TaskRecord[] = []
  for (const one of diffMaps(before, after)) {
    // A status report keeps the task's `secrets` array. So a different array means that a new task reuses the id of a
    // removed task. A change of `isUnwanted` also counts, so that a task that must stop is sent to the node again.
    const isSame = one.before?.secrets === one.after?.secrets && one.before?.isUnwanted === one.after?.isUnwanted
    if (isSame && isActiveTask(one.before) && isActiveTask(one.after)) continue
    if (isActiveTask(one.before)) gone.push(one.before)
    if (isActiveTask(one.after)) come.push(one.after)
  }
  return { gone: gone.sort(compareTasksByAge), come: come.sort(compareTasksByAge) }
}

/**
 * Returns the secret ids of the tasks, once for each task that uses a secret. A pinned version has a separate id for
 * each task.
 */
const assignedSecretIdsOf = (tasks: readonly TaskRecord[]): readonly string[] =>
  tasks.flatMap(({ id, secrets }) => [
    ...new Set(secrets.map(({ secretId, version }) => (version === undefined ? secretId : `${secretId}.${id}`))),
  ])

/**
 * Returns the ids under which a secret's next and previous values are sent. During a rotation, one of these values is
 * sent along with the current value.
 */
const nextAndPreviousValueIdsOf = (id: string): readonly string[] => [`${id}.next`, `${id}.previous`]

/**
 * Tracks the secrets that a node has. For each secret, it stores the version and the number of the node's tasks that
 * need the secret.
 */
class NodeSecretTracker {
  readonly #held = new Map<string, { readonly version: number | undefined; users: number }>()

  readonly has = (id: string): boolean => this.#held.has(id)
  readonly #drop = (id: string): readonly string[] => (this.#held.delete(id) ? [id] : [])
  /**
   * Adds tasks. Returns the secrets that have a new value, and all secrets of the added tasks. A node wipes a secret as
   * soon as the last task with that secret ends, which is before the manager hears of the end. So the manager cannot
   * know that a node still has a secret.
   */
  take(tasks: readonly TaskRecord[], granted: readonly AssignedSecret[]): readonly AssignedSecret[] {
    const needed = assignedSecretIdsOf(tasks)
    const ofTasks = new Set(needed.flatMap((id) => [id, ...nextAndPreviousValueIdsOf(id)]))
    const fresh = granted.filter(({ id, valueVersion }) => {
      const one = this.#held.get(id)
      return one === undefined || one.version !== valueVersion || ofTasks.has(id)
    })
    for (const { id, valueVersion: version } of fresh)
      this.#held.set(id, { version, users: this.#held.get(id)?.users ?? 0 })
    for (const id of needed) {
      const one = this.#held.get(id)
      if (one !== undefined) one.users += 1
    }
    return fresh
  }
  /** Removes tasks. Returns the ids of the secrets that no task needs any more. */
  leave(tasks: readonly TaskRecord[]): readonly string[] {
    return assignedSecretIdsOf(tasks).flatMap((id) => {
      const one = this.#held.get(id)
      if (one === undefined) return []
      one.users -= 1
      return one.users <= 0 ? [id, ...nextAndPreviousValueIdsOf(id)].flatMap(this.#drop) : []
    })
  }
  /**
   * Removes the extra rotation values (`.next`, `.previous`) that are no longer valid for these secrets, and returns
   * their ids.
   */
  withdraw(ids: readonly string[], granted: readonly AssignedSecret[]): readonly string[] {
    return ids
      .flatMap(nextAndPreviousValueIdsOf)
      .filter((id) => !granted.some((secret) => secret.id === id))
      .flatMap(this.#drop)
  }
}

/**
 * Returns the zone and service restrictions of the task's secrets, so that the task's node can also enforce the
 * restrictions.
 */
const secretRestrictionsOfTask = (secrets: SecretsState, task: TaskRecord): readonly Reach[] =>
  task.secrets.flatMap(({ secretId }) => {
    const reach = reachOf(inspectSecret(secrets, secretId) ?? {})
    return Object.keys(reach).length === 0 ? [] : [reach]
  })

const signingKeyIdOf = ({ taskKeys }: ClusterState): string => taskKeys.ring?.current.id ?? ''

const toUpdateChange = (item: AssignedItem): AssignmentChange => ({ action: 'update', item })
const toRemoveChange = (kind: 'secret' | 'task', id: string): AssignmentChange => ({
  action: 'remove',
  item: { kind, id },
})

type SecretsState = ClusterState['secrets']

/** The secrets that have a new value, and for each node the tasks that use any of these secrets. */
interface ChangedSecrets {
  readonly secretIds: readonly string[]
  readonly taskIds: ReadonlyMap<string, ReadonlySet<string>>
}

const NO_CHANGED_SECRETS: ChangedSecrets = { secretIds: [], taskIds: new Map() }

/**
 * A cache for the comparison of two states, keyed by the later state. The cache holds only a weak reference to the
 * earlier state. Otherwise a chain of old states and their secret values would stay in memory.
 */
const changedSecretsCache = new WeakMap<SecretsState, ChangedSecrets & { readonly before: WeakRef<SecretsState> }>()

/** The watchers of all nodes compare the same two states, so the result is computed once and cached. */
function findChangedSecrets(before: SecretsState, after: SecretsState): ChangedSecrets {
  if (before === after) return NO_CHANGED_SECRETS
  const known = changedSecretsCache.get(after)
  if (known?.before.deref() === before) return known
  const secretIds = changedSecrets(before, after)
  const taskIds = new Map<string, Set<string>>()
  for (const { nodeId, taskId } of secretIds.flatMap((id) => inspectSecret(after, id)?.users ?? []))
    taskIds.set(nodeId, (taskIds.get(nodeId) ?? new Set()).add(taskId))
  const found = { before: new WeakRef(before), secretIds, taskIds }
  changedSecretsCache.set(after, found)
  return found
}

const isActiveTaskWithIdentity = (task: TaskRecord): boolean => task.identity !== undefined && isActiveTask(task)

/**
 * Returns the nodes whose assignments may have changed. The causes are a changed task, a change in the secrets that a
 * node reads without a task, a new secret value, and a new signing key for task identities.
 */
const findNodesWithChangedAssignments = (before: ClusterState, after: ClusterState): readonly string[] => [
  ...diffMaps(before.tasks.byNode, after.tasks.byNode).map(({ key }) => key),
  ...diffMaps(before.grants.readersByNode, after.grants.readersByNode).map(({ key }) => key),
  ...findChangedSecrets(before.secrets, after.secrets).taskIds.keys(),
  ...(signingKeyIdOf(before) === signingKeyIdOf(after)
    ? []
    : [...valuesOfMap(after.tasks.byId)].filter(isActiveTaskWithIdentity).map(({ nodeId }) => nodeId)),
  ...findChangedSecrets(before.secrets, after.secrets).secretIds.flatMap((id) =>
    activeNodeReadersOf(after.grants, id).map(({ nodeId }) => nodeId),
  ),
]

/** The few nodes with lost values look at each change. */
const allNodes = (): null => null

/** Selects the tasks that a node must not get. */
export interface WithheldTaskFilter {
  /**
   * Whether the task must be withheld from the node. The result for a task must not change while the node's assignment
   * stream is open.
   */
  readonly applies: (task: TaskRecord) => boolean
  /** Called once for each task that is withheld from the node. */
  readonly onWithheld: (task: TaskRecord) => void
}

/** The longest time for which the removal of a completed function waits for another change. */
const REMOVAL_DELAY_MS = 250
/** Each look compares the waiting removals again, so their number is limited. */
const MAX_WAITING_REMOVALS = 16

/**
 * Whether the task is a function that has completed. Its node has reported that end, and has wiped its secrets. A copy
 * of a service is different: its node lists the copy until the removal.
 */
const isCompletedFunction = (task: TaskRecord | null): boolean =>
  task?.state === 'complete' && task.spec !== undefined && task.slot === undefined

/** Tracks the tasks and secrets that were sent to one node. */
class NodeAssignments implements Follower<ClusterState, AssignmentSet> {
  readonly name: string
  readonly #held = new NodeSecretTracker()
  readonly #read = new NodeReaderValueTracker()
  readonly #withholding: WithheldTaskFilter | undefined
  readonly #lost: LookAtLostValues | undefined
  #tasks: ImmutableMap<TaskRecord> = emptyImmutableMap()
  #number = 0
  #keyId = ''
  /** The timer for the removals that wait; null if none waits. */
  #removals: { readonly timer: NodeJS.Timeout; isDue: boolean } | null = null

  constructor(nodeId: string, withholding: WithheldTaskFilter | undefined, lost?: LookAtLostValues) {
    this.name = nodeId
    this.#lost = lost
    this.#withholding = withholding
  }
  /** Returns whether removals may still wait for the next set. Wakes the iterator when they are due. */
  #delayRemovals(iterator: Wakeable): boolean {
    if (this.#removals !== null) return !this.#removals.isDue
    const onDue = (): void => {
      removals.isDue = true
      iterator.wake()
    }
    const removals = { timer: setTimeout(onDue, REMOVAL_DELAY_MS), isDue: false }
    this.#removals = removals
    return true
  }
  #stopTimer(): void {
    clearTimeout(this.#removals?.timer)
    this.#removals = null
  }
  end(): void {
    this.#stopTimer()
  }
  look(state: ClusterState, before: ClusterState | null, iterator: Wakeable): AssignmentSet | null {
    const tasks = tasksOnNode(state.tasks, this.name)
    // A task is granted its secrets at creation, and the grant lasts until the task ends or is removed. So a node with
    // the same tasks has the same secrets, except for new values.
    const { secretIds, taskIds } = findChangedSecrets((before ?? state).secrets, state.secrets)
    const changed = secretIds.filter(this.#held.has)
    const read = this.#read.look(state, this.name, secretIds)
    const lost = this.#lost?.(state, read.fresh) ?? []
    const keyId = signingKeyIdOf(state)
    const hasSameValues = lost.length + changed.length + read.fresh.length + read.idle.length === 0
    const isRestSame = this.#number > 0 && hasSameValues && keyId === this.#keyId
    if (isRestSame && tasks === this.#tasks) return null
    const isSent = (task: TaskRecord | null): boolean => isActiveTask(task) && this.#withholding?.applies(task) !== true
    const difference = diffActiveTasks(this.#tasks, tasks)
    const [gone, come] = [difference.gone.filter(isSent), difference.come.filter(isSent)]
    const onlyRemoves = isRestSame && difference.come.length === 0 && !taskIds.has(this.name)
    const canWait =
      gone.length <= MAX_WAITING_REMOVALS && gone.every(({ id }) => isCompletedFunction(lookUpEntry(tasks, id)))
    if (onlyRemoves && gone.length > 0 && canWait && this.#delayRemovals(iterator)) return null
    this.#stopTimer()
    for (const task of difference.come) if (!isSent(task)) this.#withholding?.onWithheld(task)
    this.#tasks = tasks
    const following = [...(taskIds.get(this.name) ?? [])].filter((id) => isSent(lookUpEntry(tasks, id)))
    const { secrets } = assignmentsOf(state.secrets, this.name, [...come.map(({ id }) => id), ...following])
    const fresh = [...this.#held.take(come, secrets), ...read.fresh]
    const idle = [...this.#held.leave(gone), ...this.#held.withdraw(changed, secrets), ...read.idle]
    // The ids of the added tasks. A new task may reuse the id of a removed task, so an id can be both removed and
    // added.
    const stays = new Set(come.map(({ id }) => id))
    // A task with an identity is sent again when the signing keys change, so that the worker renews the task's identity
    // files immediately.
    const rekeyed =
      keyId === this.#keyId
        ? []
        : [...valuesOfMap(tasks)].filter(
            (task) => isActiveTaskWithIdentity(task) && isSent(task) && !stays.has(task.id),
          )
    this.#keyId = keyId
    const changes = [
      ...fresh.map((secret) => toUpdateChange(toWireSecret(secret))),
      ...[...come, ...rekeyed].map((task) =>
        toUpdateChange({ kind: 'task', task: toWireTask(task, secretRestrictionsOfTask(state.secrets, task), keyId) }),
      ),
      ...gone.filter(({ id }) => !stays.has(id)).map(({ id }) => toRemoveChange('task', id)),
      ...idle.map((id) => toRemoveChange('secret', id)),
      ...lost,
    ]
    if (this.#number > 0 && changes.length === 0) return null
    this.#number += 1
    const [kind, appliesTo] =
      this.#number === 1 ? (['complete', ''] as const) : (['incremental', String(this.#number - 1)] as const)
    return { kind, appliesTo, resultsIn: String(this.#number), changes }
  }
}

/**
 * Yields the node's complete assignments, and then each difference. The cost of a change depends on the size of the
 * change, not on the number of the node's tasks.
 *
 * @param begin - Is awaited before the first set.
 */
export const followAssignmentSets = (
  store: Pick<ClusterStore, 'follow'>,
  nodeId: string,
  begin?: () => Promise<void>,
  withholding?: WithheldTaskFilter,
  lost?: LookAtLostValues,
): AsyncIterableIterator<AssignmentSet, void, void> =>
  store.follow(lost ? allNodes : findNodesWithChangedAssignments, new NodeAssignments(nodeId, withholding, lost), begin)
