import type { Http2Session } from 'node:http2'
import type { Server as HttpsServer } from 'node:https'
import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import { checkNoInheritedZone, copySettings, lendFields, readField } from '@leastwise/base'
import { asError, errorCodeOf, type NodeLabels } from '@leastwise/contract'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import type { TlsIdentity } from '@leastwise/mtls/tls/options/tls-options.ts'
import { hotTls } from '@leastwise/mtls/tls/renewal/hot-tls.ts'
import type { DialOptions, HotTls, OwnedHotTls } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
import { underlyingSocketOf } from '../private-fields.ts'
import { createEndlessStreams } from './endless-streams.ts'

/** The node at the other end of a connection. */
export interface Peer {
  readonly nodeId: string
  readonly role: Role
  /** The node's zone. Absent for a node without a zone. */
  readonly zone?: string
  /**
   * The node's current labels. Only a manager knows them: at a manager this is always an object, and at a node it is
   * absent.
   */
  readonly labels?: NodeLabels
}

/** Adds to a peer what only a manager knows about that node. */
export type CompletePeer = (peer: Peer | null) => Peer | null

export function toPublicPeer(peer: PeerIdentity | null): Peer | null {
  if (peer !== null) checkNoInheritedZone()
  return toReportedPeer(peer)
}

/** It never throws, because a failed report of one refusal would leave the other refused connections open. */
export function toReportedPeer(peer: PeerIdentity | null): Peer | null {
  if (peer === null) return null
  const [{ nodeId, role }, zone] = [peer, readField(peer, 'zone')]
  return zone === undefined ? { nodeId, role } : { nodeId, role, zone }
}

/**
 * The result of checking an open connection. `drain` means that the connection may finish its requests and is then
 * closed. This applies to a connection that was valid when it opened, and is outdated only because of a certificate
 * renewal or a planned root rotation.
 */
export type ConnectionVerdict = 'drain' | 'stay'

/** Verifies one connection. If a method throws, the connection is closed. */
export interface ConnectionVerifier {
  /** Authenticates the peer. Returns null for a peer without a certificate. */
  readonly identify: (socket: TLSSocket) => PeerIdentity | null
  /** Checks the peer after the handshake, and again when the trusted roots, the members or the evictions change. */
  readonly judge: (socket: TLSSocket, peer: PeerIdentity) => ConnectionVerdict
}

/** Creates the verifier for a connection. It is called when the connection begins, before the handshake. */
export type CreateConnectionVerifier = () => ConnectionVerifier

/** Throws to refuse the peer of a new connection. */
export type PeerCheck = (peer: PeerIdentity | null, socket: TLSSocket) => void

/** Reports a connection that was refused, or that was closed because its peer is no longer authorized. */
export type ReportRefusal = (error: unknown, address: string, found: PeerIdentity | null) => void

/** The TLS configuration of one server, or of all clients that call one target (a zone or a role). */
export interface PeerCheckedTls {
  readonly hot: HotTls
  /** Like {@link HotTls.serve}. The returned function also unregisters this TLS configuration. */
  readonly serve: (server: Server) => () => void
}

/** Tracks all service-to-service connections of one node or manager. */
export interface ServiceConnections {
  /**
   * Creates a separate TLS configuration for each `check`, so that each connection is verified only by its own `check`.
   * `check` throws to refuse a peer.
   */
  readonly guardedBy: (check: PeerCheck, refused: ReportRefusal) => PeerCheckedTls
  /**
   * Returns the peer of a connection. The argument is a socket, or the proxy object that HTTP/2 uses instead of the
   * socket.
   */
  readonly peerOn: (socket: object | undefined) => Peer | null
  /** Switches to a new identity. Connections with the former certificate finish their requests and are then closed. */
  readonly update: (identity: TlsIdentity) => void
  /**
   * Verifies every open connection again. Returns the number of connections that were closed as a result.
   *
   * @param changed - The ids of the nodes for which the program's `admit` is called again, too.
   */
  readonly recheck: (changed?: ReadonlySet<string>) => number
  /**
   * Ends all connections: they drain, unless the node was evicted. From now on every new request fails with this error,
   * and every caller is refused.
   */
  readonly end: (reason: Error) => void
  /** Returns the reason that was passed to `end`; null before that call. */
  readonly ended: () => Error | null
}

/**
 * How long an evicted node waits before it closes its connections. The peers learn of the eviction at about the same
 * time, and should close the connections first. A peer emits no refusal event for a connection that is already closed.
 */
const EVICTION_CLOSE_DELAY_MS = 2000

/** How long open requests may take after a node or manager was closed. It hears of no eviction during this time. */
const CLOSE_DRAIN_MS = 30_000

/** Keeps a function for each open connection, which asks that connection to end after its requests. */
function createFinishers() {
  const finishers = new Set<() => void>()
  let onAllClosed = (): void => undefined
  return {
    add: (socket: TLSSocket, finish: () => void): void => {
      finishers.add(finish)
      socket.once('close', () => {
        finishers.delete(finish)
        if (finishers.size === 0) onAllClosed()
      })
    },
    finishAll: (): void => {
      for (const finish of finishers) finish()
    },
    whenAllClosed: (listener: () => void): void => {
      onAllClosed = listener
      if (finishers.size === 0) listener()
    },
  }
}

