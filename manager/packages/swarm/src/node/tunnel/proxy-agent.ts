import type { Agent, ClientRequestArgs } from 'node:http'
import type { Duplex } from 'node:stream'
import type { ConnectionOptions } from 'node:tls'
import { httpModuleFor, openProxyTunnel, startTlsInTunnel } from '@leastwise/mtls/http/proxy-tunnel.ts'
import { findProxy } from '@leastwise/mtls/http/proxy-variables.ts'
import { TunnelError } from '../../errors.ts'

/** The forward proxy that the environment names for a URL. */
export interface ForwardProxyAddress {
  /** Scheme, host and port, without credentials. */
  readonly origin: string
  /** The headers of each `CONNECT` request. They hold the credentials. */
  readonly headers: Readonly<Record<string, string>>
}

/** A forward proxy with an agent that connects through it. */
export interface ForwardProxy {
  /** Host and port, without credentials. */
  readonly host: string
  readonly agent: Agent
}

const unusableProxyError = (): TunnelError =>
  new TunnelError(
    'UPGRADE_REFUSED',
    'the proxy in HTTPS_PROXY, HTTP_PROXY or ALL_PROXY is not an HTTP proxy; write it as http://USER:PASSWORD@HOST:PORT with special characters percent-encoded, or add the manager to NO_PROXY',
  )

/**
 * Reads `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`. Returns null for a direct connection.
 *
 * @throws {@link SwarmError} `UPGRADE_REFUSED` if the variable does not name an HTTP proxy.
 */
export async function findForwardProxy(url: string): Promise<ForwardProxyAddress | null> {
  const proxy = URL.canParse(url) ? findProxy(new URL(url)) : null
  if (proxy === 'invalid') throw unusableProxyError()
  return await Promise.resolve(proxy)
}

/**
 * Like {@link findForwardProxy}, with an agent for `node:http` and `node:https`. If the proxy refuses the connection,
 * the request fails with an error that has the proxy's `status`.
 *
 * @param signal - Closes the connection to the proxy.
 */
export async function forwardProxyFor(url: string, signal: AbortSignal): Promise<ForwardProxy | null> {
  const proxy = await findForwardProxy(url)
  if (proxy === null) return null
  const target = new URL(url)
  const agent = Object.assign(new (httpModuleFor(target).Agent)(), {
    connect: async (options: ClientRequestArgs): Promise<Duplex> => {
      const host = options.host ?? target.hostname
      const socket = await openProxyTunnel(proxy, host, Number(options.port), signal)
      return target.protocol === 'https:' ? startTlsInTunnel(socket, host, options as ConnectionOptions) : socket
    },
    createConnection: (options: ClientRequestArgs, done: (error: unknown, socket?: Duplex) => void): undefined => {
      agent.connect(options).then(
        (socket) => done(null, socket),
        (error: unknown) => done(error),
      )
    },
  })
  return { host: new URL(proxy.origin).host, agent }
}
