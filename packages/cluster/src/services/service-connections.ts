import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import type { PeerIdentity, Role } from '@leastwise/identity'
import { type DialOptions, type HotTls, hotTls, type OwnedHotTls, type TlsIdentity } from '@leastwise/identity/node'
import { asError, codeOf } from '../errors.ts'

/** The node at the other end of a connection. */
export interface Peer {
  readonly nodeId: string
  readonly role: Role
  /** Missing for a node without a zone. */
  readonly zone?: string
}

export function viewOf(peer: PeerIdentity | null): Peer | null {
  if (peer === null) return null
  const { nodeId, role, zone } = peer
  return zone === undefined ? { nodeId, role } : { nodeId, role, zone }
}

/** `drain`: the connection was valid when it began, and only a renewal or a planned rotation has outdated it. */
export type Verdict = 'drain' | 'stay'

/** Judges one connection. What a method throws ends the connection. */
export interface Judge {
  /** Proves who is there; null for a peer without a certificate. */
  readonly identify: (socket: TLSSocket) => PeerIdentity | null
  /** Called after the handshake, and again when trust, members or evictions change. */
  readonly judge: (socket: TLSSocket, peer: PeerIdentity) => Verdict
}

/** Called when a connection begins, before its handshake. */
export type Door = () => Judge

/** Tells of a connection that was refused or cut. */
export type Refuse = (error: unknown, address: string, found: PeerIdentity | null) => void

/** The TLS of one server or callee. */
export interface Guarded {
  readonly hot: HotTls
  /** As {@link HotTls.serve}. The function that it returns also forgets this TLS. */
  readonly serve: (server: Server) => () => void
}

/** All connections between services that one node or manager has. */
export interface ServiceConnections {
  /** One for each rule, so that no connection is ever judged by another one's. `check` throws to refuse a peer. */
  readonly guardedBy: (check: (peer: PeerIdentity | null) => void, refused: Refuse) => Guarded
  /** Takes the socket, or the proxy behind which HTTP/2 hides it. */
  readonly peerOn: (socket: object | undefined) => Peer | null
  /** A new certificate drains the connections of the former one. */
  readonly update: (identity: TlsIdentity) => void
  /** Judges every open connection again. Returns how many were cut. */
  readonly recheck: () => number
  /** Cuts all connections. From now on every request fails with this error, and every caller is refused. */
  readonly end: (reason: Error) => void
  /** The reason that was given to `end`; null before. */
  readonly ended: () => Error | null
}

/**
 * An evicted node leaves its peers this long to cut their connections with it, in milliseconds. They hear of the eviction
 * at about the same time, and a connection that was closed before gives them no event.
 */
const PEERS_FIRST_MS = 2000

export function createServiceConnections(first: TlsIdentity, door: Door): ServiceConnections {
  let identity = first
  let ended: Error | null = null
  const all = new Set<OwnedHotTls>()
  /** The connections of nodes. Each function judges its connection again, and returns true when it has cut it. */
  const open = new Map<TLSSocket, () => boolean>()
  const anonymous = new Set<TLSSocket>()
  // On the socket itself, which the proxy of HTTP/2 shows. Each identity knows only the peers that it has admitted.
  const place = Symbol('peer')

  const guardedBy: ServiceConnections['guardedBy'] = (check, refused) => {
    const begun = new WeakMap<object, Judge>()
    const watch = (socket: TLSSocket, peer: PeerIdentity, { judge }: Judge): void => {
      const address = socket.remoteAddress ?? ''
      socket.once('close', () => open.delete(socket))
      open.set(socket, () => {
        try {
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
      // A server has seen the TCP socket below this one.
      const rules = begun.get(socket) ?? begun.get(Reflect.get(socket, '_parent') as object) ?? door()
      const address = socket.remoteAddress ?? ''
      let peer: PeerIdentity | null = null
      try {
        if (ended !== null) throw ended
        peer = rules.identify(socket)
        const verdict = peer === null ? 'stay' : rules.judge(socket, peer)
        check(peer)
        if (verdict === 'drain') hot.finish(socket)
      } catch (error) {
        refused(error, address, peer)
        throw error
      }
      Object.defineProperty(socket, place, { value: viewOf(peer) })
      if (socket.destroyed) return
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
        return () => {
          leave()
          server.off('connection', begin)
          all.delete(hot)
        }
      },
    }
  }

  return {
    guardedBy,
    peerOn: (socket) => (socket as { readonly [place]?: Peer | null } | undefined)?.[place] ?? null,
    update: (next) => {
      identity = next
      for (const hot of all) hot.update(next)
    },
    recheck: () => [...open.values()].filter((judgeAgain) => judgeAgain()).length,
    end: (reason) => {
      ended = reason
      const cutAll = (): void => {
        for (const hot of all) hot.cut(reason)
      }
      for (const socket of anonymous) socket.destroy()
      if (codeOf(reason) === 'NODE_EVICTED') setTimeout(cutAll, PEERS_FIRST_MS).unref()
      else cutAll()
    },
    ended: () => ended,
  }
}

/** Trusted roots, and what belongs to them, as they change. */
export interface ChangingTrust<Trust> {
  /** The same object for as long as trust stays the same. */
  readonly present: () => Trust
  /** True when the last root that left did so by a planned rotation. False when its key was exposed. */
  readonly formerRootsDrain: () => boolean
}

/**
 * Verifies one connection by the present trust. After a planned rotation it falls back to the last trust that the
 * connection began or passed with, and the verdict is `drain`.
 */
export function trustOfConnection<Trust>({ present, formerRootsDrain }: ChangingTrust<Trust>) {
  let known = present()
  return <Result>(verify: (trust: Trust) => Result): { readonly result: Result; readonly verdict: Verdict } => {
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
