// Bounds the memory that a faulty node can take by not reading its responses.
//
// A response counts only while it waits for its client. A request that waits for this server never counts, so a slow
// store or signer cuts nobody. A hostile member can still send bursts on many connections, and needs an eviction.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

// Limit: responses of the routes of `serveHttps` that one node leaves unread, or asks for ahead.
// Beyond it: the connection of the oldest is cut.
const MAX_UNREAD = 16
/** A response counts as unread after this time. It is real time, even with a clock for tests, as on the network. */
const UNREAD_AFTER_MS = 5000

interface UnreadResponses {
  /** Counts a response that is queued behind an earlier one on its connection. */
  readonly count: (response: ServerResponse) => void
  /** Counts a response that was just sent, unless its client reads it in time. */
  readonly countIfLate: (response: ServerResponse) => void
}

const isPending = (response: ServerResponse): boolean => !response.destroyed && !response.req.socket.destroyed

export function trackUnread(
  peerOf: (request: IncomingMessage) => { readonly nodeId: string },
  warn: (reason: string) => void,
): UnreadResponses {
  /** Each set has its oldest response first. */
  const responsesByNode = new Map<string, Set<ServerResponse>>()
  const watchedSockets = new WeakSet<Socket>()

  const nodeIdOf = (request: IncomingMessage): string | null => {
    try {
      return peerOf(request).nodeId
    } catch {
      return null
    }
  }
  const dropEndedResponses = (nodeId: string): void => {
    const responses = responsesByNode.get(nodeId) ?? new Set()
    for (const response of responses) if (!isPending(response)) responses.delete(response)
    if (responses.size === 0) responsesByNode.delete(nodeId)
  }
  /** Forgets a node's responses when their connection ends, because a queued response then emits no `close`. */
  const watchSocket = (socket: Socket, nodeId: string): void => {
    if (watchedSockets.has(socket)) return
    watchedSockets.add(socket)
    socket.once('close', () => dropEndedResponses(nodeId))
  }
  const count = (response: ServerResponse): void => {
    const nodeId = nodeIdOf(response.req)
    // A client that is no member gets only short responses.
    if (nodeId === null) return
    watchSocket(response.req.socket, nodeId)
    const responses = responsesByNode.get(nodeId) ?? new Set()
    responses.add(response)
    responsesByNode.set(nodeId, responses)
    dropEndedResponses(nodeId)
    if (responses.size <= MAX_UNREAD) return
    const [oldestResponse] = responses
    oldestResponse?.req.socket.destroy()
    warn(`the node ${nodeId} does not read its responses; repair or evict it`)
  }
  return {
    count,
    countIfLate: (response) => {
      if (response.destroyed) return
      const timer = setTimeout(count, UNREAD_AFTER_MS, response).unref()
      response.once('close', () => clearTimeout(timer))
    },
  }
}
