import type { ServerResponse } from 'node:http'
import { constants, type Http2Session, type ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import { currentMessageOf, hasLeftHttp, responseTo } from '../private-fields.ts'

/** A process manager such as Docker kills a process 10 seconds after its stop signal. */
const STREAM_DRAIN_SECONDS = 5

/**
 * Whether a connection carries a response of HTTP/1 without a length, or another protocol after an upgrade. A response
 * that waits for its reader is taken for a download, which has an end.
 */
function isStreaming(socket: Socket): boolean {
  const message = currentMessageOf(socket)
  if (hasLeftHttp(socket)) return true
  if (message === null) return false
  if ('writeHead' in message) return isOpenEnded(message) && message.chunkedEncoding
  const response = responseTo(message)
  return response?.complete === false && response.headers['content-length'] === undefined && !socket.isPaused()
}

const isOpenEnded = (response: ServerHttp2Stream | ServerResponse): boolean =>
  response.headersSent && !response.writableEnded && !response.writableNeedDrain

/** Finds the streams that would keep a closed node's connections open, such as server-sent events. */
export interface EndlessStreams {
  readonly addSocket: (socket: Socket) => void
  readonly addSession: (session: Http2Session) => void
  /** From now on, cuts each stream that goes on for 5 seconds. Returns a function that stops this. */
  readonly cutSoon: () => () => void
}

export function createEndlessStreams(): EndlessStreams {
  const sockets = new Set<Socket>()
  const streams = new Set<ServerHttp2Stream>()
  return {
    addSocket: (socket) => {
      sockets.add(socket.once('close', () => sockets.delete(socket)))
    },
    addSession: (session) => {
      session.on('stream', (stream: ServerHttp2Stream) => {
        streams.add(stream.once('close', () => streams.delete(stream)))
      })
    },
    cutSoon: () => {
      const seconds = new WeakMap<object, number>()
      const isOverdue = (one: object, isEndless: boolean): boolean => {
        const count = isEndless ? (seconds.get(one) ?? 0) + 1 : 0
        seconds.set(one, count)
        return count >= STREAM_DRAIN_SECONDS
      }
      const timer = setInterval(() => {
        for (const socket of sockets) if (isOverdue(socket, isStreaming(socket))) socket.destroy()
        for (const stream of streams)
          if (isOverdue(stream, isOpenEnded(stream) && stream.sentHeaders['content-length'] === undefined))
            stream.close(constants.NGHTTP2_CANCEL)
      }, 1000).unref()
      return () => {
        clearInterval(timer)
      }
    },
  }
}
