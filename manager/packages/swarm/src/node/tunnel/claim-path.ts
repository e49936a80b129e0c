import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import type { Duplex } from 'node:stream'

/** A path of an HTTP server whose requests are handled here, before the server's own listeners see them. */
export interface PathClaim {
  /** The claimed paths. Two claims on one server cannot have a path in common. */
  readonly paths: readonly string[]
  readonly matches: (request: IncomingMessage) => boolean
  readonly onUpgrade: (request: IncomingMessage, socket: Duplex, head: Buffer) => void
  readonly onRequest: (response: ServerResponse) => void
  /**
   * Gets each upgrade that matches in the first seconds after the release of the path, unless the path is claimed
   * again. Returns false to leave the upgrade to the server's listeners.
   */
  readonly onLateUpgrade: (request: IncomingMessage, socket: Duplex) => boolean
}

/** An HTTP server with Node's `shouldUpgradeCallback`, which decides whether a request is an upgrade. */
type HttpServer = Server & { shouldUpgradeCallback?: (request: IncomingMessage) => boolean }

const claimsByServer = new WeakMap<Server, Set<PathClaim>>()

/** The key is global, so that a claim by another copy of this module also replaces a released claim. */
const RELEASED = Symbol.for('leastwise.releasedPathClaims')

const releasedClaimsOf = (server: Server & { [RELEASED]?: Set<PathClaim> }): Set<PathClaim> =>
  (server[RELEASED] ??= new Set())

// Limit: time for which a closed manager refuses tunnels on the application's server.
// Beyond it: the application gets them, and can forward them.
const LATE_UPGRADE_MS = 10_000
const UNANSWERED_CHECK_MS = 1000

/**
 * Destroys a socket if its client leaves or its server stops before the application has answered. An application may
 * ignore an upgrade for a path that it does not know. Each dial would then leak a socket, and the server never stop.
 */
function destroyIfNeverAnswered(server: Server, { socket }: IncomingMessage): void {
  const [{ bytesWritten }, wasListening] = [socket, server.listening]
  // Node.js removes its own listener at an upgrade, so a reset would end the process.
  socket.on('error', () => undefined)
  const timer = setInterval(() => {
    if (socket.destroyed || socket.bytesWritten !== bytesWritten) clearInterval(timer)
    else if (socket.readableEnded || (wasListening && !server.listening)) socket.destroy()
  }, UNANSWERED_CHECK_MS).unref()
}

/** A server that closes with its manager must not get its nodes. One that goes on may forward them to a successor. */
function toReleasedClaim(server: Server, claim: PathClaim): PathClaim {
  const end = performance.now() + LATE_UPGRADE_MS
  return {
    ...claim,
    onLateUpgrade: (request, socket) => {
      if (performance.now() < end) return claim.onLateUpgrade(request, socket)
      destroyIfNeverAnswered(server, request)
      return false
    },
  }
}

/** An empty listener. Node emits `upgrade` only if the event has a listener. */
const emptyUpgradeListener = (): void => undefined

/**
 * Lets the server parse an upgrade request again, as an ordinary request. A server without an `upgrade` listener also
 * treats such a request as ordinary. This matters because some clients offer `Upgrade: h2c` with every request.
 */
function declineUpgrade(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const { method = '', url = '', httpVersion, rawHeaders } = request
  const headers = rawHeaders.flatMap((name, at) =>
    at % 2 === 1 || /^(?:proxy-)?connection\s*$/i.test(name) ? [] : [`${name}: ${rawHeaders[at + 1] ?? ''}`],
  )
  // Node.js may have dropped headers that exceeded its limit, so the rebuilt request may be incomplete. `Connection:
  // close` ensures that no further request is read from this connection.
  const lines = [`${method} ${url} HTTP/${httpVersion}`, 'Connection: close', ...headers, '', '']
  socket.unshift(Buffer.concat([Buffer.from(lines.join('\r\n'), 'latin1'), head]))
  server.emit('encrypted' in socket ? 'secureConnection' : 'connection', socket)
}

/**
 * Intercepts the server's events for the claimed paths. An ordinary listener is not enough: all listeners get each
 * event, and WebSocket libraries answer or close upgrades for paths that they do not know.
 */
function interceptServerEvents(server: HttpServer): Set<PathClaim> {
  const claims = new Set<PathClaim>()
  const claimOf = (request: IncomingMessage): PathClaim | undefined =>
    [...claims].find(({ matches }) => matches(request))
  const emit = server.emit.bind(server) as (event: string | symbol, ...values: unknown[]) => boolean
  const shouldUpgrade = server.shouldUpgradeCallback?.bind(server)

  const take = (event: 'request' | 'upgrade', values: readonly unknown[]): boolean => {
    const [request, socket, head] = values as [IncomingMessage, Duplex, Buffer]
    const claim = claimOf(request)
    if (event === 'request') claim?.onRequest(values[1] as ServerResponse)
    else claim?.onUpgrade(request, socket, head)
    if (claim !== undefined) return true
    if (event === 'request' || server.listeners('upgrade').some((listener) => listener !== emptyUpgradeListener))
      return false
    if (shouldUpgrade === undefined) declineUpgrade(server, request, socket, head)
    else socket.destroy()
    return true
  }
  const takeLate = (values: readonly unknown[]): boolean => {
    const [request, socket] = values as [IncomingMessage, Duplex]
    return [...releasedClaimsOf(server)].some((claim) => claim.matches(request) && claim.onLateUpgrade(request, socket))
  }
  server.emit = (event: string | symbol, ...values: unknown[]): boolean =>
    (claims.size > 0 && (event === 'request' || event === 'upgrade') && take(event, values)) ||
    (event === 'upgrade' && takeLate(values)) ||
    emit(event, ...values)

  if (shouldUpgrade !== undefined)
    server.shouldUpgradeCallback = (request) => {
      if (claims.size === 0) return shouldUpgrade(request)
      // The default callback counts the `upgrade` listeners. This module's listener is removed during the call, so that
      // only the application's listeners are counted.
      server.off('upgrade', emptyUpgradeListener)
      try {
        return claimOf(request) !== undefined || shouldUpgrade(request)
      } finally {
        server.on('upgrade', emptyUpgradeListener)
      }
    }
  claimsByServer.set(server, claims)
  return claims
}

/** Claims a path on a server. Returns a function that releases the path, or null if the path is already claimed. */
export function claimPath(server: Server, claim: PathClaim): (() => void) | null {
  const claims = claimsByServer.get(server) ?? interceptServerEvents(server)
  const released = releasedClaimsOf(server)
  const overlaps = ({ paths }: PathClaim): boolean => paths.some((path) => claim.paths.includes(path))
  if ([...claims].some(overlaps)) return null
  for (const former of released) if (overlaps(former)) released.delete(former)
  if (claims.size === 0) server.on('upgrade', emptyUpgradeListener)
  claims.add(claim)
  return () => {
    claims.delete(claim)
    released.add(toReleasedClaim(server, claim))
    if (claims.size === 0) server.off('upgrade', emptyUpgradeListener)
  }
}
