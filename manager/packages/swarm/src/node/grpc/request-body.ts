import { Code, ConnectError } from '@connectrpc/connect'
import { SwarmError } from '../../errors.ts'
import { malformedFieldError } from '../../wire/fields.ts'
import { toConnectError } from '../../wire/status.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { PeerQuota } from '../server/peer-quotas.ts'

/** The prefix of a gRPC message: the compression flag and the length. */
export const GRPC_PREFIX_BYTES = 5

const tooLargeError = (): Error =>
  toConnectError(
    new SwarmError('REQUEST_TOO_LARGE', 'the open requests of this peer exceed its memory limit, send less at a time'),
  )

const timeoutError = (): Error => new ConnectError('request did not arrive in time', Code.DeadlineExceeded)

const canceledError = (): Error => new ConnectError('the caller has canceled the call', Code.Canceled)

/** The only message of a request, with its prefix, in one buffer. */
export interface RequestMessage {
  readonly bytes: Uint8Array
  /** The reason why reading stopped early, or null. */
  readonly refusal: Error | null
}

type MemoryQuota = Pick<PeerQuota, 'hold' | 'release' | 'requestMs'>

/** The bytes that a call has reserved from its peer's quota. They are released when the call ends. */
export class MemoryReservation {
  readonly #share: MemoryQuota
  #bytes = 0
  /** A handler can outlast its call. It must not change the peer's quota then. */
  #hasEnded = false

  constructor(share: MemoryQuota) {
    this.#share = share
  }
  readonly end = (): void => {
    this.release(this.#bytes)
    this.#hasEnded = true
  }
  get requestMs(): number {
    return this.#share.requestMs
  }
  /** Reserves memory from the peer's quota. Returns false if the quota has fewer than `bytes` bytes left. */
  hold(bytes: number): boolean {
    const fits = !this.#hasEnded && this.#share.hold(bytes)
    if (fits) this.#bytes += bytes
    return fits
  }
  release(bytes: number): void {
    if (this.#hasEnded) return
    this.#bytes -= bytes
    this.#share.release(bytes)
  }
}

/** Reads the length from the prefix of a gRPC message. A `DataView` would move a small array out of V8's heap. */
export const readMessageLength = (head: Uint8Array): number =>
  (head[1] ?? 0) * 2 ** 24 + (((head[2] ?? 0) << 16) | ((head[3] ?? 0) << 8) | (head[4] ?? 0))

/**
 * Assembles a message in one buffer of the message's size. Keeping each frame separately would need hundreds of times
 * more memory, and quadratic time, if a peer sends frames of one byte.
 */
class MessageAssembler {
  bytes: Uint8Array = new Uint8Array(GRPC_PREFIX_BYTES)
  size = 0
  /** True if the message timed out before it was complete. */
  isLate = false

  get isWhole(): boolean {
    return this.size === this.bytes.length && this.#hasLength
  }
  #hasLength = false

  /**
   * Copies the needed part of a chunk, and returns the number of copied bytes. Returns null if the message exceeds the
   * peer's quota.
   */
  take(chunk: Uint8Array, reservation: MemoryReservation): number | null {
    let taken = 0
    // The usual case needs no copy: the chunk is exactly one message. A `Buffer` is copied, because it may be a view of
    // a large read buffer.
    if (this.size === 0 && chunk.length === GRPC_PREFIX_BYTES + readMessageLength(chunk) && !Buffer.isBuffer(chunk)) {
      if (!reservation.hold(chunk.length - GRPC_PREFIX_BYTES)) return null
      this.bytes = chunk
      this.size = chunk.length
      this.#hasLength = true
      return chunk.length
    }
    if (!this.#hasLength) {
      taken = this.#copy(chunk)
      if (this.size < GRPC_PREFIX_BYTES) return taken
      const length = readMessageLength(this.bytes)
      if (!reservation.hold(length)) return null
      const head = this.bytes
      this.bytes = new Uint8Array(GRPC_PREFIX_BYTES + length)
      this.bytes.set(head)
      this.#hasLength = true
    }
    return taken + this.#copy(taken === 0 ? chunk : chunk.subarray(taken))
  }

  #copy(chunk: Uint8Array): number {
    const part = chunk.subarray(0, this.bytes.length - this.size)
    this.bytes.set(part, this.size)
    this.size += part.length
    return part.length
  }
}

/** Reads the only message of a request. It does not wait if the message has fully arrived, which is the usual case. */
export async function readRequestMessage(call: CallStream, reservation: MemoryReservation): Promise<RequestMessage> {
  const message = new MessageAssembler()
  /** Consumes the chunks that have arrived. Returns the error that stops the reading, or null. */
  const take = (): Error | null => {
    for (let chunk = call.take(); chunk !== null; chunk = call.take()) {
      const taken = message.take(chunk, reservation)
      if (taken === null) return tooLargeError()
      if (taken < chunk.length) return toConnectError(malformedFieldError('caller', 'second message'))
    }
    return null
  }
  let refusal = take()
  if (refusal === null && !call.isRead && !call.isOver)
    refusal = await new Promise<Error | null>((resolve) => {
      const finish = (error: Error | null): void => {
        clearTimeout(late)
        call.onChange = null
        resolve(error)
      }
      const late = setTimeout(() => {
        finish(timeoutError())
      }, reservation.requestMs)
      call.onChange = () => {
        const error = take()
        if (error !== null || call.isRead || call.isOver) finish(error)
      }
    })
  return { bytes: message.isWhole ? message.bytes : message.bytes.subarray(0, message.size), refusal }
}

/** Yields the result of {@link readRequestMessage}. Reading starts at the first iteration. */
export async function* streamRequestBody(read: () => Promise<RequestMessage>): AsyncGenerator<Uint8Array, void, void> {
  const { bytes, refusal } = await read()
  if (bytes.length > 0) yield bytes
  if (refusal !== null) throw refusal
}

/**
 * Yields the messages of a streamed request, each in one buffer. While a message is processed, at most one HTTP/2
 * window is read ahead. The timeout applies to each message. The time between two messages is not limited.
 */
export async function* streamRequestMessages(
  call: CallStream,
  reservation: MemoryReservation,
): AsyncGenerator<Uint8Array, void, void> {
  let message = new MessageAssembler()
  let late: NodeJS.Timeout | undefined
  try {
    for (;;) {
      const chunk = call.take()
      if (chunk === null) {
        if (message.isLate) throw timeoutError()
        if (call.isRead) return
        if (call.isOver) throw canceledError()
        await new Promise<void>((resolve) => {
          call.onChange = resolve
        })
        call.onChange = null
        continue
      }
      for (let from = 0; from < chunk.length;) {
        late ??= setTimeout(() => {
          message.isLate = true
          call.onChange?.()
        }, reservation.requestMs)
        const taken = message.take(chunk.subarray(from), reservation)
        if (taken === null) throw tooLargeError()
        from += taken
        if (!message.isWhole) continue
        clearTimeout(late)
        late = undefined
        yield message.bytes
        reservation.release(message.bytes.length - GRPC_PREFIX_BYTES)
        message = new MessageAssembler()
      }
    }
  } finally {
    clearTimeout(late)
  }
}
