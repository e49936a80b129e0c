// The clients of an identity for `fetch` and gRPC. Each connects with the identity's certificate, and only to the
// wanted server.
//
// A dialer opens TLS connections with the current certificate.

import {
  checkHasProperty,
  checkNoSurplusArgument,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  STRING,
} from '@leastwise/base'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { PEER_LIMIT_RULES, type PeerLimits } from '@leastwise/identity/verifying/peer-limits.ts'
import type { ClosableDispatcher } from '@leastwise/mtls/tls/clients/hot-dispatcher.ts'
import {
  createGrpcChannel,
  type GrpcChannel,
  type GrpcModule,
  type HotGrpcOptions,
} from '@leastwise/mtls/tls/clients/hot-grpc.ts'
import {
  createUndiciAgents,
  type DispatcherOptions,
  type UndiciAgents,
  type UndiciModule,
} from '@leastwise/mtls/tls/clients/undici-agents.ts'
import { allChecks, type ServerCheck } from '@leastwise/mtls/tls/options/server-checks.ts'
import type { ManagerServerName } from '@leastwise/mtls/tls/options/tls-options.ts'
import type { Dialer } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
import { createClientCache } from './client-cache.ts'
import { checksFor, poolKeyOf, readWantedServer } from './wanted-server.ts'

/** Clients for `fetch` and gRPC. They verify the server's role, id or zone before they send anything. */
export interface IdentityClients {
  /**
   * Returns a value for the option `dispatcher` of `fetch`. Pass the module `undici` itself.
   *
   * The identity keeps the shared dispatchers of the first 1,024 servers. A later one stays the same while your code or
   * a connection holds it, and is then garbage collected.
   *
   * @param server - The role or the id that the server must have, and its zone. The default is the role `manager`.
   * @param options - The options of `new undici.Agent`. With options, each call creates a new dispatcher. Without
   *   options, all calls for one server share one dispatcher until it is closed.
   */
  readonly dispatcher: <Dispatcher extends ClosableDispatcher>(
    undici: UndiciModule<Dispatcher>,
    server?: ({ readonly role: Role } | { readonly nodeId: string }) & { readonly zone?: string },
    options?: DispatcherOptions,
  ) => Dispatcher
  /**
   * Returns a value for the option `channelOverride` of a gRPC client. Pass the module `@grpc/grpc-js` itself. If
   * another server answers, calls end with `UNAVAILABLE`.
   *
   * @param options - The gRPC `target`, such as `10.0.0.7:8443`, the options of the `channel`, and the `role`, `nodeId`
   *   or `zone` that the server must have. The default is the role `manager`.
   * @throws IdentityError `GRPC_WITH_CONNECT` if the identity has the option `connect`.
   */
  readonly grpcChannel: <Channel extends GrpcChannel>(
    grpc: GrpcModule<Channel>,
    options: Omit<HotGrpcOptions, 'servername'> & {
      readonly role?: Role
      readonly nodeId?: string
      readonly zone?: string
    },
  ) => Channel
}

/** The clients of an open identity, for which a zone alone can name the server. It may then have either role. */
export interface ZoneClients extends IdentityClients {
  readonly dispatcher: <Dispatcher extends ClosableDispatcher>(
    undici: UndiciModule<Dispatcher>,
    server?: Parameters<IdentityClients['dispatcher']>[1] | { readonly zone: string },
    options?: DispatcherOptions,
  ) => Dispatcher
}

/** A dialer, and whether it uses the streams of the option `connect`. */
export type ClientDialer = Dialer & { readonly hasConnect: boolean }

const CHANNEL_RULES: Rules<Omit<HotGrpcOptions, 'servername'> & PeerLimits> = {
  target: STRING,
  channel: optional(OBJECT),
  ...PEER_LIMIT_RULES,
}

/** Returns a dialer that also runs this check of each server. */
export function withServerCheck(
  { dial, clientOptions, finishWith, follow }: Dialer,
  check: ServerCheck | undefined,
): Dialer {
  const dialWithCheck: Dialer['dial'] = (where) =>
    dial({ ...where, checkServerIdentity: allChecks(check, where.checkServerIdentity) })
  return { dial: dialWithCheck, clientOptions, finishWith, follow }
}

/** Returns a dialer that accepts only the wanted server, and the server name to pass to it. */
function dialerFor(dialer: Dialer, server: PeerLimits): [Dialer, ManagerServerName] {
  const { servername, checkServerIdentity } = checksFor(server)
  return [withServerCheck(dialer, checkServerIdentity), servername]
}

/** @param checkOpen - Throws if no further client may be created. */
export function createIdentityClients(dialer: ClientDialer, checkOpen: () => void): ZoneClients {
  const clientFor = createClientCache<{ readonly agentOf: UndiciAgents }>()
  return {
    dispatcher: (undici, server?: PeerLimits, options?: DispatcherOptions, ...surplus: readonly unknown[]) => {
      const call = 'identity.dispatcher'
      checkOpen()
      checkHasProperty(call, 'the module undici itself', undici, 'Agent')
      checkNoSurplusArgument(call, surplus)
      const wantedServer = readWantedServer(call, server)
      const [checkedDialer, servername] = dialerFor(dialer, wantedServer)
      // The cached object is the dialer. Each dispatcher and connection holds it, so it stays while they are in use.
      const { agentOf } = clientFor(poolKeyOf(wantedServer), () =>
        Object.assign(checkedDialer, { agentOf: createUndiciAgents(call, checkedDialer, servername) }),
      )
      return agentOf(undici, options)
    },
    grpcChannel: (grpc, options, ...surplus: readonly unknown[]) => {
      const call = 'identity.grpcChannel'
      checkOpen()
      checkHasProperty(call, 'the module @grpc/grpc-js itself', grpc, 'credentials')
      checkNoSurplusArgument(call, surplus)
      if (dialer.hasConnect)
        throw new IdentityError(
          'GRPC_WITH_CONNECT',
          'gRPC opens its own TCP connections, and would bypass the option connect; use node:https or fetch, or leave connect out',
        )
      const { target, channel = {}, ...server } = readOptions(call, options, CHANNEL_RULES)
      const wantedServer = readWantedServer(call, Object.keys(server).length === 0 ? undefined : server)
      const [checkedDialer, servername] = dialerFor(dialer, wantedServer)
      return createGrpcChannel(checkedDialer, grpc, { target, channel, servername })
    },
  }
}
