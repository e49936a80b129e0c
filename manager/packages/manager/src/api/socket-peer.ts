// Finds the node at the other end of a socket of socket.io. The evidence is a TLS handshake inside that socket, so it
// needs no clock of the agent, and cannot be repeated.

import type { TLSSocket } from 'node:tls'
import { createDeadline, createNotifier, type JoinedSignal, joinSignals } from '@leastwise/base'
import { errorCodeOf, formatLabels, hasAllLabels, type NodeLabels } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { provenChainOf } from '@leastwise/mtls/tls/peers/kept-verification.ts'
import { type CheckedSocket, IDENTIFY_EVENT, type RequestPeer } from '@leastwise/peer'
import type { ServingManager } from '../startup/serving.ts'

// Limit: wait of `nodeOf` for the first sign of an agent. Beyond it: the result is `null`.
const FIRST_SIGN_MS = 3000
// Limit: wait of `nodeOf` for the certificate of an agent. Beyond it: the result is `null`.
const HANDSHAKE_MS = 20_000
const ASK_INTERVAL_MS = 500
/** A node whose handshakes fail this often in one call has no better certificate. */
const MAX_HANDSHAKES = 3

/** No later handshake changes these refusals. With any other, the node may have a newer certificate. */
const FINAL_CODES: ReadonlySet<string> = new Set([
  'EVICTIONS_STALE',
  'MANAGER_NOT_RUNNING',
  'PEER_DUPLICATED',
  'PEER_EVICTED',
  'PEER_WRONG_NODE',
])

export interface SocketPeer {
  /** Notes that an agent seems to be there. The result takes a finished handshake of the present connection. */
  readonly expectHandshake: () => (socket: TLSSocket) => void
  readonly find: () => Promise<RequestPeer | null>
}

interface SocketPeerOptions extends Pick<ServingManager, 'clock' | 'events' | 'peerOfChain'> {
  readonly labels: NodeLabels
  readonly closed: AbortSignal
}

/** What is known about one connection. A client socket has a new one after each reconnect. */
interface Connection {
  readonly over: AbortController
  /** For each signal of a certificate, one that also aborts with this connection. */
  readonly signals: WeakMap<AbortSignal, JoinedSignal>
  hasAgent: boolean
  handshakes: number
  newest: { readonly chain: readonly [Certificate, ...Certificate[]]; readonly at: number } | null
}

const createConnection = (): Connection => ({
  over: new AbortController(),
  signals: new WeakMap(),
  hasAgent: false,
  handshakes: 0,
  newest: null,
})

function endWithConnection(peer: RequestPeer, { over, signals }: Connection): RequestPeer {
  const joined = signals.get(peer.signal) ?? joinSignals(peer.signal, over.signal)
  signals.set(peer.signal, joined)
  const signal = { value: joined.signal, enumerable: true }
  return Object.defineProperties({}, { ...Object.getOwnPropertyDescriptors(peer), signal }) as RequestPeer
}

export function watchSocketPeer(socket: CheckedSocket, options: SocketPeerOptions): SocketPeer {
  const { clock, events, peerOfChain, labels, closed } = options
  const shown = createNotifier()
  let present = createConnection()
  socket.on('disconnect', () => {
    const { over } = present
    present = createConnection()
    over.abort(new Error('the socket has disconnected'))
  })

  /** Returns the peer, or the code of its refusal. */
  const judge = (connection: Connection): RequestPeer | string => {
    if (closed.aborted) return 'MANAGER_NOT_RUNNING'
    if (connection.over.signal.aborted || !socket.connected) return 'PEER_DISCONNECTED'
    if (connection.newest === null) return 'PEER_UNKNOWN'
    try {
      const peer = peerOfChain(connection.newest.chain, connection.newest.at)
      return hasAllLabels(peer.labels ?? {}, labels) ? endWithConnection(peer, connection) : 'PEER_WRONG_NODE'
    } catch (error) {
      return errorCodeOf(error) ?? 'INTERNAL'
    }
  }

  const awaitVerdict = async (connection: Connection): Promise<RequestPeer | string> => {
    const lastHandshake = connection.handshakes + MAX_HANDSHAKES
    using ended = joinSignals(closed, connection.over.signal)
    for (let waitedMs = 0; ; waitedMs += ASK_INTERVAL_MS) {
      const verdict = judge(connection)
      if (typeof verdict !== 'string' || FINAL_CODES.has(verdict) || ended.signal.aborted) return verdict
      if (waitedMs >= (connection.hasAgent ? HANDSHAKE_MS : FIRST_SIGN_MS)) return verdict
      if (connection.handshakes >= lastHandshake) return verdict
      // An agent usually connects by itself, so it is asked only after the first wait.
      if (connection.hasAgent && waitedMs > 0 && socket.connected) socket.emit(IDENTIFY_EVENT)
      using pause = createDeadline(ended.signal, ASK_INTERVAL_MS, clock)
      await shown.wait(pause.signal)
    }
  }

  return {
    expectHandshake: () => {
      const connection = present
      connection.hasAgent = true
      return (secured) => {
        const [leaf, ...issuers] = provenChainOf(secured) ?? []
        if (leaf === undefined) return
        connection.newest = { chain: [leaf, ...issuers], at: clock.now() }
        connection.handshakes += 1
        shown.notify()
      }
    },
    find: async () => {
      const verdict = await awaitVerdict(present)
      if (typeof verdict !== 'string') return verdict
      events.announce({ event: 'peer-refused', code: verdict, from: formatLabels(labels) })
      return null
    },
  }
}
