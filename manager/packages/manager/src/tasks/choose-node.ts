import { AGENT_LIMITS_TEXT, ClusterError, formatLabels, UNNAMED_HANDLER } from '@leastwise/contract'
import { membership as life } from '@leastwise/membership/membership/membership.ts'
import { changedNodes, listNodes } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { isDrained } from '../state/parts/drains.ts'
import { countActiveTasksOnNode } from '../state/parts/tasks/task-list.ts'
import { wordedError } from '../state/wording/error-wording.ts'
import { aboutAllZones, mention, say, verbatim, type Wording } from '../state/wording/wording.ts'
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
  UNDECLARED_NODE_TEXT,
} from './node-fit.ts'

const noNodeReadyError = (wording: Wording): ClusterError => wordedError(ClusterError, 'NO_NODE_READY', wording)

interface CandidateNode {
  readonly id: string
  readonly load: number
}

const pickLessLoadedNode = (a: CandidateNode | null, b: CandidateNode): CandidateNode =>
  a === null || b.load < a.load || (b.load === a.load && b.id < a.id) ? b : a

/**
 * Returns the text for an error message: the ability that a task needs from a node, and how to provide that ability.
 */
function describeRequiredAbility({ handler, image, spec }: TaskFieldsRequiringNodeAbilities): string {
  if (image !== undefined) return 'containers; start a worker with --containers'
  if (handler !== undefined) return `the function ${handler}; register it with node.run('${handler}', fn)`
  return spec === undefined
    ? 'programs; let a worker join that can. An agent cannot. A worker without root needs user namespaces, or --allow-no-isolation'
    : "a spec without a handler; that needs node.run(fn) on a node without content trust. With content trust, a function needs a name: use node.run('NAME', fn) and the handler NAME"
}

/** A caller of one zone does not learn whether other zones have workers. */
function explainEmptyZone(zone: string, workers: readonly NodeRecord[]): Wording {
  const describe = (others: string): string =>
    `no worker belongs to zone ${zone}${others}; let one join with a join token of this zone`
  const zones = [...new Set(workers.flatMap((node) => node.zone ?? []))].sort()
  const whole =
    workers.length === 0
      ? 'the cluster has no worker yet; let one join with a join token'
      : describe(zones.length === 0 ? '' : `, but to ${zones.join(', ')}`)
  return aboutAllZones(whole, describe(''))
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
  if (workers.length === 0 || (zone !== undefined && !workers.some((node) => node.zone === zone)))
    return noNodeReadyError(explainEmptyZone(zone ?? '', workers))
  const labels = needs.nodeLabels === undefined ? '' : ` with the labels ${formatLabels(needs.nodeLabels)}`
  const worker = verbatim(`${zone === undefined ? 'worker' : `worker of zone ${zone}`}${labels}`)
  const fitting = workers.filter(
    (node) => (zone ?? node.zone) === node.zone && hasRequiredLabels(state, node.nodeId, needs),
  )
  if (fitting.length === 0)
    return noNodeReadyError(say`there is no ${worker}; give a worker these labels with node label`)
  const allowed = met.has('secrets') ? say`${worker} that may have the secrets of the task` : worker
  if (met.has('full'))
    return noNodeReadyError(
      say`each ready ${worker} that can take the task is at its limit of tasks; wait until one has ended`,
    )
  if (met.has('engine'))
    return noNodeReadyError(say`no ${allowed} has a container engine that answers; see status, and start the engine`)
  if (met.has('away')) return noNodeReadyError(say`no ${allowed} is ready; look at the list of nodes`)
  if (met.has('drained'))
    return noNodeReadyError(
      say`no ${allowed} is ready for this task, except for drained ones; end a drain with node undrain`,
    )
  const hasReaderKey = fitting.some(({ nodeId }) => presence.abilitiesOf(nodeId)?.opensSealed === true)
  if (met.has('unable') && needs.hasSealedSecret === true && !hasReaderKey)
    return noNodeReadyError(say`no ${allowed} has a reader key; ${verbatim(READER_KEY_NEEDED_TEXT)}`)
  if (met.has('unable')) return noNodeReadyError(say`no ${allowed} can run ${verbatim(describeRequiredAbility(needs))}`)
  if (zone === undefined && met.has('zone'))
    return noNodeReadyError(say`a worker that a zone's operator has added takes only work of that zone; name the zone`)
  const ready = fitting.find((node) => presence.get(node.nodeId) === 'ready')
  return (
    (ready && needs.secretRefusalAt(ready)) ?? noNodeReadyError(say`no ${worker} is ready; look at the list of nodes`)
  )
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
      say`the node ${mention('node', nodeId)} lacks one of the labels ${verbatim(formatLabels(work.nodeLabels))}; choose another node`,
    )
  if (isDrained(state.drains, nodeId))
    throw noNodeReadyError(
      say`the node ${mention('node', nodeId)} is drained; choose another one, or end the drain with node undrain`,
    )
  const abilities = presence.abilitiesOf(nodeId)
  if (abilities?.kind === 'undeclared')
    throw noNodeReadyError(say`the node ${mention('node', nodeId)} ${verbatim(UNDECLARED_NODE_TEXT)}`)
  if (abilities !== null && isProgramForAgent(abilities, work))
    throw noNodeReadyError(say`the node ${mention('node', nodeId)} ${verbatim(AGENT_LIMITS_TEXT)}`)
  if (abilities !== null && lacksReaderKey(abilities, work))
    throw noNodeReadyError(
      say`the node ${mention('node', nodeId)} has no reader key; ${verbatim(READER_KEY_NEEDED_TEXT)}`,
    )
  if (abilities?.kind === 'engine' && (work.image === undefined || !canNodeRunTask(abilities, work)))
    throw noNodeReadyError(say`${verbatim(DOCKER_ENGINE_LIMITS_TEXT)}; change the task, or choose another node`)
  if (abilities === null || (work.handler ?? work.image ?? work.timeoutMs ?? work.identity) === undefined) return
  if (canNodeRunTask(abilities, work)) return
  throw noNodeReadyError(say`the node ${mention('node', nodeId)} cannot run ${verbatim(describeRequiredAbility(work))}`)
}
