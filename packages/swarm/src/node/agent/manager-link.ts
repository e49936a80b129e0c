import type { SecureClientSessionOptions } from 'node:http2'
import { isIP } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import { type Client, Code, ConnectError, createClient, type Transport } from '@connectrpc/connect'
import { ClientSession } from '@leastwise/base/node/connect'
import {
  allowRoles,
  type ClusterId,
  type HeldEvictions,
  holdEvictions,
  type LeafAuthorizer,
  parseTrustBundle,
} from '@leastwise/identity'
import {
  anonymousContextOptions,
  clientContextOptions,
  createPeerGate,
  type ManagerTrust,
  type PeerGate,
  patientConnect,
  secureWithin,
  systemClock,
  systemDigest,
  systemVerifier,
} from '@leastwise/identity/node'
import { linkSignals } from '../../abortable.ts'
import { parseManagerAddress } from '../../agent/address.ts'
import type { NodeCredentials } from '../../agent/events.ts'
import { SwarmError } from '../../errors.ts'
import { Dispatcher } from '../../gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { CA, NodeCA } from '../../gen/docker/swarmkit/v1/identity_pb.ts'
import { LogBroker } from '../../gen/docker/swarmkit/v1/log_broker_pb.ts'
import { Evictions } from '../../gen/leastwise/v1/evictions_pb.ts'
import { Logs } from '../../gen/leastwise/v1/logs_pb.ts'
import { Metadata } from '../../gen/leastwise/v1/metadata_pb.ts'
import { Recovery } from '../../gen/leastwise/v1/recovery_pb.ts'
import { SecretReports } from '../../gen/leastwise/v1/secret_reports_pb.ts'
import { answerError } from '../../wire/answer.ts'
import { MAX_ANSWER_BYTES, MAX_BOOTSTRAP_ANSWER_BYTES, MAX_METADATA_PART_BYTES } from '../../wire/limits.ts'
import { createCallTransport } from '../grpc/call-transport.ts'
import { keptAlive } from '../keep-alive.ts'

/** Deadline of a short call, in milliseconds; Docker's nodes wait as long. */
export const CALL_TIMEOUT_MS = 5000

/**
 * Longest time until a connection is secure, in milliseconds. A manager to which thousands of nodes come back at once lets them wait for their turn; whoever uses the
 * connection decides how long he waits, and closes it then.
 */
export const MAX_HANDSHAKE_MS = 60_000

/**
 * What a connection to a manager rests on: nothing yet (only to fetch the bundle whose digest is then checked), the trust
 * bundle, or the node's own identity. `bridges` are cross-signed roots in PEM, proven already, which TLS could not walk by itself.
 * With `evictions` an evicted manager is refused, and cut off when the list comes that names it. `authorize` is asked about each manager before anything is sent to it.
 */
export type LinkTrust =
  | {
      readonly kind: 'bundle'
      readonly trustBundle: Uint8Array
      readonly bridges?: readonly string[]
      /** When set, the manager must be one of this cluster. */
      readonly clusterId?: string
      readonly evictions?: HeldEvictions
      readonly authorize?: LeafAuthorizer
    }
  | {
      readonly kind: 'identity'
      readonly credentials: NodeCredentials
      readonly bridges?: readonly string[]
      readonly evictions?: HeldEvictions
      readonly authorize?: LeafAuthorizer
    }
  | { readonly kind: 'unverified' }

/** What requests are addressed to. Not every address can stand in a URL, and Node writes those of IPv6 without brackets into a request. */
const BASE_URL = 'https://swarm-manager'

/** What opens connections to managers. */
export interface LinkOptions {
  /** {@link openManagerLink} unless given. */
  readonly openLink?: (address: string, trust: LinkTrust) => ManagerLink
}

/** One connection to one manager, opened at the first call. */
export interface ManagerLink extends Disposable {
  /** Opens it without a call; fails as a call would. */
  readonly open?: () => Promise<void>
  /** When the certificate that the manager has shown expires, epoch milliseconds; null before the handshake. */
  readonly managerNotAfter?: () => number | null
  readonly ca: Client<typeof CA>
  readonly nodeCa: Client<typeof NodeCA>
  readonly dispatcher: Client<typeof Dispatcher>
  readonly recovery: Client<typeof Recovery>
  readonly evictions: Client<typeof Evictions>
  readonly logBroker: Client<typeof LogBroker>
  readonly logs: Client<typeof Logs>
  readonly metadata: Client<typeof Metadata>
  readonly secretReports: Client<typeof SecretReports>
}

const trustOf = (
  clusterId: string | undefined,
  { evictions, authorize }: Exclude<LinkTrust, { readonly kind: 'unverified' }>,
): ManagerTrust => ({
  ...(clusterId === undefined ? {} : { clusterId: clusterId as ClusterId }),
  ...(evictions === undefined ? {} : { evictions }),
  ...(authorize === undefined ? {} : { authorize }),
})

