// What each node should hold. A view has no value, so a server may keep it after a secret is removed.

import { checkNoInheritedZone, formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node'
import { type AssignmentSet, completeSet } from '../../assignments/assignment-set.ts'
import { byText } from '../../catalogue/catalogue-history.ts'
import type { TaskSet } from '../../catalogue/catalogue-parts.ts'
import { partsOf } from '../../catalogue/catalogue-state.ts'
import { PersistentMap } from '../../catalogue/persistent-map.ts'
import type { SentTask } from '../protocol/answer.ts'
import type { SecretsState } from './secrets-state.ts'

interface ListedSecret {
  readonly id: string
  readonly name: string
  readonly version: number
  /** Its part of the hash. */
  readonly fact: string
}

export interface View {
  readonly tasks: readonly SentTask[]
  readonly secrets: readonly ListedSecret[]
  /** It changes with the grants and the versions. Each server of each release computes the same one. */
  readonly hash: string
  /** It lacks tasks of its source, so no later view is built on it. */
  readonly isPartial?: true
  /** What the view was made from. A strong reference to the secrets would keep removed values. */
  readonly source: { readonly zone: string; readonly granted: TaskSet; readonly secrets: WeakRef<object> }
}

/** The last view only saves time. The result is the same without it. */
function viewOf({ catalogue, grantIds }: SecretsState, nodeId: string, zone: string, last?: View): View {
  // The zone is checked again, because a host may give a forgotten id to a node of another zone.
  checkNoInheritedZone()
  const { secrets: all, tasksByNode } = partsOf(catalogue)
  const reaches = (id: string): boolean => all.get(id)?.zones?.includes(zone) ?? true
  const isCurrent = ({ id, version }: ListedSecret): boolean => {
    const secret = all.get(id)
    return secret?.valueVersion === version && (secret.zones?.includes(zone) ?? true)
  }
  const fits = ({ source, tasks, secrets }: View): boolean =>
    source.zone === zone &&
    (source.secrets.deref() === all || (tasks.length === source.granted.size && secrets.every(isCurrent)))
  const base = last !== undefined && last.isPartial !== true && fits(last) ? last : undefined
  const granted: TaskSet = tasksByNode.get(nodeId) ?? PersistentMap.empty()
  const source = { zone, granted, secrets: new WeakRef(all) }
  if (base?.source.granted === granted) return { ...base, source }

  const changed = new Set(granted.changedSince(base?.source.granted ?? PersistentMap.empty()))
  const tasks = base?.tasks.filter(({ taskId }) => !changed.has(taskId)) ?? []
  for (const task of [...changed].flatMap((taskId) => granted.get(taskId) ?? []))
    if (task.secretIds.every(reaches)) tasks.push({ ...task, id: grantIds.get(task.id) ?? '', taskId: task.id })
  const missing = new Set<string>()
  for (const { secretIds } of tasks) for (const id of secretIds) missing.add(id)
  const secrets = base?.secrets.filter(({ id }) => missing.delete(id)) ?? []
  for (const { id, name, valueVersion: version } of [...missing].flatMap((secretId) => all.get(secretId) ?? []))
    secrets.push({ id, name, version, fact: `${id}:${version}` })
  tasks.sort((a, b) => byText(a.taskId, b.taskId))
  secrets.sort((a, b) => byText(a.id, b.id))
  return { tasks, secrets, source, hash: hashOf(tasks, secrets) }
}

function hashOf(tasks: View['tasks'], secrets: View['secrets']): string {
  const facts = tasks.map(({ id }) => id).concat(secrets.map(({ fact }) => fact))
  return formatHex(systemDigest.sha256(Buffer.from(facts.join())), 0, 16)
}

/** A later state can only take tasks away, because its values may have been put after an eviction. */
function withoutWithdrawnTasks(view: View, later: SecretsState): View {
  const laterSecrets = partsOf(later.catalogue).secrets
  const reaches = (id: string): boolean => laterSecrets.get(id)?.zones?.includes(view.source.zone) ?? true
  const tasks = view.tasks.filter(
    (task) => later.grantIds.get(task.taskId) === task.id && task.secretIds.every(reaches),
  )
  if (tasks.length === view.tasks.length) return view
  const neededIds = new Set(tasks.flatMap((task) => task.secretIds))
  const secrets = view.secrets.filter(({ id }) => neededIds.has(id))
  return { tasks, secrets, source: view.source, hash: hashOf(tasks, secrets), isPartial: true }
}

/** Returns the items whose key `others` lacks. Successive views share most objects at both ends of their lists. */
function lackedBy<Item>(others: readonly Item[], items: readonly Item[], key: keyof Item): readonly Item[] {
  const shortest = Math.min(others.length, items.length)
  let head = 0
  let tail = 0
  while (head < shortest && others[head] === items[head]) head += 1
  while (head + tail < shortest && others[others.length - 1 - tail] === items[items.length - 1 - tail]) tail += 1
  const known = new Set(others.slice(head, others.length - tail).map((item) => item[key]))
  return items.slice(head, items.length - tail).filter((item) => !known.has(item[key]))
}

function setOf({ catalogue }: SecretsState, tasks: View['tasks'], ids: readonly string[]): AssignmentSet<SentTask> {
  const found = ids.flatMap((id) => partsOf(catalogue).secrets.get(id) ?? [])
  // The blocks never reuse a secret's id, so their protocol has no `createdAt`.
  const secrets = found.map(({ id, name, value, valueVersion }) => ({ id, name, value, valueVersion }))
  return completeSet({ secrets, tasks })
}

const idsOf = (items: readonly { readonly id: string }[]): readonly string[] => items.map(({ id }) => id)

function setSince(state: SecretsState, base: View, view: View): AssignmentSet<SentTask> {
  const tasks = lackedBy(base.tasks, view.tasks, 'id')
  // A new task gets all its values, because the worker wipes those of a finished task by itself.
  const ids = [...idsOf(lackedBy(base.secrets, view.secrets, 'fact')), ...tasks.flatMap(({ secretIds }) => secretIds)]
  const gone = [
    ...lackedBy(view.tasks, base.tasks, 'id').map(({ id }) => ({ kind: 'task', id }) as const),
    ...lackedBy(view.secrets, base.secrets, 'id').map(({ id }) => ({ kind: 'secret', id }) as const),
  ].map((item) => ({ action: 'remove', item }) as const)
  const changes = [...setOf(state, tasks, [...new Set(ids)]).changes, ...gone]
  return { type: 'incremental', appliesTo: base.hash, resultsIn: view.hash, changes }
}

interface Asker {
  readonly nodeId: string
  /** The `resultsIn` of the worker's last set. A worker that takes only complete sets sends none. */
  readonly cursor?: string | undefined
}

interface NodeViews {
  readonly current: (state: SecretsState, asker: Asker, zone: string | undefined) => View
  /** Returns the changes since the cursor if this process knows it, or else a complete set. */
  readonly setFor: (state: SecretsState, asker: Asker, view: View) => AssignmentSet<SentTask>
  readonly forgetIdle: (nodeIds: Iterable<string>) => void
}

export function createNodeViews(newest: () => SecretsState): NodeViews {
  /** `named` is the view of the worker's cursor. It stays until the next cursor, because a response may get lost. */
  const kept = new Map<string, { readonly last: View; readonly named: View | undefined }>()
  const forgetIdle: NodeViews['forgetIdle'] = (nodeIds) => {
    for (const nodeId of nodeIds) if (!partsOf(newest().catalogue).tasksByNode.has(nodeId)) kept.delete(nodeId)
  }
  return {
    forgetIdle,
    current: (state, { nodeId, cursor }, zone = '') => {
      const { last, named } = kept.get(nodeId) ?? {}
      const whole = viewOf(state, nodeId, zone, last)
      const view = newest() === state ? whole : withoutWithdrawnTasks(whole, newest())
      kept.set(nodeId, { last: view, named: [view, last].find((one) => one?.hash === (cursor ?? null)) ?? named })
      forgetIdle([nodeId])
      return view
    },
    setFor: (state, { nodeId, cursor }, view) => {
      const base = kept.get(nodeId)?.named
      if (base !== undefined && base.hash === cursor && cursor !== view.hash) return setSince(state, base, view)
      return { ...setOf(state, view.tasks, idsOf(view.secrets)), ...(cursor !== undefined && { resultsIn: view.hash }) }
    },
  }
}
