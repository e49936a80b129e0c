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
  const releasesOfStreams: (() => void)[] = []
  // Each new request is hidden from the server's handlers, with all its own events, until `close` releases it.
  const releaseSession = holdEvents(session, (event, stream) => {
    if (event !== 'stream') return false
    releasesOfStreams.push(holdEvents((stream as ServerHttp2Stream).on('error', ignore), () => true))
    // The first held request starts the round trips. Without any request, `waitTimer` closes the session.
    if (releasesOfStreams.length === 1) {
      waitTimer.refresh()
      awaitQuiet(1)
    }
    return true
  })
  const close = (): void => {
    clearTimeout(waitTimer)
    session.close()
    releaseSession()
    for (const release of releasesOfStreams.splice(0)) release()
  }
  /** Closes the session after a ping during which no further request has arrived. */
  const awaitQuiet = (round: number): void => {
    if (session.destroyed || session.closed) return
    const countBeforePing = releasesOfStreams.length
    session.ping(NOTICE, () => {
      // The check is deferred, because requests may follow the ping's answer in the same packet.
      setImmediate(() => {
        if (releasesOfStreams.length === countBeforePing || round === MAX_ROUNDS) close()
        else awaitQuiet(round + 1)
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
