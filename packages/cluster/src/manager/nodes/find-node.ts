import { changedNodes, membership as life, listNodes, type NodeRecord, nodeOf, type Role } from '@leastwise/identity'
import { ClusterError } from '../../errors.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { PresenceBoard } from '../state/presence-board.ts'

/** Shorter beginnings of an id are more likely a typing error than a choice. */
export const MIN_PREFIX_CHARS = 4
const SOME = 3

/** Whom to look for. */
export interface Wanted {
  /** Only among those who have it. */
  readonly role?: Role
  /** Knows host names, for the refusal. A node chooses its own: one that took the name of another would get its tasks and rights, so none is found by it. */
  readonly presence?: Pick<PresenceBoard, 'seen'>
}

/** Who says that the machine is called so. */
function idsOfHost(state: ClusterState, host: string, { role, presence }: Wanted): string {
  const ids = listNodes(state.membership).flatMap((node) =>
    (role === undefined || node.role === role) && presence?.seen(node.nodeId).host === host ? [node.nodeId] : [],
  )
  return `${ids.slice(0, SOME).join(', ')}${ids.length > SOME ? ', ...' : ''}`
}

/**
 * The node that an operator means by an id or by the beginning of one.
 *
 * @throws ClusterError `NOT_FOUND`
 */
export function findNode(state: ClusterState, given: string, wanted: Wanted = {}): NodeRecord {
  const { membership } = state
  const { role } = wanted
  const found: NodeRecord[] = []
  const look = (id: string): void => {
    const node = nodeOf(membership, id)
    if (node !== null && (role === undefined || node.role === role)) found.push(node)
  }
  look(given)
  // Against an empty membership everybody has changed: unlike a list, that sorts nothing.
  if (found.length === 0 && given.length >= MIN_PREFIX_CHARS)
    for (const id of changedNodes(life.initial, membership)) if (id.startsWith(given)) look(id)
  const [node, ...others] = found
  if (node === undefined) {
    const called = idsOfHost(state, given, wanted)
    throw new ClusterError(
      'NOT_FOUND',
      called === ''
        ? `no ${role ?? 'node'} has this id; look at the list of nodes`
        : `a node is named by its id; this host name is that of ${called}`,
    )
  }
  if (others.length > 0) throw new ClusterError('NOT_FOUND', 'several ids begin with this; give more of the id')
  return node
}
