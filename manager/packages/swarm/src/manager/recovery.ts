import type { ServiceImpl } from '@connectrpc/connect'
import { SwarmError } from '../errors.ts'
import type { Recovery, RecoverRequest as WireRequest } from '../gen/leastwise/v1/recovery_pb.ts'
import { malformedFieldError, validateIdField } from '../wire/fields.ts'
import {
  MAX_CHALLENGE_BYTES,
  MAX_CSR_BYTES,
  MAX_OFFERED_LIST_BYTES,
  MAX_RECOVERY_EVIDENCE_BYTES,
  MAX_SIGNATURE_BYTES,
} from '../wire/limits.ts'
import type { RecoverRequest, RecoveryPort } from './port.ts'

// Specification: steps of a recovery
// - 1: `Recovery/Challenge` gives 40 bytes, valid for a minute at this manager.
// - 2: With the key of its last certificate the node signs cluster, node id, serial number, challenge and the request
//   for a new key, and sends that to `Recover`.
// - 3: The manager checks the signature by the key in its own record, or by a key to which the node's key links lead
//   from there. It issues as for a renewal.
// - 4: The node fetches the certificate as after joining.

/** Validates that a bytes field is present and within its limit, and returns a copy. */
export function validateBytesField(bytes: Uint8Array, maxBytes: number, what: string): Uint8Array {
  if (bytes.length === 0) throw malformedFieldError('caller', what)
  if (bytes.length > maxBytes)
    throw new SwarmError('REQUEST_TOO_LARGE', `${what} has more than ${maxBytes} bytes, send a plain one`)
  return bytes.slice()
}

/** Validates the size of the eviction lists that a node offers. */
export function validateOfferedLists(lists: readonly Uint8Array[]): readonly Uint8Array[] {
  if (lists.reduce((sum, { length }) => sum + length, 0) <= MAX_OFFERED_LIST_BYTES) return lists
  throw new SwarmError(
    'REQUEST_TOO_LARGE',
    `the eviction lists have more than ${MAX_OFFERED_LIST_BYTES} bytes, send fewer`,
  )
}

function readNewer({ certificate, keyLinks, waits = false, kept }: WireRequest): Pick<RecoverRequest, 'newer'> {
  if (certificate === undefined) return {}
  const read = (bytes: Uint8Array, what: string): Uint8Array =>
    validateBytesField(bytes, MAX_RECOVERY_EVIDENCE_BYTES, what)
  return {
    newer: {
      certificate: read(certificate, 'certificate'),
      keyLinks: keyLinks === undefined ? new Uint8Array() : read(keyLinks, 'key links'),
      waits,
      evictionLists: validateOfferedLists(kept?.lists ?? []),
    },
  }
}

/** Issues identities to nodes that have only an expired certificate and its key. */
export function recoveryService(recovery: RecoveryPort): ServiceImpl<typeof Recovery> {
  return {
    challenge: () => ({ challenge: recovery.challenge() }),
    recover: async (request, context) => {
      const { nodeId, serial, csr, challenge, signature } = request
      return await recovery.recover(
        {
          nodeId: validateIdField(nodeId, 'caller', 'node id'),
          serial: validateIdField(serial, 'caller', 'serial'),
          csr: validateBytesField(csr, MAX_CSR_BYTES, 'certificate request'),
          challenge: validateBytesField(challenge, MAX_CHALLENGE_BYTES, 'challenge'),
          signature: validateBytesField(signature, MAX_SIGNATURE_BYTES, 'signature'),
          ...readNewer(request),
        },
        { signal: context.signal },
      )
    },
  }
}
