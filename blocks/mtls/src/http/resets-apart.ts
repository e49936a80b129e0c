// Works around a hang in Node's HTTP/2, by resetting a stream in a later turn of the event loop.

import type { ClientHttp2Stream, Http2Session, ServerHttp2Stream } from 'node:http2'

/** Whether the socket of a session has closed, for the sessions that were seen. */
const socketStates = new WeakMap<Http2Session, { gone: boolean }>()

function socketOf(session: Http2Session | undefined): { readonly gone: boolean } {
  if (session === undefined || session.destroyed) return { gone: true }
  const known = socketStates.get(session)
  if (known !== undefined) return known
  const socket = { gone: false }
  socketStates.set(session, socket)
  // This listener runs before Node's own listener, which closes the remaining streams.
  session.socket.prependOnceListener('close', () => {
    socket.gone = true
  })
  return socket
}

/**
 * Changes the `close` method of an HTTP/2 stream, so that the reset happens in a later turn of the event loop. This
 * avoids a hang in Node.
 *
 * Node runs promise callbacks and ticks while it processes data from an HTTP/2 peer. A reset from such a callback makes
 * the session send while it is closing another stream. If that stream still has data to send, the send never ends, and
 * the process hangs whatever the peer does next. A caller cannot know whether it runs in such a callback, so resets are
 * always deferred. The exception is a closed socket: no more data arrives then, and Node itself closes the streams.
 *
 * @returns The same stream.
 */
export function resetsApart<Stream extends ClientHttp2Stream | ServerHttp2Stream>(stream: Stream): Stream {
  const close = stream.close.bind(stream)
  const socket = socketOf(stream.session)
  stream.close = (code, callback) => {
    if (socket.gone) {
      close(code, callback)
      return
    }
    setImmediate(() => {
      if (stream.closed) callback?.()
      else close(code, callback)
    })
  }
  return stream
}
