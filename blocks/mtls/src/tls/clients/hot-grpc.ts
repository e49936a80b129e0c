// A gRPC channel that follows the renewals of a certificate. A `HotTls` holds the current certificate and roots.
//
// The application gets one stable channel, which forwards each call to an inner channel. That one is replaced after a
// renewal, and when one of its connections is asked to close.

import type { Socket } from 'node:net'
import { createSecureContext, type PeerCertificate, type SecureContext, type TLSSocket } from 'node:tls'
import { checkNotPolluted, copySettings, OBJECT, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { onDrainNotice } from '../connections/drain-session.ts'
import {
  type GrpcCredentials,
  hideKeyOfContext,
  onGrpcSession,
  replaceGrpcHandshake,
  watchGrpcCall,
} from '../connections/private-fields.ts'
import { SERVER_NAME } from '../connections/tls-rules.ts'
import { whenAdmitted } from '../connections/when-admitted.ts'
import type { ManagerServerName } from '../options/tls-options.ts'
import type { Dialer, HotTls } from '../renewal/hot-tls-types.ts'

/** The methods of a channel of `@grpc/grpc-js` that {@link hotGrpcChannel} forwards to its current inner channel. */
export interface GrpcChannel {
  close: () => void
  getTarget: () => string
  getConnectivityState: (tryToConnect: boolean) => unknown
  watchConnectivityState: (...call: never[]) => void
  getChannelzRef: () => unknown
  createCall: (...call: never[]) => unknown
}

/** A channel, and how many of its calls have not ended. */
interface InnerChannel<Channel extends GrpcChannel> {
  readonly channel: Channel
  runningCalls: number
}

/** The exports of `@grpc/grpc-js` that {@link hotGrpcChannel} needs. Pass the module itself. */
export interface GrpcModule<Channel extends GrpcChannel> {
  readonly credentials: {
    createFromSecureContext: (
      context: SecureContext,
      verify: { checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined },
    ) => GrpcCredentials
  }
  readonly Channel: new (target: string, credentials: never, options: never) => Channel
}

/** Options of {@link hotGrpcChannel}. */
export interface HotGrpcOptions {
  /** The server's address in the format of `@grpc/grpc-js`, such as `127.0.0.1:4242`. */
  readonly target: string
  /** The name that each server's certificate must have. The default is `swarm-manager`. */
  readonly servername?: ManagerServerName
  /** Channel options that are passed to `@grpc/grpc-js`. */
  readonly channel?: Readonly<Record<string, string | number>>
}

const CHANNEL_RULES: Rules<HotGrpcOptions> = { target: STRING, servername: SERVER_NAME, channel: optional(OBJECT) }

/**
 * Creates a channel for `@grpc/grpc-js` that always uses the current identity of `hot`. Pass it to a client as the
 * option `channelOverride`. After the identity has changed, calls use new connections, and old connections close when
 * their calls have ended. Closing the channel detaches it from `hot`.
 *
 * @param grpc - The module `@grpc/grpc-js`, which this package does not depend on.
 */
export function hotGrpcChannel<Channel extends GrpcChannel>(
  hot: HotTls,
  grpc: GrpcModule<Channel>,
  options: HotGrpcOptions,
): Channel {
  return createGrpcChannel(hot, grpc, readOptions('hotGrpcChannel', options, CHANNEL_RULES))
}

/** Does the work of {@link hotGrpcChannel}, also for a client without a certificate. */
export function createGrpcChannel<Channel extends GrpcChannel>(
  hot: Dialer,
  grpc: GrpcModule<Channel>,
  options: HotGrpcOptions,
): Channel {
  checkNotPolluted('servername')
  const { target, servername = 'swarm-manager', channel = {} } = copySettings(options)
  const open = (): InnerChannel<Channel> => {
    const replaceIfCurrent = (): void => {
      if (isOpen && current === inner) swap()
    }
    const inner = {
      channel: openChannel(hot, grpc, { target, servername, channel }, replaceIfCurrent),
      runningCalls: 0,
    }
    return inner
  }
  let isOpen = true
  let current = open()
  const formerChannels = new Set<InnerChannel<Channel>>()
  // A former channel is closed only after its last call, because closing would fail calls that wait for a connection.
  const closeFormer = (inner: InnerChannel<Channel>): void => {
    if (formerChannels.delete(inner)) closeChannel(inner)
  }
  const swap = (): void => {
    const replaced = current
    current = open()
    formerChannels.add(replaced)
    if (replaced.runningCalls === 0) closeFormer(replaced)
  }
  const stopFollowing = hot.follow({ swap })

  const stableChannel: GrpcChannel = {
    close: () => {
      isOpen = false
      stopFollowing()
      for (const inner of formerChannels) closeFormer(inner)
      closeChannel(current)
    },
    getTarget: () => current.channel.getTarget(),
    getConnectivityState: (tryToConnect) => current.channel.getConnectivityState(tryToConnect),
    watchConnectivityState: (...call) => {
      current.channel.watchConnectivityState(...call)
    },
    getChannelzRef: () => current.channel.getChannelzRef(),
    createCall: (...args) => {
      const inner = current
      const call = inner.channel.createCall(...args)
      const isWatched = watchGrpcCall(call, () => {
        inner.runningCalls -= 1
        if (inner.runningCalls === 0) closeFormer(inner)
      })
      if (isWatched) inner.runningCalls += 1
      return call
    },
  }
  return stableChannel as Channel
}

/**
 * Opens a channel of gRPC with the current identity.
 *
 * @param onClosing - Called when `hot` or the server wants one of its connections to close.
 */
function openChannel<Channel extends GrpcChannel>(
  hot: Dialer,
  grpc: GrpcModule<Channel>,
  { target, servername, channel: channelOptions }: Required<HotGrpcOptions>,
  onClosing: () => void,
): Channel {
  // Only the built-in handshake calls this check. That handshake would skip the checks of `hot`, so it has to fail.
  const verify = { checkServerIdentity: () => new Error('this version of @grpc/grpc-js is not supported') }
  // Each channel has a context of its own, because equal credentials would share connections.
  const context = hideKeyOfContext(createSecureContext(hot.clientOptions(servername)))
  const credentials = grpc.credentials.createFromSecureContext(context, verify)
  // Our own handshake replaces that of gRPC, so that `hot` checks and tracks the connection.
  replaceGrpcHandshake(credentials, async (tcpSocket) => {
    const socket = await runHandshake(hot, tcpSocket, servername)
    hot.finishWith(socket, onClosing)
    onGrpcSession(socket, (session) => onDrainNotice(session, onClosing))
    return { socket, secure: true }
  })
  return new grpc.Channel(target, credentials as never, channelOptions as never)
}

/**
 * Closes a channel twice. A channel that is closed in the same tick as its first call still connects afterwards, and
 * would stay connected without the second `close`.
 */
function closeChannel({ channel }: InnerChannel<GrpcChannel>): void {
  channel.close()
  setImmediate(() => channel.close())
}

/** Runs the TLS handshake on a TCP socket of gRPC, and resolves when the server has passed all checks. */
const runHandshake = async (hot: Dialer, socket: Socket, servername: ManagerServerName): Promise<TLSSocket> =>
  await new Promise((resolve, reject) => {
    const tlsSocket = hot.dial({ socket, servername })
    whenAdmitted(tlsSocket, (error) => {
      if (error === null) resolve(tlsSocket)
      else reject(error)
    })
  })
