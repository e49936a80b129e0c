import { create } from '@bufbuild/protobuf'
import { type SessionMessage, SessionMessageSchema } from '../gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { Membership, NodeRole as WireRole } from '../gen/docker/swarmkit/v1/node_pb.ts'
import type { Availability } from '../node-description.ts'
import type { IssuanceState, ManagerPeer, NetworkKey, SessionUpdate } from '../session-update.ts'
import { availabilityCodec, issuanceStateCodec } from './enum-codecs.ts'
import { malformedFieldError, toSafeNumber, validateIdField, validateTextField } from './fields.ts'
import { MAX_MANAGERS, MAX_NETWORK_KEYS } from './limits.ts'

// Limit: duplicated nodes that other nodes learn of. Beyond it: only managers refuse the others.
const MAX_DUPLICATED_NODES = 10_000

/**
 * Encodes one session message.
 *
 * The node is always described as a worker. A stock Docker engine that is described as a manager would look for a Raft
 * service, which does not exist. The node's CSR and certificate are omitted, because the node needs neither.
 */
export function encodeSessionMessage(nodeId: string, sessionId: string, update: SessionUpdate): SessionMessage {
  return create(SessionMessageSchema, {
    sessionId,
    node: {
      id: nodeId,
      role: WireRole.WORKER,
      spec: {
        desiredRole: WireRole.WORKER,
        membership: Membership.ACCEPTED,
        availability: availabilityCodec.encode(update.availability),
      },
      certificate: {
        role: WireRole.WORKER,
        cn: nodeId,
        status: { state: issuanceStateCodec.encode(update.certificate) },
      },
    },
    managers: update.managers.map((manager) => ({
      peer: { nodeId: manager.nodeId, addr: manager.address },
      weight: BigInt(Math.trunc(manager.weight)),
    })),
    networkBootstrapKeys: (update.networkKeys ?? []).map(({ subsystem, key, lamportTime }) => ({
      subsystem,
      key,
      lamportTime,
    })),
    rootCa: update.trustBundle,
    ...(update.formerRootsDrain === true ? { formerRootsDrain: true } : {}),
    ...(update.duplicatedNodeIds?.[0] === undefined
      ? {}
      : { duplicatedNodeIds: update.duplicatedNodeIds.slice(0, MAX_DUPLICATED_NODES).join(' ') }),
  })
}

/** The decoded content of a session message. An absent field means "unchanged". */
export interface SessionNotice {
  readonly sessionId: string
  readonly certificate: IssuanceState | null
  readonly availability: Availability | null
  readonly managers: readonly ManagerPeer[]
  readonly trustBundle: Uint8Array<ArrayBuffer> | null
  readonly networkKeys: readonly NetworkKey[]
  /** See `formerRootsDrain` in {@link SessionUpdate}. An absent value means false. */
  readonly formerRootsDrain?: boolean | undefined
  /** See `duplicatedNodeIds` in {@link SessionUpdate}. An absent value means none. */
  readonly duplicatedNodeIds?: readonly string[] | undefined
}

/**
 * Reads one session message.
 *
 * @throws {@link SwarmError} `MESSAGE_MALFORMED` when the session id is missing or a field is invalid.
 */
export function decodeSessionMessage(message: SessionMessage): SessionNotice {
  if (message.managers.length > MAX_MANAGERS) throw malformedFieldError('manager', 'number of managers')
  if (message.networkBootstrapKeys.length > MAX_NETWORK_KEYS)
    throw malformedFieldError('manager', 'number of network keys')
  const duplicatedNodeIds = (message.duplicatedNodeIds?.split(' ', MAX_DUPLICATED_NODES) ?? []).map((id) =>
    validateIdField(id, 'manager', 'node id'),
  )
  const state = message.node?.certificate?.status?.state
  const availability = message.node?.spec?.availability
  return {
    sessionId: validateIdField(message.sessionId, 'manager', 'session id'),
    // State 0 is "unknown" in the protocol, and requires no action from the node.
    certificate: state === undefined || state === 0 ? null : issuanceStateCodec.decode(state, 'manager'),
    availability: availability === undefined ? null : availabilityCodec.decode(availability, 'manager'),
    managers: message.managers.flatMap(({ peer, weight }) =>
      peer === undefined || peer.addr === ''
        ? []
        : [
            {
              nodeId: validateTextField(peer.nodeId, 'manager', 'manager id'),
              address: validateTextField(peer.addr, 'manager', 'manager address'),
              weight: toSafeNumber(weight, 'manager', 'manager weight'),
            },
          ],
    ),
    trustBundle: message.rootCa.length === 0 ? null : message.rootCa.slice(),
    ...(message.formerRootsDrain === true ? { formerRootsDrain: true } : {}),
    ...(duplicatedNodeIds.length === 0 ? {} : { duplicatedNodeIds }),
    networkKeys: message.networkBootstrapKeys.map(({ subsystem, key, lamportTime }) => ({
      subsystem: validateTextField(subsystem, 'manager', 'subsystem of a network key'),
      key: key.slice(),
      lamportTime,
    })),
  }
}
