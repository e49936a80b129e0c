import type { ServiceImpl } from '@connectrpc/connect'
import { SwarmError } from '../errors.ts'
import type { Recovery } from '../gen/leastwise/v1/recovery_pb.ts'
import { malformedFieldError, validateIdField } from '../wire/fields.ts'
import { MAX_CHALLENGE_BYTES, MAX_CSR_BYTES, MAX_SIGNATURE_BYTES } from '../wire/limits.ts'
import type { RecoveryPort } from './port.ts'

// Table (steps of a recovery):
// - 1 | `Recovery/Challenge` gives 40 bytes, valid for a minute at this manager.
// - 2 | With the key of its last certificate the node signs cluster, node id, serial number, challenge and the request
//   for a new key, and sends that to `Recover`.
// - 3 | The manager checks the signature by the key in its own record, and issues as for a renewal.
// - 4 | The node fetches the certificate as after joining.

/** Validates that a bytes field is present and within its limit, and returns a copy. */
export function validateBytesField(bytes: Uint8Array, maxBytes: number, what: string): Uint8Array {
  if (bytes.length === 0) throw malformedFieldError('caller', what)
  if (bytes.length > maxBytes)
    throw new SwarmError('REQUEST_TOO_LARGE', `${what} has more than ${maxBytes} bytes, send a plain one`)
  return bytes.slice()
}

/** Issues identities to nodes that have only an expired certificate and its key. */
export function recoveryService(recovery: RecoveryPort): ServiceImpl<typeof Recovery> {
  return {
    challenge: () => ({ challenge: recovery.challenge() }),
    recover: async ({ nodeId, serial, csr, challenge, signature }, context) =>
      await recovery.recover(
        {
          nodeId: validateIdField(nodeId, 'caller', 'node id'),
          serial: validateIdField(serial, 'caller', 'serial'),
          csr: validateBytesField(csr, MAX_CSR_BYTES, 'certificate request'),
          challenge: validateBytesField(challenge, MAX_CHALLENGE_BYTES, 'challenge'),
          signature: validateBytesField(signature, MAX_SIGNATURE_BYTES, 'signature'),
        },
        { signal: context.signal },
      ),
  }
}
