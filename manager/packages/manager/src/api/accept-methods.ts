import type { Duplex } from 'node:stream'
import { formatLabels, hasAllLabels, type NodeLabels, parseNodeLabels, validateOptions } from '@leastwise/contract'
import type { ManagerCalls } from '@leastwise/operator'
import {
  type ChallengeAnswer,
  carryStreams,
  challengeUrlOf,
  checkSocket,
  type EventSocket,
  onOwnEvent,
  PROOF_HEADER,
  PROVE_EVENT,
  type RequestPeer,
} from '@leastwise/peer'
import type { ServingManager } from '../startup/serving.ts'
import { type SocketPeer, watchSocketPeer } from './socket-peer.ts'

/** The methods of a manager for agents that use the application's own connections. */
export interface AcceptMethods {
  /**
   * Serves an agent on the other end of a stream from its option `connect`. The stream carries only mutual TLS, and has
   * the same limits as a connection to the port. The manager destroys it at its end, or at once if the manager is closed.
   *
   * @param options - `address` names the caller in events, and in the limit for one address. The default is the stream's
   * `remoteAddress`, or `stream`.
   */
  readonly accept: (stream: Duplex, options?: { readonly address?: string }) => void
  /**
   * Serves the agent of `openDialedAgent` on a socket of socket.io, also after each reconnect. Call it once, directly
   * after `io(url)`, or in the event `connection` of a server.
   *
   * @param options - `labels` are those of this agent's join token, such as `{ url }`. The manager proves itself only to
   * a node that has them. Give each agent its own labels, so that none can get a proof for another.
   */
  readonly acceptSocket: (socket: EventSocket, options: { readonly labels: NodeLabels }) => void
  /**
   * Returns the node at the other end of a socket of `acceptSocket`, or null. The node must be a member, and have the
   * socket's labels. The agent answers only after its `join` or `managerOf` for that socket. The event `peer-refused`
   * has the cause of a null.
   *
   * The result holds for the present connection: its `signal` aborts at a disconnect, and at the node's eviction. A
   * relay that passes all events to the real agent is not noticed.
   *
   * @throws TypeError if this manager has not accepted the socket.
   */
  readonly nodeOf: (socket: EventSocket) => Promise<RequestPeer | null>
}

const isPlainWord = (value: unknown): value is string => typeof value === 'string' && /^[\w-]{16,64}$/.test(value)

const acceptedSockets = new WeakSet<EventSocket>()

export function createAcceptMethods(
  manager: Pick<ManagerCalls, 'nodes'> & Pick<ServingManager, 'accept' | 'clock' | 'events' | 'http' | 'peerOfChain'>,
  closed: AbortSignal,
): AcceptMethods {
  const { accept, events, http, nodes } = manager
  const peers = new WeakMap<EventSocket, SocketPeer>()
  const prove = async (labels: NodeLabels, id: unknown, challenge: unknown): Promise<ChallengeAnswer> => {
    if (!isPlainWord(id) || !isPlainWord(challenge)) return null
    const node = nodes.list({ id }).find((listed) => listed.id === id)
    if (node !== undefined && !hasAllLabels(node.labels ?? {}, labels)) {
      events.announce({ event: 'peer-refused', code: 'PEER_WRONG_NODE', from: formatLabels(labels) })
      return null
    }
    const url = challengeUrlOf(id, challenge, node === undefined)
    const proof = (await http.headers({ method: 'GET', url }))[PROOF_HEADER] ?? ''
    return node === undefined ? { removed: proof } : proof
  }
  return {
    accept: (stream, options = {}) => {
      accept(stream, validateOptions('accept', options, { address: 'a string?' }).address)
    },
    acceptSocket: (given, options) => {
      const socket = checkSocket('acceptSocket', given)
      const labels = parseNodeLabels(validateOptions('acceptSocket', options, { labels: 'strings by names' }).labels)
      if (labels === undefined) throw new TypeError("acceptSocket: labels is empty; give those of the agent's token")
      if (acceptedSockets.has(given))
        throw new TypeError(
          'acceptSocket: this socket was accepted before; give it once, not at each reconnect, and give a new manager a new socket',
        )
      acceptedSockets.add(given)
      const peer = watchSocketPeer(socket, { ...manager, labels, closed })
      peers.set(given, peer)
      carryStreams(socket, (stream) => accept(stream, formatLabels(labels), peer.expectHandshake()))
      let isProving = false
      onOwnEvent(socket, PROVE_EVENT, (id, challenge, answer) => {
        if (isProving || typeof answer !== 'function') return
        isProving = true
        void prove(labels, id, challenge)
          .catch(() => null)
          .then((proof) => {
            if (proof !== null) peer.expectHandshake()
            // A flood of challenges costs at most one signature in a turn of the event loop.
            setImmediate(() => {
              isProving = false
              Reflect.apply(answer, undefined, [proof])
            })
          })
      })
    },
    nodeOf: async (socket) => {
      checkSocket('nodeOf', socket)
      const peer = peers.get(socket)
      if (peer === undefined)
        throw new TypeError('nodeOf: this manager does not know the socket; call acceptSocket first')
      return await peer.find()
    },
  }
}
