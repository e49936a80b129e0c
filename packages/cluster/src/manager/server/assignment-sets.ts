import {
  type AssignedSecret,
  assignmentsOf,
  changedSecrets,
  filesOf,
  inspectSecret,
  type Reach,
  reachOf,
  type Template,
} from '@leastwise/secrets'
import type { AssignedItem, AssignmentChange, AssignmentSet, Task } from '@leastwise/swarm'
import {
  ENV_LABEL,
  REACH_LABEL,
  SIGNAL_LABEL,
  SPEC_LABEL,
  TEMPLATES_LABEL,
  VERSION_LABEL,
} from '../../contract/labels.ts'
import { DEFAULT_STOP_GRACE_MS } from '../../contract/stop-grace.ts'
import type { Follower } from '../../storage/follow.ts'
import { differencesOf, emptySharedMap, lookUp, type SharedMap } from '../../storage/shared-map.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { byAge, hasEnded, type TaskRecord, tasksOn } from '../state/parts/task-list.ts'
import type { Store } from '../state/store.ts'

const isLiving = (task: TaskRecord | null): task is TaskRecord => task !== null && !hasEnded(task)

/** The living tasks that went and came, the oldest first. What a task reports of itself is no news for its node. */
function changesBetween(before: SharedMap<TaskRecord>, after: SharedMap<TaskRecord>) {
  const gone: TaskRecord[] = []
  const come: TaskRecord[] = []
  for (const one of differencesOf(before, after)) {
    // A report leaves the secrets of a task what they are; another task may have got the id of a removed one.
    if (one.before?.secrets === one.after?.secrets && isLiving(one.before) && isLiving(one.after)) continue
    if (isLiving(one.before)) gone.push(one.before)
    if (isLiving(one.after)) come.push(one.after)
  }
  return { gone: gone.sort(byAge), come: come.sort(byAge) }
}

/** Of all these tasks, a secret of two tasks twice. A task that asked for one version has it under an id of its own. */
const secretIdsOf = (tasks: readonly TaskRecord[]): readonly string[] =>
  tasks.flatMap(({ id, secrets }) => [
    ...new Set(secrets.map(({ secretId, version }) => (version === undefined ? secretId : `${secretId}.${id}`))),
  ])

/** Under which ids the other valid value of a secret goes while it is rotated. */
const otherIdsOf = (id: string): readonly string[] => [`${id}.next`, `${id}.previous`]

/** The secrets that a node has: which version of each, and how many of its tasks need it. */
class HeldSecrets {
  readonly #held = new Map<string, { readonly version: number | undefined; users: number }>()

