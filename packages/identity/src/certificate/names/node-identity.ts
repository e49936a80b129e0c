import { checkString } from '@leastwise/base'
import { IdentityError } from '../../errors.ts'
import { type DistinguishedName, holderName, holderOf } from './name.ts'

declare const nodeId: unique symbol
declare const clusterId: unique symbol

/** A validated node id: 25 characters of `0-9a-z`. {@link parseNodeId} returns it. */
export type NodeId = string & { readonly [nodeId]: true }

/**
 * A validated cluster id: 25 characters of `0-9a-z`, with the prefix `FIPS.` in a FIPS cluster of Docker.
 * {@link parseClusterId} returns it.
 */
export type ClusterId = string & { readonly [clusterId]: true }

/** The role of a node in the cluster. A worker runs tasks. A manager also runs the control plane. */
export type Role = 'worker' | 'manager'

/** The identity in the subject of a node's certificate: `O=cluster, OU=role, CN=node`, as in Docker Swarm. */
export interface NodeSubject {
  readonly clusterId: ClusterId
  readonly role: Role
  readonly nodeId: NodeId
}

const NODE_ID = /^[0-9a-z]{25}$/u
const CLUSTER_ID = /^(?:FIPS\.)?[0-9a-z]{25}$/u

export const isNodeId = (text: string): text is NodeId => NODE_ID.test(text)
export const isClusterId = (text: string): text is ClusterId => CLUSTER_ID.test(text)

/**
 * Validates a string, and returns it as a {@link NodeId}.
 *
 * @throws {@link IdentityError} `NODE_ID_MALFORMED` if it is not 25 characters of `0-9a-z`.
 *
 * @example
 * ```ts
 * import { parseNodeId } from 'leastwise/identity'
 *
 * const nodeId = parseNodeId('zzgzrbtkkntr2qw5vkdr57omt') // for the grant of `issueCertificate`
 * assert.throws(() => parseNodeId('web-1'), { code: 'NODE_ID_MALFORMED' })
 * ```
 */
export function parseNodeId(text: string): NodeId {
  if (!NODE_ID.test(text))
    throw new IdentityError(
      'NODE_ID_MALFORMED',
      'node id is not 25 characters of 0-9 and a-z; copy the whole id, or make a new one with createId',
    )
  // `RegExp.test` converts its argument to a string. So an array or a buffer that contains an id passes the test above.
  checkString('node id', text)
  return text as NodeId
}

/**
 * Validates a string, and returns it as a {@link ClusterId}.
 *
 * @throws {@link IdentityError} `CLUSTER_ID_MALFORMED` if it is not 25 characters of `0-9a-z`, with or without `FIPS.`
 *   before them.
 *
 * @example
 * ```ts
 * import { parseClusterId } from 'leastwise/identity'
 *
 * const clusterId = parseClusterId('vfgkpn7tce3c9wfgy2q6c6l99') // for `verifyPeer` and `issueCertificate`
 * assert.throws(() => parseClusterId('production'), { code: 'CLUSTER_ID_MALFORMED' })
 * ```
 */
export function parseClusterId(text: string): ClusterId {
  if (!CLUSTER_ID.test(text)) {
    throw new IdentityError(
      'CLUSTER_ID_MALFORMED',
      'cluster id is not 25 characters of 0-9 and a-z; copy the whole id, or make a new one with createId',
    )
  }
  checkString('cluster id', text)
  return text as ClusterId
}

/** Returns Docker's name for a role. It is the `OU` and the first DNS name in a node's certificate. */
export const roleName = (role: Role): 'swarm-worker' | 'swarm-manager' => `swarm-${role}`

const WORKER = roleName('worker')
const MANAGER = roleName('manager')

/** @throws {@link IdentityError} `PEER_SUBJECT_INVALID` unless the name is exactly that of a {@link NodeSubject}. */
export function parseNodeSubject(name: DistinguishedName): NodeSubject {
  const holder = holderOf(name)
  if (holder === null) throw invalidSubject('is not exactly one O, one OU and one CN')
  const { organization, unit, common } = holder
  const role = unit === WORKER ? 'worker' : unit === MANAGER ? 'manager' : null
  if (role === null || !CLUSTER_ID.test(organization) || !NODE_ID.test(common))
    throw invalidSubject('has no valid cluster id (O), role (OU) and node id (CN)')
  return { clusterId: organization as ClusterId, role, nodeId: common as NodeId }
}

const invalidSubject = (problem: string): IdentityError =>
  new IdentityError('PEER_SUBJECT_INVALID', `subject ${problem}; use a certificate that the cluster issued to a node`)

export const nodeName = ({ clusterId, role, nodeId }: NodeSubject): DistinguishedName =>
  holderName({ organization: clusterId, unit: roleName(role), common: nodeId })

export const encodeNodeSubject = (subject: NodeSubject): Uint8Array<ArrayBuffer> => nodeName(subject).der
