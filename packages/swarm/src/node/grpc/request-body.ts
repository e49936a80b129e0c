import { Code, ConnectError } from '@connectrpc/connect'
import { SwarmError } from '../../errors.ts'
import { malformed } from '../../wire/fields.ts'
import { toConnectError } from '../../wire/status.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { PeerShare } from '../server/peer-share.ts'

/** Whether the message is compressed, and its length. */
const HEAD_BYTES = 5

const tooLarge = (): Error =>
  toConnectError(
    new SwarmError('REQUEST_TOO_LARGE', 'requests of this peer take more than its share, send less at a time'),
  )

const tooLate = (): Error => new ConnectError('request did not arrive in time', Code.DeadlineExceeded)

const gone = (): Error => new ConnectError('the caller has gone', Code.Canceled)

/** What a request brings: its only message with the head, as one piece. */
export interface Question {
  readonly bytes: Uint8Array
  /** Why there is no more of it. */
  readonly refusal: Error | null
}

/** What a call has taken of the share of its peer, until it ends. */
export class Held {
  readonly #share: PeerShare
  #bytes = 0

  constructor(share: PeerShare) {
    this.#share = share
  }
  readonly end = (): void => {
    this.release(this.#bytes)
  }
  get requestMs(): number {
    return this.#share.requestMs
  }
  /** False when that is more than is left. */
  hold(bytes: number): boolean {
    const fits = this.#share.hold(bytes)
    if (fits) this.#bytes += bytes
    return fits
  }
  release(bytes: number): void {
    this.#bytes -= bytes
    this.#share.release(bytes)
  }
}

const lengthIn = (head: Uint8Array): number => new DataView(head.buffer, head.byteOffset).getUint32(1)

/** Puts messages together, each as one piece in memory of its own size: what comes in frames of a byte each would take hundreds of times as much, and time that grows with the square of its length. */
class Message {
  bytes: Uint8Array = new Uint8Array(HEAD_BYTES)
  size = 0
  /** Its time was over before all of it was there. */
  isLate = false

  get isWhole(): boolean {
    return this.size === this.bytes.length && this.#hasLength
  }
  #hasLength = false

  /** Takes what it needs of a chunk, and gives how much that was; null when its peer has no room for it. */
  take(chunk: Uint8Array, held: Held): number | null {
    let taken = 0
    if (!this.#hasLength) {
      taken = this.#copy(chunk)
      if (this.size < HEAD_BYTES) return taken
      const length = lengthIn(this.bytes)
      if (!held.hold(length)) return null
      const head = this.bytes
      this.bytes = new Uint8Array(HEAD_BYTES + length)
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

/** Reads the one message of a request. Resolves without a wait when all of it is there, as most are. */
export async function readQuestion(call: CallStream, held: Held): Promise<Question> {
  const message = new Message()
  /** Takes what is there. Gives why there is no more of use, or null. */
  const take = (): Error | null => {
    for (let chunk = call.take(); chunk !== null; chunk = call.take()) {
      const taken = message.take(chunk, held)
      if (taken === null) return tooLarge()
      if (taken < chunk.length) return toConnectError(malformed('caller', 'second message'))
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
        finish(tooLate())
      }, held.requestMs)
      call.onChange = () => {
        const error = take()
        if (error !== null || call.isRead || call.isOver) finish(error)
      }
    })
  return { bytes: message.bytes.subarray(0, message.size), refusal }
}

/** What {@link readQuestion} gives, read when it is asked for. */
export async function* requestBody(read: () => Promise<Question>): AsyncGenerator<Uint8Array, void, void> {
  const { bytes, refusal } = await read()
  if (bytes.length > 0) yield bytes
  if (refusal !== null) throw refusal
}

/** The messages of a request that may have any number of them, each as one piece. While one is worked on, no more is read than a window of HTTP/2; the time is that of one message, and between two it may take any. */
export async function* requestMessages(call: CallStream, held: Held): AsyncGenerator<Uint8Array, void, void> {
  let message = new Message()
  let late: NodeJS.Timeout | undefined
  try {
    for (;;) {
      const chunk = call.take()
      if (chunk === null) {
        if (message.isLate) throw tooLate()
        if (call.isRead) return
        if (call.isOver) throw gone()
        await new Promise<void>((resolve) => {
          call.onChange = resolve
        })
        call.onChange = null
        continue
      }
      for (let from = 0; from < chunk.length; ) {
        late ??= setTimeout(() => {
          message.isLate = true
          call.onChange?.()
        }, held.requestMs)
        const taken = message.take(chunk.subarray(from), held)
        if (taken === null) throw tooLarge()
        from += taken
        if (!message.isWhole) continue
        clearTimeout(late)
        late = undefined
        yield message.bytes
        held.release(message.bytes.length - HEAD_BYTES)
        message = new Message()
      }
    }
  } finally {
    clearTimeout(late)
  }
}
