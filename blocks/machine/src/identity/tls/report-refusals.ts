// Emits `peer-refused` for the audit log when `identity.peerOf` or the gate of a server refuses a client.

import type { Duplex } from 'node:stream'
import { errorCodeOf } from '@leastwise/base'
import { provenNodeOf } from '@leastwise/mtls/tls/peers/kept-verification.ts'
import type { Emit } from '@leastwise/storage/block/block-events.ts'
import { socketOf } from './identity-servers.ts'

interface Client {
  readonly from?: string | undefined
  readonly nodeId?: string | undefined
}

/** Returns what an event says of a refused client. Nothing in it is the client's own claim. */
export const describeClient = (socket: Duplex & { readonly remoteAddress?: string | undefined }): Client => ({
  from: socket.remoteAddress,
  nodeId: provenNodeOf(socket),
})

function clientOf(request: unknown): Client {
  try {
    return describeClient(socketOf(request))
  } catch {
    // A call of gRPC may have no connection.
    return {}
  }
}

/** These errors say nothing against the client. */
const NO_REFUSALS: ReadonlySet<string> = new Set(['ALREADY_CLOSED', 'PEER_DISCONNECTED'])

/**
 * Wraps a check of a client, such as the `peerOf` that the application calls. `serveHttps` uses the plain one and
 * reports its own refusals, because it also calls `peerOf` only to test a new connection.
 */
export function reportRefusals<Request, Limit extends readonly unknown[], Result>(
  check: (request: Request, ...limit: Limit) => Result,
  emit: Emit | undefined,
): typeof check {
  if (emit === undefined) return check
  // `peerOf` tells an omitted argument from an undefined one.
  return (request, ...limit) => {
    try {
      return check(request, ...limit)
    } catch (error) {
      const code = errorCodeOf(error)
      if (typeof code === 'string' && !NO_REFUSALS.has(code))
        emit({ event: 'peer-refused', code, ...clientOf(request) })
      throw error
    }
  }
}
