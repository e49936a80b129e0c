import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer, type Server } from 'node:https'
import type { Socket } from 'node:net'
import type { TlsOptions } from 'node:tls'
import { toPublicError } from '@leastwise/contract'
import { DEFAULT_SERVER_LIMITS, shareConnections } from '@leastwise/swarm/node/internal'
import type { JobLogin } from './job-login.ts'
import { answerOperatorRequest, MAX_HEADER_BYTES } from './operator-server.ts'

/** Options of {@link createOperatorPort}. */
export interface OperatorPortOptions {
  /** Returns the id of a connection's operator. Throws if the caller is not an active operator. */
  readonly identify: (socket: Socket) => string
  /** Called once for each connection that is refused. */
  readonly onRefused: (address: string, code: string, socket: Socket) => void
  readonly onRequest: (operatorId: string, request: IncomingMessage, response: ServerResponse) => void
  /** While it is open, a caller without a certificate can send one of its requests. */
  readonly login?: JobLogin
  readonly times?: typeof OPERATOR_TIMEOUTS
}

/**
 * The connection limits of the operator port. The limits are low because there are few operators. Each command uses one
 * connection.
 */
const CONNECTION_LIMITS = {
  // Limit: connections to the port for operators. Beyond it: an unauthenticated one is closed.
  maxConnections: 1024,
  // Limit: callers that are not known yet, from one address to the port for operators. Beyond it: one makes room.
  maxConnectionsPerAddress: 512,
  // Limit: connections of one operator. Beyond it: the oldest goes.
  maxConnectionsPerPeer: 64,
}

const OPERATOR_TIMEOUTS = {
  handshakeMs: DEFAULT_SERVER_LIMITS.handshakeTimeoutMs,
  firstCallMs: DEFAULT_SERVER_LIMITS.firstCallTimeoutMs,
  // Limit: time for a request to arrive, from an operator. Beyond it: the connection is closed.
  requestMs: 60_000,
}

// Limit: request of a CI job for its identity. Beyond it: the connection is closed.
const MAX_LOGIN_BYTES = 32_768

// Limit: pipelined requests that wait on one connection of an operator.
// Allowed: `MAX_WAITING_REQUESTS`; only the first may have a long URL or long headers.
// Beyond it: the connection is closed.
const MAX_WAITING_REQUESTS = 16

const waitingRequests = new WeakMap<Socket, number>()

const hasLongHead = ({ url = '', rawHeaders }: IncomingMessage): boolean =>
  rawHeaders.reduce((size, text) => size + text.length, url.length) > DEFAULT_SERVER_LIMITS.maxHeaderBytes

/** Node starts pipelined requests at once, and does not end their responses when the connection closes. */
function inTurn(socket: Socket, response: ServerResponse, start: () => void): void {
  const waiting = waitingRequests.get(socket) ?? 0
  if (response.socket !== null) start()
  else if (waiting === MAX_WAITING_REQUESTS || (waiting > 0 && hasLongHead(response.req))) socket.destroy()
  else {
    waitingRequests.set(socket, waiting + 1)
    response.once('socket', () => {
      waitingRequests.set(socket, (waitingRequests.get(socket) ?? 1) - 1)
      start()
    })
  }
}

/** The idle time after which TCP sends a keep-alive probe, as on the port for nodes. */
const KEEP_ALIVE_MS = 30_000

/** Limits the connections, and lets `closeAllConnections` cut all of them. */
function manageConnections(server: Server, identify: OperatorPortOptions['identify']): void {
  shareConnections(server, { ...CONNECTION_LIMITS, nameOf: identify })
  // Node's own method misses a connection in its handshake, which could then send requests after the stop.
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => sockets.add(socket.once('close', () => sockets.delete(socket))))
  const closeHttpConnections = server.closeAllConnections.bind(server)
  server.closeAllConnections = () => {
    closeHttpConnections()
    for (const socket of sockets) socket.destroy()
  }
}

