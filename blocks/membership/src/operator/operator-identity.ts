import { checkArgument } from '@leastwise/base'
import { type DistinguishedName, encodeHolder, holderOf } from '@leastwise/identity/certificate/names/name.ts'
import {
  type ClusterId,
  type NodeId,
  parseClusterId,
  parseNodeId,
} from '@leastwise/identity/certificate/names/node-identity.ts'
import { CLUSTER_ID, NODE_ID } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'

/** The identity in the subject of an operator's certificate: `O=cluster, OU=leastwise-operator, CN=operator`. */
export interface OperatorSubject {
  readonly clusterId: ClusterId
  /** The operator's random id. It has the format of a node id, so that eviction lists can treat both alike. */
  readonly operatorId: NodeId
}

/**
 * The organizational unit (`OU`) in an operator's certificate. It is not a role of Docker Swarm, so no manager gives an
 * operator the rights of a node.
 */
export const OPERATOR_UNIT = 'leastwise-operator'

const invalid = (): IdentityError =>
  new IdentityError(
    'PEER_SUBJECT_INVALID',
    'subject is not exactly a cluster id (O), the operator unit (OU) and an operator id (CN); use a certificate that was issued to an operator',
  )

/**
 * Reads the cluster id and the operator id from the subject of an operator's certificate. The subject must consist of
 * exactly one `O`, one `OU` and one `CN`, in this order.
 *
 * @throws {@link IdentityError} `PEER_SUBJECT_INVALID` for any other subject, including that of a node.
 */
export function parseOperatorSubject(name: DistinguishedName): OperatorSubject {
  const holder = holderOf(name)
  if (holder?.unit !== OPERATOR_UNIT) throw invalid()
  try {
    return { clusterId: parseClusterId(holder.organization), operatorId: parseNodeId(holder.common) }
  } catch {
    throw invalid()
  }
}

/** Encodes the subject of an operator's certificate as a DER Name. */
export const encodeOperatorSubject = ({ clusterId, operatorId }: OperatorSubject): Uint8Array<ArrayBuffer> =>
  encodeHolder({ organization: clusterId, unit: OPERATOR_UNIT, common: operatorId })

/**
 * Validates the cluster id and the operator id.
 *
 * @throws TypeError if an id is not valid.
 */
export function checkOperatorSubject({ clusterId, operatorId }: OperatorSubject): void {
  checkArgument('the operator', 'clusterId', clusterId, CLUSTER_ID)
  checkArgument('the operator', 'operatorId', operatorId, NODE_ID)
}
