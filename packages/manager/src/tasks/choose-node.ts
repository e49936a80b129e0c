import { AGENT_LIMITS_TEXT, ClusterError, formatLabels, UNNAMED_HANDLER } from '@leastwise/contract'
import { changedNodes, membership as life, listNodes } from '@leastwise/identity/internal'
import type { ClusterState } from '../state/cluster-state.ts'
import { isDrained } from '../state/parts/drains.ts'
import { countActiveTasksOnNode } from '../state/parts/task-list.ts'
import {
  canNodeRunTask,
  DOCKER_ENGINE_LIMITS_TEXT,
  findPlacementObstacle,
  hasNoHandlersYet,
  hasRequiredLabels,
  isProgramForAgent,
  lacksReaderKey,
  type NodePresenceLookup,
  type PlacementObstacle,
  READER_KEY_NEEDED_TEXT,
  type RequiredLabels,
  type TaskFieldsRequiringNodeAbilities,
  type TaskRequirements,
} from './node-fit.ts'

const noNodeReadyError = (message: string): ClusterError => new ClusterError('NO_NODE_READY', message)

interface CandidateNode {
  readonly id: string
  readonly load: number
}

const pickLessLoadedNode = (a: CandidateNode | null, b: CandidateNode): CandidateNode =>
  a === null || b.load < a.load || (b.load === a.load && b.id < a.id) ? b : a

/**
 * Returns the text for an error message: the ability that a task needs from a node, and how to provide that ability.
 */
function describeRequiredAbility({
  handler,
  identity,
  image,
  spec,
  timeoutMs,
}: TaskFieldsRequiringNodeAbilities): string {
  if (image !== undefined) return 'containers; start a worker with --containers'
  if (handler !== undefined) return `the function ${handler}; register it with node.run('${handler}', fn)`
  const work =
    spec === undefined
      ? 'programs; let a worker join that can. An agent cannot'
      : "a spec without a handler; that needs node.run(fn) on a node without content trust. With content trust, a function needs a name: use node.run('NAME', fn) and the handler NAME"
  if (identity !== undefined) return `${work}. An identity needs a worker of release 0.3 or later`
  return timeoutMs === undefined ? work : `${work}. A time limit needs a worker of release 0.3 or later`
}

/**
 * Returns the error that explains why no node can take a task. If there are several obstacles, the error names the one
 * that is most likely temporary.
 */
function explainWhyNoNodeFits(
  state: ClusterState,
  needs: TaskRequirements,
  presence: NodePresenceLookup,
  met: ReadonlySet<PlacementObstacle>,
): Error {
  const { zone } = needs
  const workers = listNodes(state.membership).filter(({ role }) => role === 'worker')
  if (workers.length === 0) return noNodeReadyError('the cluster has no worker yet; let one join with a join token')
  const zones = new Set(workers.flatMap((node) => node.zone ?? []))
  if (zone !== undefined && !workers.some((node) => node.zone === zone))
    return noNodeReadyError(
      `no worker belongs to zone ${zone}${zones.size === 0 ? '' : `, but to ${[...zones].sort().join(', ')}`}; let one join with a join token of this zone`,
    )
  const labels = needs.nodeLabels === undefined ? '' : ` with the labels ${formatLabels(needs.nodeLabels)}`
  const worker = `${zone === undefined ? 'worker' : `worker of zone ${zone}`}${labels}`
  const fitting = workers.filter(
    (node) => (zone ?? node.zone) === node.zone && hasRequiredLabels(state, node.nodeId, needs),
  )
  if (fitting.length === 0) return noNodeReadyError(`there is no ${worker}; give a worker these labels with node label`)
  const allowed = met.has('secrets') ? `${worker} that may have the secrets of the task` : worker
  if (met.has('full'))
    return noNodeReadyError(
      `each ready ${worker} that can take the task is at its limit of tasks; wait until one has ended`,
    )
  if (met.has('engine'))
    return noNodeReadyError(`no ${allowed} has a container engine that answers; see status, and start the engine`)
  if (met.has('away')) return noNodeReadyError(`no ${allowed} is ready; look at the list of nodes`)
  if (met.has('drained'))
    return noNodeReadyError(
      `no ${allowed} is ready for this task, except for drained ones; end a drain with node undrain`,
    )
  const hasReaderKey = fitting.some(({ nodeId }) => presence.abilitiesOf(nodeId)?.opensSealed === true)
  if (met.has('unable') && needs.hasSealedSecret === true && !hasReaderKey)
    return noNodeReadyError(`no ${allowed} has a reader key; ${READER_KEY_NEEDED_TEXT}`)
  if (met.has('unable')) return noNodeReadyError(`no ${allowed} can run ${describeRequiredAbility(needs)}`)
  if (zone === undefined && met.has('zone'))
    return noNodeReadyError("a worker that a zone's operator has added takes only work of that zone; name the zone")
  const ready = fitting.find((node) => presence.get(node.nodeId) === 'ready')
  return (ready && needs.secretRefusalAt(ready)) ?? noNodeReadyError(`no ${worker} is ready; look at the list of nodes`)
}