/**
 * Creates the HTTPS server for remote operators. The server enforces the connection limits, and forwards only the
 * requests of operators.
 */
export function createOperatorPort(
  tls: TlsOptions,
  { identify, onRefused, onRequest, login, times = OPERATOR_TIMEOUTS }: OperatorPortOptions,
): Server {
  const server = createServer({
    ...tls,
    // The listener for `secureConnection` closes the connections that TLS has not authorized.
    ...(login && { rejectUnauthorized: false }),
    ALPNProtocols: ['http/1.1'],
    maxHeaderSize: MAX_HEADER_BYTES,
    handshakeTimeout: times.handshakeMs,
    requestTimeout: times.requestMs,
    // Node.js checks for timed-out requests only at this interval.
    connectionsCheckingInterval: Math.ceil(times.requestMs / 60),
    keepAlive: true,
    keepAliveInitialDelay: KEEP_ALIVE_MS,
  })
  manageConnections(server, identify)
  const firstCalls = new WeakMap<Socket, NodeJS.Timeout>()
  const refused = new WeakSet<Socket>()
  const anonymous = new WeakSet<Socket>()

  /** Marks the connection as refused, and returns the body of the refusal. */
  const refuse = (socket: Socket, error: unknown): string => {
    refused.add(socket)
    // No more data is passed to the HTTP parser. The remaining data is discarded, so that the caller can finish sending
    // and read the refusal.
    socket.removeAllListeners('data').on('data', () => undefined)
    const face = toPublicError(error)
    onRefused(socket.remoteAddress ?? '', face.code, socket)
    return JSON.stringify({ error: face })
  }

  /**
   * Applies the default header size limit to callers that are not operators. The server's own limit is much larger,
   * because operators may send large headers. Nodes and removed operators also pass the TLS handshake, and must not get
   * the larger limit.
   */
  const limitStranger = (socket: Socket): void => {
    let size = 0
    socket.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (anonymous.has(socket)) {
        if (size > MAX_LOGIN_BYTES) socket.destroy()
        return
      }
      if (size <= DEFAULT_SERVER_LIMITS.maxHeaderBytes || refused.has(socket)) return
      try {
        identify(socket)
      } catch (error) {
        const body = refuse(socket, error)
        const head = `content-type: application/json\r\nconnection: close\r\ncontent-length: ${Buffer.byteLength(body)}`
        socket.end(`HTTP/1.1 403 Forbidden\r\n${head}\r\n\r\n${body}`)
      }
    })
  }

  server.on('secureConnection', (socket) => {
    if (login !== undefined && !socket.authorized) {
      // `getPeerX509Certificate` is not used, because it leaks each issuer that the client has sent.
      if (socket.destroyed || !login.isOpen() || 'raw' in Object(socket.getPeerCertificate())) {
        socket.destroy()
        return
      }
      anonymous.add(socket)
    }
    const late = setTimeout(() => socket.destroy(), times.firstCallMs)
    firstCalls.set(socket, late)
    socket.once('close', () => {
      clearTimeout(late)
    })
    try {
      identify(socket)
    } catch {
      limitStranger(socket)
    }
  })
  server.on('request', (request, response) => {
    const { socket } = request
    if (refused.has(socket)) return
    if (anonymous.has(socket) && login?.find((request.url ?? '').slice(1)) !== undefined) {
      // The connection gets no second request, and keeps the time limit of a stranger.
      refused.add(socket)
      response.setHeader('connection', 'close')
      void answerOperatorRequest(request, response, login.find, { isLocal: false })
      return
    }
    let operatorId: string
    try {
      operatorId = identify(socket)
    } catch (error) {
      response.writeHead(403, { 'content-type': 'application/json', connection: 'close' })
      response.end(refuse(socket, error), () => socket.destroy())
      return
    }
    clearTimeout(firstCalls.get(socket))
    inTurn(socket, response, () => onRequest(operatorId, request, response))
  })
  return server
}
