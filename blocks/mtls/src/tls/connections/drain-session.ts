// Closes an HTTP/2 session without failing a request that is already on its way.

import type { EventEmitter } from 'node:events'
import type { Http2Session, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'

/** The payload of the ping by which a server announces its GOAWAY frame. A payload has eight bytes. */
const NOTICE = Buffer.from('draining')

/** The longest wait for a request, and then for the answers to pings, in milliseconds. */
const LONGEST_WAIT_MS = 5000

/** Requests are held for at most this many round trips. */
const MAX_ROUNDS = 4

/** Holds back the events of an emitter for which `isHeld` is true. Returns a function that emits the held events. */
function holdEvents(emitter: EventEmitter, isHeld: (event: string | symbol, first: unknown) => boolean): () => void {
  const emit = emitter.emit.bind(emitter)
  const heldEvents: [string | symbol, ...unknown[]][] = []
  emitter.emit = (event: string | symbol, ...values: unknown[]) => {
    if (!isHeld(event, values[0])) return emit(event, ...values)
    heldEvents.push([event, ...values])
    return true
  }
  return () => {
    emitter.emit = emit
    // The client may have reset the stream meanwhile, and a handler cannot answer it then.
    for (const [event, ...values] of heldEvents.splice(0))
      if (event !== 'stream' || !(values[0] as ServerHttp2Stream).destroyed) emit(event, ...values)
  }
}

interface HeldRequests {
  readonly count: () => number
  /** Passes the requests to the server's handlers, and holds no further ones. */
  readonly release: () => void
}

/** Hides each new request of a session from the server's handlers, with all its own events. */
function holdNewRequests(session: ServerHttp2Session, onFirstRequest: () => void): HeldRequests {
  const releasesOfStreams: (() => void)[] = []
  const releaseSession = holdEvents(session, (event, firstValue) => {
    if (event !== 'stream') return false
    const stream = (firstValue as ServerHttp2Stream).on('error', ignore)
    releasesOfStreams.push(holdEvents(stream, () => true))
    if (releasesOfStreams.length === 1) onFirstRequest()
    return true
  })
  return {
    count: () => releasesOfStreams.length,
    release: () => {
      releaseSession()
      for (const releaseStream of releasesOfStreams.splice(0)) releaseStream()
    },
  }
}

/**
 * Closes a server's HTTP/2 session gracefully, after its open streams have ended.
 *
 * A request that is in transit when the GOAWAY frame is sent gets refused, and Node cannot send the advance GOAWAY of
 * RFC 9113. So a ping first tells this package's clients to switch to a new connection. For other clients, new requests
 * are held until a round trip brings no further request. The frame is then sent before their responses, so a client
 * that waits for a response has no request in transit.
 */
export function drainSession(session: ServerHttp2Session): void {
  if (session.destroyed || session.closed) return
  // The first held request starts the round trips. Without any request, `waitTimer` closes the session.
  const heldRequests = holdNewRequests(session, () => {
    waitTimer.refresh()
    closeWhenQuiet(1)
  })
  const close = (): void => {
    clearTimeout(waitTimer)
    session.close()
    heldRequests.release()
  }
  /** Closes the session after a ping during which no further request has arrived. */
  const closeWhenQuiet = (round: number): void => {
    if (session.destroyed || session.closed) return
    const countBeforePing = heldRequests.count()
    session.ping(NOTICE, () => {
      // The check is deferred, because requests may follow the ping's answer in the same packet.
      setImmediate(() => {
        const isQuiet = heldRequests.count() === countBeforePing
        if (isQuiet || round === MAX_ROUNDS) close()
        else closeWhenQuiet(round + 1)
      })
    })
  }
  const waitTimer = setTimeout(close, LONGEST_WAIT_MS).unref()
  session.once('close', close)
  // This first ping is only the notice to this package's clients, so its answer does not matter.
  session.ping(NOTICE, ignore)
}

const ignore = (): void => undefined

/** Calls `listener` when the server announces, by a ping, that it is about to close this client session. */
export function onDrainNotice(session: Http2Session, listener: () => void): void {
  session.on('ping', (payload: Buffer) => {
    if (NOTICE.equals(payload)) listener()
  })
}