  readonly has = (id: string): boolean => this.#held.has(id)
  readonly #drop = (id: string): readonly string[] => (this.#held.delete(id) ? [id] : [])
  /** Gives those that are new, or have a new value. */
  take(tasks: readonly TaskRecord[], granted: readonly AssignedSecret[]): readonly AssignedSecret[] {
    const fresh = granted.filter(({ id, valueVersion }) => {
      const one = this.#held.get(id)
      return one === undefined || one.version !== valueVersion
    })
    for (const { id, valueVersion: version } of fresh)
      this.#held.set(id, { version, users: this.#held.get(id)?.users ?? 0 })
    for (const id of secretIdsOf(tasks)) {
      const one = this.#held.get(id)
      if (one !== undefined) one.users += 1
    }
    return fresh
  }
  /** Gives those that no task needs any more. */
  leave(tasks: readonly TaskRecord[]): readonly string[] {
    return secretIdsOf(tasks).flatMap((id) => {
      const one = this.#held.get(id)
      if (one === undefined) return []
      one.users -= 1
      return one.users <= 0 ? [id, ...otherIdsOf(id)].flatMap(this.#drop) : []
    })
  }
  /** Gives the other valid values of these secrets that are valid no more. */
  withdraw(ids: readonly string[], granted: readonly AssignedSecret[]): readonly string[] {
    return ids
      .flatMap(otherIdsOf)
      .filter((id) => !granted.some((secret) => secret.id === id))
      .flatMap(this.#drop)
  }
}

const isPlain = ([, template]: readonly [string, Template]): boolean => filesOf(template).length === 0

/** Who alone may get secrets of the task, so that its node can refuse it, too. */
const reachesIn = (secrets: Secrets, task: TaskRecord): readonly Reach[] =>
  task.secrets.flatMap(({ secretId }) => {
    const reach = reachOf(inspectSecret(secrets, secretId) ?? {})
    return Object.keys(reach).length === 0 ? [] : [reach]
  })

function wireTask(task: TaskRecord, reaches: readonly Reach[]): Task {
  const { id, nodeId, command, spec, service = '', secrets, secretSignal, state, templates, env = {} } = task
  const variables = Object.entries(env)
  const withSecrets = variables.filter((one) => !isPlain(one))
  return {
    id,
    nodeId,
    serviceId: '',
    serviceName: service,
    slot: 0,
    container: {
      image: '',
      labels: {
        ...(spec === undefined ? {} : { [SPEC_LABEL]: spec }),
        ...(reaches.length === 0 ? {} : { [REACH_LABEL]: JSON.stringify(reaches) }),
        ...(secretSignal === undefined ? {} : { [SIGNAL_LABEL]: secretSignal }),
        ...(templates === undefined ? {} : { [TEMPLATES_LABEL]: JSON.stringify(templates) }),
        ...(withSecrets.length === 0 ? {} : { [ENV_LABEL]: JSON.stringify(Object.fromEntries(withSecrets)) }),
      },
      command,
      args: [],
      hostname: '',
      env: variables.filter(isPlain).map(([name, value]) => `${name}=${value.map(String).join('')}`),
      dir: '',
      user: '',
      stopGraceMs: task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS,
      secrets: secrets.map(({ secretId, name, target, uid, gid, mode }) => ({
        secretId,
        secretName: name,
        target,
        uid: uid === null ? '' : String(uid),
        gid: gid === null ? '' : String(gid),
        mode,
      })),
    },
    state,
    desiredState: 'running',
    networks: [],
  }
}

const wireSecret = ({ id, name, value, valueVersion = 1 }: AssignedSecret): AssignedItem => ({
  kind: 'secret',
  secret: {
    ...{ id, name, labels: { [VERSION_LABEL]: String(valueVersion) } },
    value: value.expose((bytes) => Uint8Array.from(bytes)),
  },
})

const put = (item: AssignedItem): AssignmentChange => ({ action: 'update', item })
const drop = (kind: 'secret' | 'task', id: string): AssignmentChange => ({
  action: 'remove',
  item: { kind, id },
})

type Secrets = ClusterState['secrets']

/** The secrets that have another value, and by node the tasks that use one of them. */
interface NewValues {
  readonly secretIds: readonly string[]
  readonly taskIds: ReadonlyMap<string, ReadonlySet<string>>
}

const NO_VALUES: NewValues = { secretIds: [], taskIds: new Map() }

/** By the later state. It must not keep the earlier one, nor this one those before it: their values would stay in memory. */
const latest = new WeakMap<Secrets, NewValues & { readonly before: WeakRef<Secrets> }>()

/** The watchers of all nodes ask for the same two states, so that one of them looks. */
function newValues(before: Secrets, after: Secrets): NewValues {
  if (before === after) return NO_VALUES
  const known = latest.get(after)
  if (known?.before.deref() === before) return known
  const secretIds = changedSecrets(before, after)
  const taskIds = new Map<string, Set<string>>()
  for (const { nodeId, taskId } of secretIds.flatMap((id) => inspectSecret(after, id)?.users ?? []))
    taskIds.set(nodeId, (taskIds.get(nodeId) ?? new Set()).add(taskId))
  const found = { before: new WeakRef(before), secretIds, taskIds }
  latest.set(after, found)
  return found
}

/** The nodes whose tasks differ, or have a secret with another value. */
const concerned = (before: ClusterState, after: ClusterState): readonly string[] => [
  ...[...differencesOf(before.tasks.byNode, after.tasks.byNode)].map(({ key }) => key),
  ...newValues(before.secrets, after.secrets).taskIds.keys(),
]

/** What a node has been sent. */
class NodeAssignments implements Follower<ClusterState, AssignmentSet> {
  readonly name: string
  readonly #held = new HeldSecrets()
  #tasks: SharedMap<TaskRecord> = emptySharedMap()
  #number = 0

  constructor(nodeId: string) {
    this.name = nodeId
  }
  look(state: ClusterState, before: ClusterState | null): AssignmentSet | null {
    const tasks = tasksOn(state.tasks, this.name)
    // A task is granted its secrets when it is made and loses them when it ends or goes: whoever has the same tasks has the same secrets, but for new values.
    const { secretIds, taskIds } = newValues((before ?? state).secrets, state.secrets)
    const changed = secretIds.filter(this.#held.has)
    if (this.#number > 0 && tasks === this.#tasks && changed.length === 0) return null
    const { gone, come } = changesBetween(this.#tasks, tasks)
    this.#tasks = tasks
    const following = [...(taskIds.get(this.name) ?? [])].filter((id) => isLiving(lookUp(tasks, id)))
    const { secrets } = assignmentsOf(state.secrets, this.name, [...come.map(({ id }) => id), ...following])
    const fresh = this.#held.take(come, secrets)
    const idle = [...this.#held.leave(gone), ...this.#held.withdraw(changed, secrets)]
    // Another task may have got the id of a removed one.
    const stays = new Set(come.map(({ id }) => id))
    const changes = [
      ...fresh.map((secret) => put(wireSecret(secret))),
      ...come.map((task) => put({ kind: 'task', task: wireTask(task, reachesIn(state.secrets, task)) })),
      ...gone.filter(({ id }) => !stays.has(id)).map(({ id }) => drop('task', id)),
      ...idle.map((id) => drop('secret', id)),
    ]
    if (this.#number > 0 && changes.length === 0) return null
    this.#number += 1
    const [kind, appliesTo] =
      this.#number === 1 ? (['complete', ''] as const) : (['incremental', String(this.#number - 1)] as const)
    return { kind, appliesTo, resultsIn: String(this.#number), changes }
  }
}

/**
 * First everything that the node is to have, then each difference. A change costs as much as has changed, however many tasks the node has.
 *
 * @param begin - Waited for before the first set.
 */
export const assignmentSets = (
  store: Pick<Store, 'follow'>,
  nodeId: string,
  begin?: () => Promise<void>,
): AsyncIterableIterator<AssignmentSet, void, void> => store.follow(concerned, new NodeAssignments(nodeId), begin)
