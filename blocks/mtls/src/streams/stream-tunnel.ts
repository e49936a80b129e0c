// Carries TLS inside an application's own stream, such as a WebSocket. A client's TLS needs a socket at once, but the
// application's stream opens later. So a tunnel stands between them, and holds the first bytes until then. A server
// uses one too.

import { Duplex } from 'node:stream'
import { isUint8Array } from 'node:util/types'
import { errorCodeOf } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'

/** Opens a byte stream to a manager. The signal aborts when the node no longer waits for the stream. */
export type ConnectStream = (options: { readonly signal: AbortSignal }) => Duplex | Promise<Duplex>

/** Makes the error of a failed stream. */
type Unreachable = (message: string, cause?: unknown) => Error

export const unreachable: Unreachable = (message, cause) =>
  new IdentityError('MANAGER_UNREACHABLE', message, { cause, retryable: true })

/** How long the application's stream may take to send its last bytes. */
const FLUSH_MS = 1000

/** Each write may become one message, and a WebSocket server limits their size. TLS passes on a whole body at once. */
const PIECE_BYTES = 65_536

const ignoreError = (): void => undefined

/** `instanceof` would refuse the streams of the package `readable-stream`. */
export const isDuplex = (value: unknown): value is Duplex =>
  ['on', 'pause', 'resume', 'write', 'end', 'destroy'].every(
    (name) => typeof Reflect.get(Object(value) as object, name) === 'function',
  )

function closeStream(stream: Duplex): void {
  if (stream.destroyed) return
  const flushTimer = setTimeout(() => stream.destroy(), FLUSH_MS).unref()
  stream.end(() => {
    clearTimeout(flushTimer)
    stream.destroy()
  })
}

/**
 * The bytes of a stream that the application provides. Writes wait until {@link StreamTunnel.carry} is called. After a
 * failure of that stream, TLS still reads what has arrived.
 */
export class StreamTunnel extends Duplex {
  #stream: Duplex | null = null
  /** The write that waits for the stream. */
  #waitingWrite: (() => void) | null = null
  /** Completes the current write. A destroyed stream may never call back. */
  #onWritten: (() => void) | null = null
  #hasEnded = false
  #hasInput = false
  /** Makes the error for a failed stream. Only a client's tunnel has it. A server's takes a failure for a plain end. */
  readonly #unreachableError: Unreachable | undefined

  constructor(unreachableError?: Unreachable) {
    super({ allowHalfOpen: false, autoDestroy: false })
    this.#unreachableError = unreachableError
    this.on('error', ignoreError)
  }

  /** Starts to send and receive. The tunnel owns the stream from then on. */
  carry(stream: Duplex): void {
    stream.on('error', this.#endInput)
    if (this.destroyed) {
      stream.destroy()
      return
    }
    this.#stream = stream
    const end = (): void => this.#endInput(stream.errored ?? undefined)
    stream.on('end', end).on('close', end)
    stream.on('data', (chunk: unknown) => {
      if (this.#hasEnded) return
      this.#hasInput = true
      if (!isUint8Array(chunk)) {
        const makeError = this.#unreachableError ?? unreachable
        this.destroy(makeError('the stream gives text or objects; let it carry bytes'))
        return
      }
      const wantsMore = this.push(chunk)
      if (!wantsMore) stream.pause()
    })
    stream.resume()
    if (stream.destroyed || stream.readableEnded) end()
    this.#waitingWrite?.()
    this.#waitingWrite = null
  }

  /** Passes the end or the failure of the application's stream on to TLS, once. */
  readonly #endInput = (cause: unknown): void => {
    if (this.#hasEnded) return
    this.#hasEnded = true
    const error =
      this.#unreachableError === undefined ? null : explainEnd(cause, this.#hasInput, this.#unreachableError)
    // Unread bytes go to TLS first, because they may be an alert that says why the peer has refused. TLS then
    // sees a plain end in place of the error.
    if (error === null || this.readableLength > 0) this.push(null)
    else setImmediate(() => this.destroy(error))
    this.#completeWrite()
  }

  readonly #completeWrite = (): void => {
    const done = this.#onWritten
    this.#onWritten = null
    done?.()
  }

  override _read(): void {
    this.#stream?.resume()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#onWritten = done
    const write = (): void => this.#writeInPieces(chunk)
    // The write is deferred, because a stream inside one process could deliver the answer while TLS is still writing.
    if (this.#stream === null) this.#waitingWrite = write
    else queueMicrotask(write)
  }

  #writeInPieces(chunk: Buffer): void {
    try {
      let rest = chunk
      while (rest.length > PIECE_BYTES && !this.#hasEnded) {
        this.#stream?.write(rest.subarray(0, PIECE_BYTES))
        rest = rest.subarray(PIECE_BYTES)
      }
      if (this.#hasEnded) this.#completeWrite()
      else this.#stream?.write(rest, this.#completeWrite)
    } catch (error) {
      this.#endInput(error)
    }
  }

  override _final(done: () => void): void {
    this.#stream?.end()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    const stream = this.#stream
    // The microtask lets a write that is still queued go first.
    if (stream !== null) queueMicrotask(() => closeStream(stream))
    done(error)
  }
}

/** Returns the error with which a tunnel ends, or null for a plain end of its input. */
function explainEnd(cause: unknown, hasInput: boolean, unreachableError: Unreachable): Error | null {
  const stream = 'the stream of the option connect'
  if (cause !== undefined)
    return unreachableError(`${stream} has failed with ${errorCodeOf(cause) ?? 'an error'}; look at the cause`, cause)
  if (hasInput) return null
  return unreachableError(`${stream} has ended without an answer; give its other end to a running manager`, cause)
}

/** Returns at once a stream for `tls.connect`. It fails with `MANAGER_UNREACHABLE` if `connect` or its stream fails. */
export function openStreamTunnel(connect: ConnectStream, unreachableError: Unreachable = unreachable): Duplex {
  const tunnel = new StreamTunnel(unreachableError)
  const opening = new AbortController()
  const abort = (): void => {
    opening.abort()
  }
  const fail = (problem: string, cause?: unknown): void => {
    tunnel.destroy(unreachableError(`the function of the option connect ${problem}`, cause))
  }
  const open = async (): Promise<void> => {
    const stream: unknown = await connect({ signal: opening.signal })
    // The signal is only for the opening, which is over now.
    tunnel.off('close', abort)
    if (isDuplex(stream)) tunnel.carry(stream)
    else fail('has returned no stream; return a Duplex of node:stream')
  }
  tunnel.once('close', abort)
  open().catch((cause: unknown) => {
    fail('has failed; look at the cause', cause)
  })
  return tunnel
}
