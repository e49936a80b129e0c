// Decides which tasks and secrets a node gets. It gets a task only if the task is granted to it, and all secrets of the
// task allow its zone. It gets only the secrets of those tasks.
//
// The result is the node's view. To save time, it is computed from the changes since an earlier one, the base view.
//
// The catalogue is the stored state of the secrets and their grants, and `partsOf` returns its maps. A change replaces
// a map by a new one, so `===` shows that a map is unchanged.

import { checkNoInheritedZone, formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import {
  byText,
  type CatalogueParts,
  type GrantedTask,
  partsOf,
  type TaskSet,
} from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { PersistentMap } from '@leastwise/secrets/catalogue/persistent-map.ts'
import type { SentTask } from '@leastwise/secrets/wire/answer.ts'
import type { SecretsState } from '../state/secrets-state.ts'

const HASH_BYTES = 16

type AllSecrets = CatalogueParts['secrets']

interface ListedSecret {
  readonly id: string
  readonly name: string
  readonly version: number
  /** `ID:VERSION`, which names one value. */
  readonly versionedId: string
}

/** What a view was computed from. */
interface ViewSource {
  readonly zone: string
  readonly grantedTasks: TaskSet
  /** A strong reference would keep removed values in memory. */
  readonly allSecrets: WeakRef<AllSecrets>
}

/** What a node should hold. A view has no values, so a server may keep it after a secret is removed. */
export interface NodeView {
  /** Sorted by `taskId`. */
  readonly tasks: readonly SentTask[]
  /** Sorted by `id`. */
  readonly secrets: readonly ListedSecret[]
  /** It changes with the grants and the versions. Each server of each release computes the same hash. */
  readonly hash: string
  readonly source: ViewSource
}

/** A secret without zones allows each zone. */
const allowsZone = (allSecrets: AllSecrets, secretId: string, zone: string): boolean =>
  allSecrets.get(secretId)?.zones?.includes(zone) ?? true

/**
 * `grant` has checked the zone too. But since then, an application may have given the node's id to a node of another
 * zone.
 */
const fitsZone = (allSecrets: AllSecrets, task: GrantedTask, zone: string): boolean =>
  task.secretIds.every((secretId) => allowsZone(allSecrets, secretId, zone))

function hashOf(tasks: NodeView['tasks'], secrets: NodeView['secrets']): string {
  const grantIds = tasks.map(({ id }) => id)
  const versionedIds = secrets.map(({ versionedId }) => versionedId)
  const digest = systemDigest.sha256(Buffer.from(grantIds.concat(versionedIds).join()))
  return formatHex(digest.subarray(0, HASH_BYTES))
}

const secretIdsOf = (tasks: readonly GrantedTask[]): ReadonlySet<string> =>
  new Set(tasks.flatMap(({ secretIds }) => secretIds))

/** Whether a view is still right, apart from the tasks that were granted or released since. */
function isReusable({ source, tasks, secrets }: NodeView, allSecrets: AllSecrets, zone: string): boolean {
  // A task that was left out for its zone may be allowed by now. The checks below see only the listed secrets.
  const omitsTasks = tasks.length !== source.grantedTasks.size
  if (omitsTasks || source.zone !== zone) return false
  if (source.allSecrets.deref() === allSecrets) return true
  return secrets.every(
    ({ id, version }) => allSecrets.get(id)?.valueVersion === version && allowsZone(allSecrets, id, zone),
  )
}

/** Takes the unchanged tasks from the base view, and decides each changed one anew. */
function listTasks(
  state: SecretsState,
  { grantedTasks, zone }: ViewSource,
  changedTaskIds: ReadonlySet<string>,
  baseView?: NodeView,
): NodeView['tasks'] {
  const allSecrets = partsOf(state.catalogue).secrets
  const tasks = baseView?.tasks.filter(({ taskId }) => !changedTaskIds.has(taskId)) ?? []
  for (const taskId of changedTaskIds) {
    const task = grantedTasks.get(taskId)
    if (task === undefined || !fitsZone(allSecrets, task, zone)) continue
    // A loop over a frozen array is slow, so the view has its own copy.
    const secretIds = [...task.secretIds]
    // A worker knows a task by the random id of its grant, so a second grant of the same task is a new task to it.
    tasks.push({ ...task, secretIds, id: state.grantIds.get(taskId) ?? '', taskId, ...state.services.get(taskId) })
  }
  return tasks.sort((a, b) => byText(a.taskId, b.taskId))
}

/** Takes the unaffected secrets from the base view. An affected secret is listed only if one of the tasks needs it. */
function listSecrets(
  allSecrets: AllSecrets,
  tasks: NodeView['tasks'],
  affectedIds: ReadonlySet<string>,
  baseView?: NodeView,
): NodeView['secrets'] {
  const secrets = baseView?.secrets.filter(({ id }) => !affectedIds.has(id)) ?? []
  const neededIds = new Set<string>()
  for (const { secretIds } of tasks) {
    for (const id of secretIds) if (affectedIds.has(id)) neededIds.add(id)
  }
  for (const id of neededIds) {
    const secret = allSecrets.get(id)
    if (secret === undefined) continue
    const version = secret.valueVersion
    secrets.push({ id, name: secret.name, version, versionedId: `${id}:${version}` })
  }
  return secrets.sort((a, b) => byText(a.id, b.id))
}

/**
 * Returns the view of a node in one state.
 *
 * @param lastView - Another view of that node. It only saves time: the result is the same without it.
 */
export function computeView(state: SecretsState, nodeId: string, zone: string, lastView?: NodeView): NodeView {
  // A secret without zones lacks that field, so this throws if `Object.prototype` is polluted with one.
  checkNoInheritedZone()
  const { secrets: allSecrets, tasksByNode } = partsOf(state.catalogue)
  const grantedTasks: TaskSet = tasksByNode.get(nodeId) ?? PersistentMap.empty()
  const source = { zone, grantedTasks, allSecrets: new WeakRef(allSecrets) }
  const baseView = lastView !== undefined && isReusable(lastView, allSecrets, zone) ? lastView : undefined
  if (baseView?.source.grantedTasks === grantedTasks) return { ...baseView, source }

  // Without a base view, each task counts as changed.
  const formerTasks: TaskSet = baseView?.source.grantedTasks ?? PersistentMap.empty()
  const changedTaskIds = grantedTasks.changedSince(formerTasks)
  const endedGrants = changedTaskIds.flatMap((taskId) => formerTasks.get(taskId) ?? [])
  const newGrants = changedTaskIds.flatMap((taskId) => grantedTasks.get(taskId) ?? [])
  const tasks = listTasks(state, source, new Set(changedTaskIds), baseView)
  const secrets = listSecrets(allSecrets, tasks, secretIdsOf([...endedGrants, ...newGrants]), baseView)
  return { tasks, secrets, hash: hashOf(tasks, secrets), source }
}

/**
 * Removes the tasks that a later state has released, or no longer allows in the node's zone. It adds nothing from that
 * state, whose values may have been put after an eviction that this process has not read yet.
 */
export function withoutWithdrawnTasks(view: NodeView, laterState: SecretsState): NodeView {
  const laterSecrets = partsOf(laterState.catalogue).secrets
  const isStillGranted = (task: SentTask): boolean => laterState.grantIds.get(task.taskId) === task.id
  const tasks = view.tasks.filter((task) => isStillGranted(task) && fitsZone(laterSecrets, task, view.source.zone))
  if (tasks.length === view.tasks.length) return view

  const neededIds = secretIdsOf(tasks)
  const secrets = view.secrets.filter(({ id }) => neededIds.has(id))
  return { tasks, secrets, hash: hashOf(tasks, secrets), source: view.source }
}
