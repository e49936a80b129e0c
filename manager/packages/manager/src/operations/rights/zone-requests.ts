import {
  type AnyOperation,
  applyService,
  createSecret,
  createService,
  createToken,
  importSecrets,
  readTaskOutput,
  runTask,
  runTaskToCompletion,
  type TaskRequest,
} from '@leastwise/contract'
import { findNode } from '../../nodes/find-node.ts'
import { parseRequestedRestrictions } from '../../secrets/create-secret.ts'
import { parseExternalSecretReference } from '../../secrets/sources/sourced-reference.ts'
import { findTaskByKey } from '../../state/parts/tasks/task-list.ts'
import {
  findSecretOrNull,
  ownsNode,
  ownsSecret,
  ownsService,
  ownsTask,
  type ZoneView,
} from '../../state/rights/zone-contents.ts'
import { findTaskByPrefix } from '../../tasks/find-task.ts'

/** The fields that the operations for a zone have in common. */
interface ZoneRequest extends Pick<TaskRequest, 'key' | 'nodeId' | 'secrets'> {
  zone?: string | readonly string[]
  readonly from?: string
  readonly id?: string
  readonly labels?: object
  readonly name?: string
  readonly role?: string
  readonly secret?: string
}

const TAKES_ZONE_OF_CALLER: readonly AnyOperation[] = [
  applyService,
  createSecret,
  createService,
  createToken,
  importSecrets,
  runTask,
  runTaskToCompletion,
]

/** Adds the zone to a request that creates something and names no place. */
export function addZone(zone: string, operation: AnyOperation, request: ZoneRequest): void {
  if (TAKES_ZONE_OF_CALLER.includes(operation) && request.nodeId === undefined) request.zone ??= zone
}

/** A key gives the task only for the same request, and so confirms a guess of the task's variables. */
function mayGuessTask(view: ZoneView, { key, nodeId }: ZoneRequest): boolean {
  if (key === undefined || nodeId === undefined) return false
  const holder = findTaskByKey(view.state.tasks, key)
  if (holder === null) return !ownsNode(view, findNode(view.state, nodeId, { role: 'worker' }).nodeId)
  return holder.ownerZone !== view.zone && !ownsNode(view, holder.nodeId)
}

/**
 * Returns why a request leaves the zone, or null. The check of the commit comes too late for some requests: they read a
 * source, return output, or show by their answer that a guessed value is the stored one.
 */
export function findWayOut(view: ZoneView, operation: AnyOperation, request: ZoneRequest): string | null {
  const { from, id = '', labels = {}, name = '', role, secret, secrets = [], zone = view.zone } = request
  if (parseRequestedRestrictions({ zone }).zones?.every((one) => one === view.zone) !== true) return 'name another zone'
  if (role === 'manager') return 'let a manager join'
  if (operation === createToken && Object.keys(labels).length > 0) return 'give labels to nodes'
  const references = secrets.map(parseExternalSecretReference)
  if (from !== undefined || references.some((one) => one.from !== null)) return 'read from a source'
  const named = [operation === createSecret ? name : secret, ...references.map(({ source }) => source)]
  const foreign = named.find(
    (one) => one !== undefined && findSecretOrNull(view.state, one) !== null && !ownsSecret(view, one),
  )
  if (foreign !== undefined) return `use or change the secret ${foreign}, which is not limited to this zone alone`
  if (operation.path.startsWith('service/') && !ownsService(view, name))
    return `use the service ${name}, which has nodes, secrets or volumes outside this zone`
  if (mayGuessTask(view, request)) return 'read the output or use the key of a task outside this zone'
  if (operation === readTaskOutput && !ownsTask(view, findTaskByPrefix(view.state.tasks, id)))
    return 'read the output of this task, whose node, service or secrets are not in this zone'
  return null
}