export function createServiceConnections(
  first: TlsIdentity,
  door: CreateConnectionVerifier,
  complete: CompletePeer = (peer) => peer,
): ServiceConnections {
  let identity = first
  let ended: Error | null = null
  const all = new Set<OwnedHotTls>()
  /**
   * The open connections to other nodes. Each value is a function that verifies the connection again, and returns true
   * if the connection was closed as a result.
   */
  const open = new Map<TLSSocket, (changed?: ReadonlySet<string>) => boolean>()
  const anonymous = new Set<TLSSocket>()
  const endless = createEndlessStreams()
  const finishers = createFinishers()
  /** For each server, a function that makes its open connections refuse further requests. */
  const requestStoppers = new Set<() => void>()
  // The symbol under which the peer is stored on the socket. A property of the socket is also visible through the
  // HTTP/2 proxy object. Each node or manager has its own symbol, and so sees only the peers that it has admitted.
  const place = Symbol('peer')

  const guardedBy: ServiceConnections['guardedBy'] = (check, refused) => {
    const begun = new WeakMap<object, ConnectionVerifier>()
    const watch = (socket: TLSSocket, peer: PeerIdentity, { judge }: ConnectionVerifier): void => {
      const address = socket.remoteAddress ?? ''
      socket.once('close', () => open.delete(socket))
      open.set(socket, (changed) => {
        try {
          if (changed?.has(peer.nodeId) === true) check(peer, socket)
          if (!socket.destroyed && judge(socket, peer) === 'drain') hot.finish(socket)
          return false
        } catch (error) {
          open.delete(socket)
          hot.cut(asError(error), socket)
          refused(error, address, peer)
          return true
        }
      })
    }
    const admit = (socket: TLSSocket): void => {
      // On a server, the connection was registered under the underlying TCP socket, not under the TLS socket.
      const rules = begun.get(socket) ?? begun.get(underlyingSocketOf(socket) ?? socket) ?? door()
      const address = socket.remoteAddress ?? ''
      let peer: PeerIdentity | null = null
      try {
        if (ended !== null) throw ended
        peer = rules.identify(socket)
        const verdict = peer === null ? 'stay' : rules.judge(socket, peer)
        check(peer, socket)
        if (verdict === 'drain') hot.finish(socket)
      } catch (error) {
        refused(error, address, peer)
        throw error
      }
      Object.defineProperty(socket, place, { value: complete(toPublicPeer(peer)) })
      if (socket.destroyed) return
      finishers.add(socket, () => hot.finish(socket))
      endless.addSocket(socket)
      if (peer === null) anonymous.add(socket.once('close', () => anonymous.delete(socket)))
      else watch(socket, peer, rules)
    }
    const hot = hotTls(identity, { admit, drains: true })
    all.add(hot)
    const begin = <Begun extends Socket>(socket: Begun): Begun => {
      begun.set(socket, door())
      return socket
    }
    const { dial } = hot
    return {
      hot: Object.assign(hot, { dial: (where: DialOptions) => begin(dial(where)) }),
      serve: (server) => {
        const leave = hot.serve(server)
        server.prependListener('connection', begin)
        const sessions = new Set<Http2Session>()
        const track = (session: Http2Session): void => {
          sessions.add(session.once('close', () => sessions.delete(session)))
          endless.addSession(session)
        }
        const stopRequests = (): void => {
          ;(server as Partial<HttpsServer>).closeIdleConnections?.()
          for (const session of sessions) session.close()
        }
        server.on('session', track)
        requestStoppers.add(stopRequests)
        return () => {
          leave()
          server.off('session', track)
          requestStoppers.delete(stopRequests)
          server.off('connection', begin)
          all.delete(hot)
        }
      },
    }
  }

  return {
    guardedBy,
    peerOn: (socket) => lendFields((socket as { [place]?: Peer | null } | undefined)?.[place] ?? null, copySettings),
    update: (next) => {
      identity = next
      for (const hot of all) hot.update(next)
    },
    recheck: (changed) => [...open.values()].filter((judgeAgain) => judgeAgain(changed)).length,
    end: (reason) => {
      ended = reason
      const stopCutting = endless.cutSoon()
      const cutAll = (): void => {
        stopCutting()
        clearTimeout(late)
        for (const hot of all) hot.cut(reason)
      }
      const isEvicted = errorCodeOf(reason) === 'NODE_EVICTED'
      if (isEvicted) for (const socket of anonymous) socket.destroy()
      else {
        for (const stopRequests of requestStoppers) stopRequests()
        finishers.finishAll()
      }
      const late = setTimeout(cutAll, isEvicted ? EVICTION_CLOSE_DELAY_MS : CLOSE_DRAIN_MS).unref()
      finishers.whenAllClosed(cutAll)
    },
    ended: () => ended,
  }
}

/** The trusted roots and related data, which can change. */
export interface CurrentTrustProvider<Trust> {
  /** Returns the current trusted roots and related data. The result is the same object until that data changes. */
  readonly present: () => Trust
  /**
   * True if the most recently removed root was removed by a planned rotation. False if it was removed because its key
   * was exposed.
   */
  readonly formerRootsDrain: () => boolean
}

/**
 * Verifies one connection against the current trusted roots. After a planned root rotation, a connection that fails is
 * checked a second time. The second check uses the roots of the connection's last successful check, or else the roots
 * from when the connection opened. If the second check passes, the verdict is `drain`.
 */
export function createConnectionTrustCheck<Trust>({ present, formerRootsDrain }: CurrentTrustProvider<Trust>) {
  let known = present()
  return <Result>(
    verify: (trust: Trust) => Result,
  ): { readonly result: Result; readonly verdict: ConnectionVerdict } => {
    const trust = present()
    try {
      const result = verify(trust)
      known = trust
      return { result, verdict: 'stay' }
    } catch (error) {
      if (known === trust || !formerRootsDrain()) throw error
      return { result: verify(known), verdict: 'drain' }
    }
  }
}
