// The HTTPS, `fetch` and gRPC clients that an application's `join` and `renew` functions get. Each verifies that its
// server is a manager before it sends anything. Those for `fetch` and gRPC end with their attempt.
//
// A dialer opens the TLS connections of a client. `connect` is the application's option that replaces TCP by its own
// streams.

import type { Agent } from 'node:https'
import type { TLSSocket } from 'node:tls'
import { awaitUnlessAborted } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { refuseOtherAgents } from '@leastwise/mtls/http/replaced-agents.ts'
import { createAnonymousDialer } from '@leastwise/mtls/tls/clients/anonymous-dialer.ts'
import type { GrpcChannel } from '@leastwise/mtls/tls/clients/hot-grpc.ts'
import { cutConnection } from '@leastwise/mtls/tls/connections/cut-connection.ts'
import { runChecksOfRequests } from '@leastwise/mtls/tls/options/server-checks.ts'
import { anonymousContextOptions } from '@leastwise/mtls/tls/options/tls-options.ts'
import type { ManagerTrust } from '@leastwise/mtls/tls/peers/manager-check.ts'
import type { Dialer } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
import type { RequestCertificate } from '@leastwise/protocol/request-types.ts'
import { type ClientDialer, createIdentityClients, type IdentityClients } from '../clients/identity-clients.ts'
import type { JoiningIdentityOptions } from '../identity-types.ts'
import { agentThrough, type Connect, dialThrough } from './own-connection.ts'

const attemptHasEnded = (): IdentityError =>
  new IdentityError('ALREADY_CLOSED', 'this call of join or renew has ended; use the options of the current call')

/** Creates the clients of one attempt. Disposing of them closes their channels and connections. */
function openClients(dialer: ClientDialer): IdentityClients & Disposable {
  const sockets: TLSSocket[] = []
  const channels: GrpcChannel[] = []
  let isOpen = true
  const dialWhileOpen: Dialer['dial'] = (where) => {
    const socket = dialer.dial(where)
    if (isOpen) sockets.push(socket)
    else socket.destroy(attemptHasEnded())
    return socket
  }
  const clients = createIdentityClients({ ...dialer, dial: dialWhileOpen }, () => {
    if (!isOpen) throw attemptHasEnded()
  })
  return {
    dispatcher: clients.dispatcher,
    grpcChannel: (...given) => {
      const channel = clients.grpcChannel(...given)
      channels.push(channel)
      return channel
    },
    [Symbol.dispose]: () => {
      isOpen = false
      for (const channel of channels) channel.close()
      // Node may still be processing the HTTP/2 frames of the answer, and resetting a stream then can hang the process.
      setImmediate(() => {
        for (const socket of sockets) cutConnection(socket)
      })
    },
  }
}

/** Adds clients for `fetch` and gRPC to the options of a `join` or `renew` function. They end with each attempt. */
export const withClients =
  (send: JoiningIdentityOptions['renew'], dialer: ClientDialer): RequestCertificate =>
  async (csr, { agent, signal }) => {
    using clients = openClients(dialer)
    const { dispatcher, grpcChannel } = clients
    // Programs spread these options into those of other libraries, which may refuse or misread further names.
    // So `dispatcher` and `grpcChannel` are not enumerable.
    const hidden = { enumerable: false }
    // The package `global-agent` may replace our agent. The options of `refuseOtherAgents` then fail the handshake.
    const options = Object.defineProperties(
      { ...refuseOtherAgents(), agent, signal, dispatcher, grpcChannel },
      { dispatcher: hidden, grpcChannel: hidden },
    )
    return await awaitUnlessAborted(Promise.resolve(send(csr, options)), signal)
  }

/** Prepares one call of a machine without a valid certificate. Only a manager of these roots gets it. */
export function withoutCertificate(
  send: JoiningIdentityOptions['renew'],
  connect: Connect,
  trustBundle: string,
  trust: ManagerTrust = {},
): { readonly send: RequestCertificate; readonly agent: Agent } & Disposable {
  // `swarm-manager` is the TLS server name that only the certificate of a manager has.
  const agent = agentThrough(connect, anonymousContextOptions(trustBundle, 'swarm-manager', trust, ['http/1.1']))
  runChecksOfRequests(agent)
  const dialer = {
    ...dialThrough(connect, createAnonymousDialer(trustBundle, trust)),
    hasConnect: connect !== undefined,
  }
  return { send: withClients(send, dialer), agent, [Symbol.dispose]: () => agent.destroy() }
}
