// A poll is a request that the server keeps open until it has news. A heartbeat is the interim response `102
// Processing`, which has no content. It tells the client that there is no news, and the poll goes on. That costs the
// server far less than a response and a new poll. Only a client that asks for heartbeats gets them.

import type { ClientRequest, ServerResponse } from 'node:http'
import type { Message } from './messages.ts'

const PROCESSING = 102
// Limit: heartbeats for one poll. Beyond it: the server responds. A worker leaves a server that sends more.
const MAX_HEARTBEATS = 11

/** Bun and Deno have their own HTTP, which may drop an interim response. */
const hasNodeHttp = (): boolean => !('bun' in process.versions || 'deno' in process.versions)

/** An application that drains its connections marks each open response as the last one, and then waits for its end. */
function endsConnection(response: ServerResponse): boolean {
  const hasCloseHeader = /\bclose\b/i.test(String(response.getHeader('connection')))
  return hasCloseHeader || !response.shouldKeepAlive
}

/** The client's side. Returns the field of the message that asks for heartbeats, or no field. */
export function askForHeartbeats(request: ClientRequest, onHeartbeat: () => void): Message {
  // A proxy may reset the connection of a poll with heartbeats. On a reused connection, `sendMessage` then silently
  // repeats the request. On a new connection, the caller would get an error. So only a reused connection asks.
  if (!request.reusedSocket || !hasNodeHttp()) return {}
  let heartbeatCount = 0
  request.on('information', ({ statusCode }) => {
    if (statusCode !== PROCESSING || request.destroyed) return
    heartbeatCount += 1
    if (heartbeatCount <= MAX_HEARTBEATS) onHeartbeat()
    else request.destroy(new Error('it sends only heartbeats'))
  })
  return { heartbeats: true }
}

/**
 * The server's side. Returns a function that sends one heartbeat. That function returns false if the client needs a
 * whole response instead.
 *
 * @param admitAgain - Checks the request as if it were new, and returns whether its connection may stay open.
 */
export function offerHeartbeats(message: Message, response: ServerResponse, admitAgain: () => boolean): () => boolean {
  const wantsHeartbeats = message['heartbeats'] === true && hasNodeHttp()
  let heartbeatsLeft = wantsHeartbeats ? MAX_HEARTBEATS : 0
  return () => {
    if (heartbeatsLeft === 0 || endsConnection(response) || !admitAgain()) return false
    heartbeatsLeft -= 1
    response.writeProcessing()
    return true
  }
}
