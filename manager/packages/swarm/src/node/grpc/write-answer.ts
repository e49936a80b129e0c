import type { OutgoingHttpHeaders } from 'node:http2'
import type { CallStream } from '../http2/call-stream.ts'

/** The parts of an answer, in the order in which they are sent. */
export interface GrpcAnswer {
  /** Returns the response headers. Called when the first chunk of the body is ready. */
  readonly header: () => OutgoingHttpHeaders
  readonly body: AsyncIterable<Uint8Array> | null
  /** Returns the response trailers. Called when the body has ended. */
  readonly trailer: () => OutgoingHttpHeaders
}

/** Resets a call whose answer was aborted, if the caller has stopped reading that answer. */
export class UnreadAnswerTerminator {
  readonly #call: CallStream
  #isDone = false

  constructor(call: CallStream) {
    this.#call = call
  }

  readonly now = (): void => {
    this.#isDone = true
    if (this.#call.isFull) this.#call.close()
  }

  /**
   * Resolves when more data can be written or the call has ended. It does not wait if the answer was already aborted.
   */
  async drained(): Promise<void> {
    const call = this.#call
    if (this.#isDone) call.close()
    while (call.isFull && !call.isOver)
      await new Promise<void>((resolve) => {
        call.onChange = resolve
      })
    call.onChange = null
  }
}

/**
 * A large answer is written in pieces of this size. The unwritten rest stays outside the HTTP/2 session, because a
 * session that buffers more than its memory limit refuses all new calls, including heartbeats.
 */
export const WRITE_CHUNK_BYTES = 65_536

/** Writes a chunk of the body in pieces. Returns false if the call has ended. */
export async function writeChunk(call: CallStream, chunk: Uint8Array, cut: UnreadAnswerTerminator): Promise<boolean> {
  for (let at = 0; at < chunk.length; at += WRITE_CHUNK_BYTES) {
    if (call.isOver) return false
    call.write(chunk.subarray(at, at + WRITE_CHUNK_BYTES))
    if (call.isFull) await cut.drained()
  }
  return !call.isOver
}

export async function writeAnswer(
  call: CallStream,
  { header, body, trailer }: GrpcAnswer,
  cut: UnreadAnswerTerminator,
): Promise<void> {
  let hasBegun = false
  for await (const chunk of body ?? []) {
    if (call.isOver) return
    if (!hasBegun) call.respond(header())
    hasBegun = true
    if (!(await writeChunk(call, chunk, cut))) return
  }
  if (call.isOver) return
  if (!hasBegun) call.respond(header())
  call.end(trailer)
}
