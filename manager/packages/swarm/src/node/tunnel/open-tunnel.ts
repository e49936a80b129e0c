import type { Duplex } from 'node:stream'
import { copyArgument, USER_AGENT_HEADER } from '@leastwise/base'
import { ProxyRefusal } from '@leastwise/mtls/http/proxy-tunnel.ts'
import { patientConnect } from '@leastwise/mtls/tls/options/tls-options.ts'
import { checkManagerUrl } from '../../client/address.ts'
import { TunnelError } from '../../errors.ts'
import { forwardProxyFor } from './proxy-agent.ts'
import { subprotocolOf, Tunnel, WEBSOCKET_OPTIONS } from './tunnel.ts'
import { connectionFailedError, notAManagerError, proxyRefusedError, upgradeRefusedError } from './upgrade-errors.ts'

/**
 * Settings for the outer connection to a manager's URL, which ends at the web server or its proxy. They do not affect
 * the cluster's own TLS inside that connection, which always verifies the manager.
 */
export interface TunnelOptions {
  /** The CA certificates for the HTTPS certificate of the URL, in PEM. They replace the default CAs of Node.js. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[]
  /** Further headers of the WebSocket request, such as the credentials for an access proxy. */
  readonly headers?: Readonly<Record<string, string>>
  /** With `false`, any HTTPS certificate is accepted. An attacker on the network can then read `headers`. */
  readonly rejectUnauthorized?: boolean
}

async function connectWebSocket(
  tunnel: Tunnel,
  url: string,
  subprotocol: string,
  options: TunnelOptions,
): Promise<void> {
  const { ca, headers = {}, rejectUnauthorized } = options
  const opening = new AbortController()
  const abort = (): void => {
    opening.abort()
  }
  tunnel.once('close', abort)
  const [{ WebSocket }, proxy] = await Promise.all([import('ws'), forwardProxyFor(url, opening.signal)])
  if (tunnel.destroyed) return
  let hasUpgraded = false
  const socket = new WebSocket(url, subprotocol, {
    ...WEBSOCKET_OPTIONS,
    ...patientConnect,
    ...(proxy === null ? {} : { agent: proxy.agent }),
    ...(ca === undefined ? {} : { ca: [ca].flat().map((pem) => Buffer.from(pem)) }),
    ...(rejectUnauthorized === undefined ? {} : { rejectUnauthorized }),
    headers: USER_AGENT_HEADER,
    followRedirects: false,
    finishRequest: (request) => {
      for (const [name, value] of Object.entries(headers)) request.setHeader(name, value)
      request.end()
    },
  })
  opening.signal.addEventListener('abort', () => {
    socket.terminate()
  })
  const fail = (error: Error): void => {
    if (hasUpgraded) tunnel.destroy(notAManagerError(url))
    else if (proxy !== null && error instanceof ProxyRefusal)
      tunnel.destroy(proxyRefusedError(url, proxy.host, error.status))
    else tunnel.destroy(connectionFailedError(url, proxy?.host ?? null, error))
  }
  socket.on('error', fail)
  socket.once('unexpected-response', (_request, response) => tunnel.destroy(upgradeRefusedError(url, response)))
  socket.once('upgrade', (response) => {
    hasUpgraded = true
    // Many WebSocket servers accept any subprotocol. So a manager also names the subprotocol in the header
    // `leastwise-tunnel`, which identifies the server as a manager.
    if (response.headers['leastwise-tunnel'] !== subprotocol) tunnel.destroy(notAManagerError(url))
  })
  socket.once('open', () => {
    if (tunnel.destroyed) return
    tunnel.off('close', abort)
    socket.off('error', fail)
    tunnel.carry(socket)
  })
}

/**
 * Opens a byte stream to the URL of a manager, inside a WebSocket. The stream itself authenticates neither side, so
 * pass it as `socket` to `tls.connect`. The connection uses `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, and follows no
 * redirect.
 *
 * The stream fails with `UPGRADE_MISSING`, `UPGRADE_REFUSED` or `MANAGER_UNREACHABLE`. It has no timeout for opening.
 *
 * @throws {@link SwarmError} `ADDRESS_MALFORMED`
 */
export function openTunnel(url: string, service: 'nodes' | 'operators', options: TunnelOptions = {}): Duplex {
  const target = checkManagerUrl(url)
  const tunnel = new Tunnel()
  connectWebSocket(tunnel, target, subprotocolOf(service), copyArgument(options)).catch((error: unknown) => {
    tunnel.destroy(error instanceof TunnelError ? error : connectionFailedError(target, null, error))
  })
  return tunnel
}