/**
 * Returns the node with the fewest tasks among the nodes that can take the task. For a task with a `spec`, a node that
 * has no handlers yet is chosen only if no other node fits. Even then it is not chosen if another node has the unnamed
 * handler and is only full or drained.
 *
 * @throws ClusterError `NO_NODE_READY`; SecretsError `SECRET_WRONG_ZONE` or `SECRET_WRONG_SERVICE` if no worker may
 * have the task's secrets.
 */
export function chooseNode(state: ClusterState, needs: TaskRequirements, presence: NodePresenceLookup): string {
  let chosen: CandidateNode | null = null
  let lastResort: CandidateNode | null = null
  let isFunctionBusy = false
  const met = new Set<PlacementObstacle>()
  for (const id of changedNodes(life.initial, state.membership)) {
    const obstacle = findPlacementObstacle(state, presence, id, needs)
    if (obstacle !== null) {
      met.add(obstacle)
      if (obstacle === 'full' || obstacle === 'drained')
        isFunctionBusy ||= presence.abilitiesOf(id)?.handlers?.includes(UNNAMED_HANDLER) === true
      continue
    }
    const node = { id, load: countActiveTasksOnNode(state.tasks, id) }
    if (needs.spec !== undefined && hasNoHandlersYet(presence.abilitiesOf(id)))
      lastResort = pickLessLoadedNode(lastResort, node)
    else chosen = pickLessLoadedNode(chosen, node)
  }
  const id = (chosen ?? (isFunctionBusy ? null : lastResort))?.id
  if (id === undefined) throw explainWhyNoNodeFits(state, needs, presence, met)
  return id
}

/**
 * Validates the node that a task names. The task may wait for a node that is disconnected or full. A worker itself
 * rejects a command or a `spec` that it cannot run.
 *
 * @throws ClusterError `NO_NODE_READY` if the node is drained, lacks a label, or is known to lack an ability.
 */
export function checkRequestedNode(
  state: ClusterState,
  presence: NodePresenceLookup,
  nodeId: string,
  work: TaskFieldsRequiringNodeAbilities & RequiredLabels,
): void {
  if (!hasRequiredLabels(state, nodeId, work))
    throw noNodeReadyError(
      `the node ${nodeId} lacks one of the labels ${formatLabels(work.nodeLabels)}; choose another node`,
    )
  if (isDrained(state.drains, nodeId))
    throw noNodeReadyError(`the node ${nodeId} is drained; choose another one, or end the drain with node undrain`)
  const abilities = presence.abilitiesOf(nodeId)
  if (abilities !== null && isProgramForAgent(abilities, work))
    throw noNodeReadyError(`the node ${nodeId} ${AGENT_LIMITS_TEXT}`)
  if (abilities !== null && lacksReaderKey(abilities, work))
    throw noNodeReadyError(`the node ${nodeId} has no reader key; ${READER_KEY_NEEDED_TEXT}`)
  if (abilities?.kind === 'engine' && (work.image === undefined || !canNodeRunTask(abilities, work)))
    throw noNodeReadyError(`${DOCKER_ENGINE_LIMITS_TEXT}; change the task, or choose another node`)
  if (abilities === null || (work.handler ?? work.image ?? work.timeoutMs ?? work.identity) === undefined) return
  if (canNodeRunTask(abilities, work)) return
  if (abilities.kind === 'older')
    throw noNodeReadyError(
      `the node ${nodeId} runs a release without handlers, images, time limits and identity; update it`,
    )
  throw noNodeReadyError(`the node ${nodeId} cannot run ${describeRequiredAbility(work)}`)
}
