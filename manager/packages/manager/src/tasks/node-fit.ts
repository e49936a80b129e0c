import { hasAllLabels, type NodeAbilities, type NodeLabels, UNNAMED_HANDLER } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { inspectSecret, secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { checkPlace } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { isBlocked } from '../nodes/approval-reason.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'
import { isDrained } from '../state/parts/drains.ts'
import { isNodeOfZoneOperator } from '../state/parts/identity/makers.ts'
import { labelsOf } from '../state/parts/labels.ts'
import { isSealedSecret } from '../state/parts/secrets/sealed-secrets.ts'
import { countActiveTasksOnNode, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import type { ParsedTask } from './parse-task.ts'

/** The fields of a task that decide which abilities its node needs. */
export type TaskFieldsRequiringNodeAbilities = Pick<
  TaskRecord,
  'handler' | 'identity' | 'image' | 'secretSignal' | 'spec' | 'templates' | 'timeoutMs'
> & { readonly hasSealedSecret?: boolean }

/** The labels that the node of a task must have. */
export interface RequiredLabels {
  readonly nodeLabels?: NodeLabels | undefined
}

export const hasRequiredLabels = (state: ClusterState, nodeId: string, { nodeLabels }: RequiredLabels): boolean =>
  nodeLabels === undefined || hasAllLabels(labelsOf(state.labels, 'nodes', nodeId), nodeLabels)

/**
 * The requirements that a task has for its node. They are valid only for the cluster state from which they were
 * computed.
 */
export interface TaskRequirements extends TaskFieldsRequiringNodeAbilities, RequiredLabels {
  readonly zone?: string | undefined
  /** The node that a service names. */
  readonly nodeId?: string | undefined
  /** Returns the error if the node may not have the task's secrets, and otherwise null. */
  readonly secretRefusalAt: (node: NodeRecord) => SecretsError | null
}

/**
 * The reason why a node cannot accept a task. `role` is also reported for a node that is not a cluster member. `away`
 * (not ready), `engine` (its container engine does not answer) and `full` (at its task limit) are reported only if no
 * other reason is known.
 */
export type PlacementObstacle =
  'role' | 'zone' | 'labels' | 'secrets' | 'drained' | 'unable' | 'away' | 'engine' | 'full'

export type NodePresenceLookup = Pick<PresenceTracker, 'abilitiesOf' | 'get'>

/**
 * Returns what a task requires of its node. A secret that does not exist does not restrict the choice of node.
 *
 * @param checkSources - Throws if the node may not have the values that the task reads from sources.
 */
export function taskRequirementsOf(
  { secrets, sealed }: ClusterState,
  task: TaskFieldsRequiringNodeAbilities &
    RequiredLabels &
    Pick<ParsedTask, 'references' | 'service'> & { readonly zone?: string | undefined },
  checkSources?: (nodeId: string) => void,
): TaskRequirements {
  const limits = task.references.flatMap(({ source, from }) =>
    from === null ? (inspectSecret(secrets, source) ?? secretByName(secrets, source) ?? []) : [],
  )
  const service = task.service === undefined ? {} : { service: task.service }
  const findRefusal = ({ nodeId, zone }: NodeRecord): SecretsError | null => {
    try {
      for (const limit of limits) checkPlace(limit, { ...service, ...(zone === undefined ? {} : { zone }) })
      checkSources?.(nodeId)
      return null
    } catch (error) {
      if (error instanceof SecretsError) return error
      throw error
    }
  }
  // Caches the result of the secret check by zone, because the result is the same for all nodes of a zone.
  const byZone = new Map<string | undefined, SecretsError | null>()
  return {
    ...task,
    hasSealedSecret: limits.some(({ id }) => isSealedSecret({ sealed }, id)),
    secretRefusalAt: (node) => {
      if (!byZone.has(node.zone)) byZone.set(node.zone, findRefusal(node))
      return byZone.get(node.zone) ?? null
    },
  }
}

/**
 * Whether the task has a field that this kind of node does not support. The node would run the task and ignore that
 * field.
 */
export function hasFieldsUnsupportedByNode({ kind }: NodeAbilities, work: TaskFieldsRequiringNodeAbilities): boolean {
  const { handler, image, secretSignal, templates, timeoutMs } = work
  if (kind !== 'engine') return kind === 'undeclared'
  if (handler !== undefined || timeoutMs !== undefined || work.identity !== undefined) return true
  return image !== undefined && (secretSignal !== undefined || templates !== undefined)
}

/**
 * Describes, for error messages, the task fields that a standard Docker Engine does not support. See
 * {@link hasFieldsUnsupportedByNode}.
 */
export const DOCKER_ENGINE_LIMITS_TEXT =
  'a stock engine runs only images, without templates, secretSignal, identity and time limit'

/** Completes the message that refuses a task for a node of the kind `undeclared`. */
export const UNDECLARED_NODE_TEXT = 'does not report what it can run, and gets no task; update it'

/** Stands for the abilities of a node whose manager has too many nodes to pass their abilities on. */
export const ASSUMED_ABILITIES: NodeAbilities = {
  kind: 'worker',
  programs: true,
  containers: false,
  handlers: [],
  maxTasks: null,
}

/** Whether the task has a command or an image, and the node is an agent. */
export const isProgramForAgent = ({ isAgent }: NodeAbilities, work: TaskFieldsRequiringNodeAbilities): boolean =>
  isAgent === true && (work.image !== undefined || (work.handler === undefined && work.spec === undefined))

/** Whether the task has a sealed secret that the node cannot open. */
export const lacksReaderKey = (
  { opensSealed }: NodeAbilities,
  { hasSealedSecret }: Pick<TaskFieldsRequiringNodeAbilities, 'hasSealedSecret'>,
): boolean => hasSealedSecret === true && opensSealed !== true

export const READER_KEY_NEEDED_TEXT =
  'a sealed secret needs a worker with a reader key; start one with --reader-key-file'

/**
 * Whether a node has the abilities that a task needs. A node that has no handlers yet accepts a task with only a
 * `spec`, because the node may still register the unnamed handler.
 */
export function canNodeRunTask(abilities: NodeAbilities, work: TaskFieldsRequiringNodeAbilities): boolean {
  const { containers, handlers, programs } = abilities
  if (hasFieldsUnsupportedByNode(abilities, work) || lacksReaderKey(abilities, work)) return false
  if (work.image !== undefined) return containers
  if (work.handler !== undefined) return handlers?.includes(work.handler) === true
  if (work.spec !== undefined) return handlers?.length === 0 || handlers?.includes(UNNAMED_HANDLER) === true
  return programs
}

/**
 * Returns the reason why a node cannot accept one more task with these requirements, or null if the node can. The zone,
 * label and secret checks use the node's record in the cluster state, never data that the node reports. A standard Docker
 * Engine gives `unable`, because it gets only tasks that specify its node id.
 */
export function findPlacementObstacle(
  state: ClusterState,
  presence: NodePresenceLookup,
  nodeId: string,
  needs: TaskRequirements,
): PlacementObstacle | null {
  const node = nodeOf(state.membership, nodeId)
  if (node?.role !== 'worker') return 'role'
  if (needs.zone !== undefined && node.zone !== needs.zone) return 'zone'
  // Other work would bring its secrets to a machine that the zone's operator may own.
  if ((needs.zone ?? needs.nodeId) === undefined && isNodeOfZoneOperator(state.makers, nodeId)) return 'zone'
  if (!hasRequiredLabels(state, nodeId, needs)) return 'labels'
  if (needs.secretRefusalAt(node) !== null) return 'secrets'
  if (node.availability !== 'active' || isDrained(state.drains, nodeId)) return 'drained'
  const isReady = presence.get(nodeId) === 'ready' && !isBlocked(state, nodeId)
  const abilities = presence.abilitiesOf(nodeId) ?? (isReady ? ASSUMED_ABILITIES : null)
  if (abilities !== null && (abilities.kind === 'engine' || !canNodeRunTask(abilities, needs))) return 'unable'
  if (!isReady) return 'away'
  if (needs.image !== undefined && abilities?.engine?.isDown === true) return 'engine'
  return countActiveTasksOnNode(state.tasks, nodeId) >= (abilities?.maxTasks ?? Infinity) ? 'full' : null
}

/** Whether the node supports task handlers but has not registered any yet. */
export const hasNoHandlersYet = (abilities: NodeAbilities | null): boolean =>
  abilities?.kind === 'worker' && abilities.handlers?.length === 0