function sessionOptions(trust: LinkTrust): SecureClientSessionOptions {
  switch (trust.kind) {
    case 'unverified':
      return { ...patientConnect, minVersion: 'TLSv1.2', ALPNProtocols: ['h2'], rejectUnauthorized: false }
    case 'bundle': {
      const trustBundle = new TextDecoder().decode(trust.trustBundle)
      return {
        ...anonymousContextOptions(trustBundle, 'swarm-ca', trustOf(trust.clusterId, trust)),
        ca: [trustBundle, ...(trust.bridges ?? [])],
      }
    }
    case 'identity': {
      const { trustBundle, privateKey, certificateChain, clusterId } = trust.credentials
      const identity = { privateKey, certificateChain, trustBundle: new TextDecoder().decode(trustBundle) }
      return {
        ...clientContextOptions(identity, 'swarm-manager', trustOf(clusterId, trust)),
        ca: [identity.trustBundle, ...(trust.bridges ?? [])],
      }
    }
  }
}

/** Judges the manager of a connection for as long as that lives: its certificate ends, or it is evicted. */
function gateFor(trust: LinkTrust): PeerGate | null {
  if (trust.kind !== 'identity') return null
  const { clusterId, trustBundle } = trust.credentials
  const { roots } = parseTrustBundle(trustBundle)
  const none = { clusterId: clusterId as ClusterId, verifier: systemVerifier, digest: systemDigest }
  return createPeerGate({
    roots: () => roots,
    evictions: trust.evictions ?? holdEvictions(none),
    now: systemClock.now,
    // The next list comes from managers.
    whenStale: 'pass',
    authorize: allowRoles('manager'),
  })
}

export const clientsOf = (
  transport: Transport,
): Omit<ManagerLink, typeof Symbol.dispose | 'managerNotAfter' | 'open'> => ({
  ca: createClient(CA, transport),
  nodeCa: createClient(NodeCA, transport),
  dispatcher: createClient(Dispatcher, transport),
  recovery: createClient(Recovery, transport),
  evictions: createClient(Evictions, transport),
  logBroker: createClient(LogBroker, transport),
  logs: createClient(Logs, transport),
  metadata: createClient(Metadata, transport),
  secretReports: createClient(SecretReports, transport),
})

/**
 * Prepares a connection; nothing is sent before the first call.
 *
 * @throws {@link SwarmError} `ADDRESS_MALFORMED`
 */
export function openManagerLink(address: string, trust: LinkTrust): ManagerLink {
  const where = parseManagerAddress(address)
  const options = sessionOptions(trust)
  const servername = isIP(where.host) === 0 ? where.host : ''
  const gate = gateFor(trust)
  const createConnection = (): TLSSocket => {
    const socket = secureWithin(MAX_HANDSHAKE_MS, keptAlive(connect({ servername, ...options, ...where })))
    socket.once('secureConnect', () => {
      try {
        gate?.admit(socket)
      } catch (error) {
        // HTTP/2 cannot bear a connection that is gone when it is said to be secure.
        setImmediate(() => socket.destroy(error as Error))
      }
    })
    return socket
  }
  const sessionManager = new ClientSession(BASE_URL, {}, { ...options, createConnection })
  const taking = (readMaxBytes: number): Transport => createCallTransport(sessionManager, readMaxBytes)
  return {
    ...clientsOf(taking(trust.kind === 'unverified' ? MAX_BOOTSTRAP_ANSWER_BYTES : MAX_ANSWER_BYTES)),
    metadata: createClient(Metadata, taking(MAX_METADATA_PART_BYTES)),
    managerNotAfter: () => gate?.peers()[0]?.notAfter ?? null,
    open: async () => {
      if ((await sessionManager.connect()) !== 'error') return
      throw answerError(
        new ConnectError('no connection', Code.Unavailable, undefined, undefined, sessionManager.error()),
      )
    },
    [Symbol.dispose]: () => {
      gate?.[Symbol.dispose]()
      sessionManager.abort(new SwarmError('MANAGER_UNREACHABLE', 'this node closed the connection'))
    },
  }
}

/** Runs one call; a failure becomes a coded error, and an abort the caller's own reason. */
export async function call<T>(
  signal: AbortSignal,
  run: (options: { signal: AbortSignal; timeoutMs: number }) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted()
  try {
    return await run({ signal, timeoutMs: CALL_TIMEOUT_MS })
  } catch (error) {
    signal.throwIfAborted()
    throw answerError(error)
  }
}

/** Passes a stream on, with the same care for its errors. Whoever takes no more of it ends it: Connect's iterables do not, and the manager would go on sending. */
export async function* streamOf<T>(
  signal: AbortSignal,
  open: (options: { signal: AbortSignal }) => AsyncIterable<T>,
): AsyncGenerator<T, void, void> {
  signal.throwIfAborted()
  using stream = linkSignals(signal)
  try {
    yield* open({ signal: stream.signal })
  } catch (error) {
    signal.throwIfAborted()
    throw answerError(error)
  } finally {
    stream.abort(new DOMException('this node takes no more of the stream', 'AbortError'))
  }
}
