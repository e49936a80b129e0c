import type { OutgoingHttpHeaders } from 'node:http2'
import type { CallStream } from '../http2/call-stream.ts'

/** What goes out, in this order. */
export interface Answer {
  /** Asked once the first piece of the body is there. */
  readonly header: () => OutgoingHttpHeaders
  readonly body: AsyncIterable<Uint8Array> | null
  /** Asked once the body has ended. */
  readonly trailer: () => OutgoingHttpHeaders
}

/** Ends an answer that its caller does not read. */
export class Cut {
  readonly #call: CallStream
  #isDone = false

  constructor(call: CallStream) {
    this.#call = call
  }

  readonly now = (): void => {
    this.#isDone = true
    if (this.#call.isFull) this.#call.close()
  }

  /** Resolves when more may be written, or nothing ever again. What was cut meanwhile is not waited for. */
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

/** A session that holds back more than its share of memory refuses all new calls, heartbeats too: so a large answer waits here, and not there. */
export const PIECE_BYTES = 65_536

/** Writes a chunk of the body in pieces. False when nobody takes it any more. */
export async function writeChunk(call: CallStream, chunk: Uint8Array, cut: Cut): Promise<boolean> {
  for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
    if (call.isOver) return false
    call.write(chunk.subarray(at, at + PIECE_BYTES))
    if (call.isFull) await cut.drained()
  }
  return !call.isOver
}

export async function writeAnswer(call: CallStream, { header, body, trailer }: Answer, cut: Cut): Promise<void> {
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
