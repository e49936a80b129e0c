// A gRPC channel that follows the renewals of a certificate. A `HotTls` holds the current certificate and roots.
//
// The host gets one stable channel, which forwards each call to an inner channel. That one is replaced after a renewal,
// and when one of its connections is asked to close.

import type { Socket } from 'node:net'
import { createSecureContext, type PeerCertificate, type SecureContext, type TLSSocket } from 'node:tls'
import { checkNotPolluted, copySettings } from '@leastwise/base'
import { onDrainNotice } from './drain-session.ts'
import type { Dialer, HotTls } from './hot-tls-types.ts'
import { type GrpcCredentials, onGrpcSession, replaceGrpcHandshake, watchGrpcCall } from './private-fields.ts'
import type { ManagerServerName } from './tls-options.ts'
import { whenAdmitted } from './when-admitted.ts'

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
  calls: number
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
  return createGrpcChannel(hot, grpc, options)
}

/** Does the work of {@link hotGrpcChannel}, also for a client without a certificate. */
export function createGrpcChannel<Channel extends GrpcChannel>(
  hot: Dialer,
  grpc: GrpcModule<Channel>,
  options: HotGrpcOptions,
): Channel {
  checkNotPolluted('servername')
  const { target, servername = 'swarm-manager', channel = {} } = copySettings(options)
  // Only the built-in handshake calls this check. That handshake would skip the checks of `hot`, so it has to fail.
  const verify = { checkServerIdentity: () => new Error('this version of @grpc/grpc-js is not supported') }
  const open = (): InnerChannel<Channel> => {
    // Each channel has a context of its own, because equal credentials would share connections.
    const context = createSecureContext(hot.clientOptions(servername))
    const credentials = grpc.credentials.createFromSecureContext(context, verify)
    // Our own handshake replaces that of gRPC, so that `hot` checks and tracks the connection.
    replaceGrpcHandshake(credentials, async (tcpSocket) => {
      const socket = await secure(hot, tcpSocket, servername)
      const replace = (): void => {
        if (isOpen && current === opened) swap()
      }
      hot.finishWith(socket, replace)
      onGrpcSession(socket, (session) => onDrainNotice(session, replace))
      return { socket, secure: true }
    })
    const opened = { channel: new grpc.Channel(target, credentials as never, channel as never), calls: 0 }
    return opened
  }
  let isOpen = true
  let current = open()
  const formerChannels = new Set<InnerChannel<Channel>>()
  // A former channel is closed only after its last call, because closing would fail calls that wait for a connection.
  const closeFormer = (opened: InnerChannel<Channel>): void => {
    if (formerChannels.delete(opened)) closeChannel(opened)
  }
  const swap = (): void => {
    const replaced = current
    current = open()
    formerChannels.add(replaced)
    if (replaced.calls === 0) closeFormer(replaced)
  }
  const stopFollowing = hot.follow({ swap })
  const stableChannel: GrpcChannel = {
    close: () => {
      isOpen = false
      stopFollowing()
      for (const opened of formerChannels) closeFormer(opened)
      closeChannel(current)
    },
    getTarget: () => current.channel.getTarget(),
    getConnectivityState: (tryToConnect) => current.channel.getConnectivityState(tryToConnect),
    watchConnectivityState: (...call) => {
      current.channel.watchConnectivityState(...call)
    },
    getChannelzRef: () => current.channel.getChannelzRef(),
    createCall: (...args) => {
      const opened = current
      const call = opened.channel.createCall(...args)
      const isWatched = watchGrpcCall(call, () => {
        opened.calls -= 1
        if (opened.calls === 0) closeFormer(opened)
      })
      if (isWatched) opened.calls += 1
      return call
    },
  }
  return stableChannel as Channel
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
const secure = async (hot: Dialer, socket: Socket, servername: ManagerServerName): Promise<TLSSocket> =>
  await new Promise((resolve, reject) => {
    const tlsSocket = hot.dial({ socket, servername })
    whenAdmitted(tlsSocket, (error) => {
      if (error === null) resolve(tlsSocket)
      else reject(error)
    })
  })
