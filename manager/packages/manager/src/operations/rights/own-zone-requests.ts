import { valuesOfMap } from '@leastwise/base'
import { type AnyOperation, applyService, ClusterError, createService, forgetServiceVolume } from '@leastwise/contract'
import { listNodes } from '@leastwise/membership/membership/membership-state.ts'
import { findNode, MIN_NODE_ID_PREFIX_CHARS } from '../../nodes/find-node.ts'
import { findSecret } from '../../secrets/find-secret.ts'
import { parseExternalSecretReference } from '../../secrets/sources/sourced-reference.ts'
import { emptyCluster } from '../../state/cluster-decider.ts'
import { unknownServiceError } from '../../state/parts/tasks/service-list.ts'
import { listVolumeNodeIds } from '../../state/parts/tasks/volumes.ts'
import { ownsNode, ownsService, type ZoneView } from '../../state/rights/zone-contents.ts'
import { findTaskByPrefix } from '../../tasks/find-task.ts'
import { SEES } from './zone-sight.ts'

/** The fields of requests that name an item which has to exist. */
interface NamingRequest {
  id?: string
  readonly grant?: { readonly nodeId?: string }
  readonly name?: string
  readonly nodeId?: string
  readonly secret?: string
  readonly secrets?: readonly string[]
}

/** Returns the id of the zone's only node or task that begins with a prefix; null if there is none. */
function findOwnId(view: ZoneView, kind: 'node' | 'task', given: string): string | null {
  if (SEES[kind](view, given)) return given
  if (given.length < MIN_NODE_ID_PREFIX_CHARS) return null
  const { membership, tasks } = view.state
  const ids =
    kind === 'node'
      ? listNodes(membership).map(({ nodeId }) => nodeId)
      : [...valuesOfMap(tasks.byId)].map(({ id }) => id)
  const [id = null, ...others] = ids.filter((one) => one.startsWith(given) && SEES[kind](view, one))
  if (others.length > 0) throw new ClusterError('NOT_FOUND', 'several ids begin with this; give more of the id')
  return id
}

/** A service, a volume or a grant can still name a worker that was removed. */
const mayNameNode = (view: ZoneView, given: string): boolean =>
  ownsNode(view, given) ||
  findOwnId(view, 'node', given) !== null ||
  (/^[0-9a-z]{25}$/.test(given) && listNodes(view.state.membership).every(({ nodeId }) => nodeId !== given))

/**
 * Refuses a request for an item outside the zone, with the error of an empty cluster. So such an item looks like one
 * that does not exist. Replaces a prefix in `id` by the whole id.
 */
export function refuseHiddenItems(view: ZoneView, operation: AnyOperation, request: NamingRequest): void {
  const { grant, id, name, nodeId = grant?.nodeId, secret, secrets = [] } = request
  const [noun] = operation.path.split('/')
  if (id !== undefined && noun === 'node') request.id = findOwnId(view, noun, id) ?? findNode(emptyCluster, id).nodeId
  if (id !== undefined && noun === 'task')
    request.id = findOwnId(view, noun, id) ?? findTaskByPrefix(emptyCluster.tasks, id).id
  if (nodeId !== undefined && !mayNameNode(view, nodeId)) findNode(emptyCluster, nodeId, { role: 'worker' })
  if (secret !== undefined && !SEES.secret(view, secret)) findSecret(emptyCluster, secret)
  for (const { from, source, target } of secrets.map(parseExternalSecretReference))
    if (from === null && !SEES.secret(view, source)) findSecret(emptyCluster, source, target)
  if (noun !== 'service' || name === undefined || operation === applyService || operation === createService) return
  const hasVolume = listVolumeNodeIds(view.state.volumes, name).length > 0
  const isLeftOver = operation === forgetServiceVolume && hasVolume && ownsService(view, name)
  if (!isLeftOver && !SEES.service(view, name)) throw unknownServiceError()
}
