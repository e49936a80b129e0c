// Implements the option `connect`, with which an application brings its own byte stream, such as a tunnel through a
// proxy. TLS runs inside that stream with the usual checks, so the stream need not be trusted.

import { Agent, type AgentOptions, type RequestOptions } from 'node:https'
import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect as startTls } from 'node:tls'
import { openStreamTunnel } from '@leastwise/mtls/streams/stream-tunnel.ts'
import { secureWithin } from '@leastwise/mtls/tls/connections/secure-within.ts'
import { HANDSHAKE_TIMEOUT_MS } from '@leastwise/mtls/tls/renewal/hot-tls.ts'
import type { Dialer } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
import type { JoiningIdentityOptions } from '../identity-types.ts'

export type Connect = JoiningIdentityOptions['connect']

/** A stream can fail after `node:https` has removed its listener. That would end the process. */
const ignoreLateError = (): void => undefined

/** Adds a stream of the application to the options of `tls.connect`. gRPC brings its own socket. */
function withStream<Where extends ConnectionOptions>(connect: NonNullable<Connect>, where: Where): Where {
  const host = where.host ?? 'localhost'
  const port = Number(where.port)
  return {
    ...where,
    socket: where.socket ?? openStreamTunnel(async ({ signal }) => await connect({ host, port, signal })),
  }
}

/** Lets a dialer start TLS inside the application's streams. Its checks stay the same. */
export function dialThrough<Given extends Dialer>(connect: Connect, dialer: Given): Given {
  const { dial } = dialer
  const dialInStream: Dialer['dial'] = (where) =>
    connect === undefined ? dial(where) : dial(withStream(connect, where)).on('error', ignoreLateError)
  return Object.assign(dialer, { dial: dialInStream })
}

/** Returns an HTTPS agent for a machine without a certificate. With `connect`, it uses the application's streams. */
export function agentThrough(connect: Connect, options: AgentOptions): Agent {
  if (connect === undefined) return new Agent(options)
  const createConnection = (where: RequestOptions): Duplex =>
    secureWithin(HANDSHAKE_TIMEOUT_MS, startTls(withStream(connect, where as ConnectionOptions))).on(
      'error',
      ignoreLateError,
    )
  return Object.assign(new Agent(options), { createConnection })
}
