import { type IncomingMessage, STATUS_CODES } from 'node:http'
import type { Server } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Server as TlsServer } from 'node:tls'
import { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import { closeTunnels, copyTunnelAddresses, toAcceptedTunnel } from '@leastwise/mtls/streams/accepted-tunnel.ts'
import { checkManagerUrl } from '../../client/address.ts'
import { CODE_TRAILER } from '../../wire/status.ts'
import { isExposedConnection } from '../bind-guard/bind-guard.ts'
import { claimPath, type PathClaim } from './claim-path.ts'
import { subprotocolOf, Tunnel, WEBSOCKET_OPTIONS } from './tunnel.ts'

/**
 * Accepts the streams of {@link openTunnel} at one URL, and passes the streams to TLS servers. Those servers do not
 * have to listen on a port.
 */
export interface TunnelServer {
  /**
   * Passes the tunnels of a service to this server from now on. Before this call, clients of that service get HTTP 503.
   */
  readonly serve: (service: 'nodes' | 'operators', server: TlsServer) => void
  /**
   * Handles the requests for the URL's path on an HTTP or HTTPS server. A second call with the same server does
   * nothing. With `allowPublicAddress`, connections to a public address of this machine are accepted on this server.
   *
   * @returns False if another tunnel server already handles this path on that server.
   */
  readonly attach: (server: Server, options?: { readonly allowPublicAddress?: boolean }) => boolean
  /**
   * Stops handling the path on each server. A new tunnel is refused, and reaches no WebSocket server of the application.
   * Closes the tunnels that are still open after `graceMs` milliseconds.
   */
  readonly close: (options: { readonly graceMs: number }) => Promise<void>
}

const UPGRADE_MISSING_MESSAGE =
  'This path takes only WebSockets. A proxy must pass the headers Upgrade and Connection on.\n'

function refuseUpgrade(socket: Duplex, status: number, headers = ''): void {
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\nconnection: close\r\ncontent-length: 0\r\n`
  socket.on('error', () => undefined).end(`${head}${headers}\r\n`, () => socket.destroy())
}

const readSubprotocol = ({ headers }: IncomingMessage): string => headers['sec-websocket-protocol'] ?? ''

/**
 * Nodes dial again as soon as their manager closes. A WebSocket library of the application may keep such a socket open,
 * and its server then never stops.
 */
function refuseLateTunnel(request: IncomingMessage, socket: Duplex): boolean {
  const isTunnel = readSubprotocol(request).startsWith('leastwise.')
  if (isTunnel) refuseUpgrade(socket, 503)
  return isTunnel
}

/**
 * Creates the manager's side of {@link openTunnel}. A connection that arrives on a public address of this machine is
 * refused, unless the options allow such connections.
 *
 * @throws {@link SwarmError} `ADDRESS_MALFORMED`
 */
export async function createTunnelServer(options: {
  readonly url: string
  /** Further paths at which the requests for `url` arrive, because a proxy rewrites them. */
  readonly rewrittenPaths?: readonly string[]
  readonly [dangerouslyExposeManagerToTheInternet]?: true
}): Promise<TunnelServer> {
  const url = checkManagerUrl(options.url)
  const mayExpose = options[dangerouslyExposeManagerToTheInternet] === true
  const paths = [new URL(url).pathname, ...(options.rewrittenPaths ?? [])].map((path) => path.replace(/\/$/, ''))
  const { WebSocketServer } = await import('ws')
  const sockets = new WebSocketServer({ ...WEBSOCKET_OPTIONS, noServer: true, clientTracking: false })
  sockets.on('headers', (headers, request) => headers.push(`leastwise-tunnel: ${readSubprotocol(request)}`))
  const services = new Map<string, TlsServer>()
  const attached = new Map<Server, () => void>()
  const tunnels = new Set<Tunnel>()

  const createClaim = (allowPublicAddress: boolean): PathClaim => ({
    paths,
    matches: (request) => {
      const [asked] = (request.url ?? '').split('?', 1)
      const path = paths.find((own) => asked === own || asked === `${own}/`)
      // At the root path, only requests with a Leastwise subprotocol match, because the application's home page has the
      // same path.
      return path !== undefined && (path !== '' || readSubprotocol(request).startsWith('leastwise.'))
    },
    onRequest: (response) => {
      // The `Upgrade` header is sent only with HTTP/1. HTTP/2 forbids the header, and Node.js would throw an error.
      const upgrade = response.req.httpVersionMajor === 1 ? { upgrade: 'websocket' } : {}
      response.writeHead(426, { 'cache-control': 'no-store', 'content-type': 'text/plain', ...upgrade })
      response.end(UPGRADE_MISSING_MESSAGE)
    },
    onLateUpgrade: refuseLateTunnel,
    onUpgrade: (request, socket, head) => {
      const subprotocol = readSubprotocol(request)
      const server = services.get(subprotocol)
      const tunnel = toAcceptedTunnel(new Tunnel(), url, request.socket)
      if (!allowPublicAddress && isExposedConnection(tunnel.localAddress))
        refuseUpgrade(socket, 403, `${CODE_TRAILER}: ADDRESS_EXPOSED\r\n`)
      else if (server === undefined) refuseUpgrade(socket, subprotocol.startsWith('leastwise.') ? 503 : 400)
      else
        sockets.handleUpgrade(request, socket, head, (opened) => {
          tunnels.add(tunnel.once('close', () => tunnels.delete(tunnel)))
          tunnel.carry(opened)
          server.emit('connection', tunnel)
        })
    },
  })

  return {
    serve: (service, server) => {
      services.set(subprotocolOf(service), server.prependListener('secureConnection', copyTunnelAddresses))
      // The event is emitted manually, because an HTTPS server enforces its request timeouts only after `listening`.
      if (!server.listening) server.emit('listening')
    },
    attach: (server, { allowPublicAddress = mayExpose } = {}) => {
      const release = attached.get(server) ?? claimPath(server, createClaim(allowPublicAddress))
      if (release !== null) attached.set(server, release)
      return release !== null
    },
    close: async ({ graceMs }) => {
      for (const release of attached.values()) release()
      attached.clear()
      services.clear()
      await closeTunnels(tunnels, graceMs)
    },
  }
}
