import type { ClientHttp2Stream } from 'node:http2'
import { createNotifier } from '@leastwise/base/async/notifier.ts'

/**
 * Makes `for await` read the whole response, even if the HTTP/2 stream has closed before the first read.
 *
 * A short response often arrives in one piece. `stream.closed` is then true while the data still waits in the stream's
 * buffer. Bun's iterator takes that for a premature close, and throws.
 *
 * @returns The same stream.
 */
export function readableAfterClose(stream: ClientHttp2Stream): ClientHttp2Stream {
  const iterate = stream[Symbol.asyncIterator].bind(stream)
  async function* readBuffer(): AsyncGenerator<unknown, undefined, void> {
    const changed = createNotifier()
    const never = new AbortController().signal
    for (const event of ['readable', 'end', 'error', 'close']) stream.on(event, changed.notify)
    try {
      while (!stream.readableEnded) {
        if (stream.destroyed) break
        const chunk: unknown = stream.read()
        if (chunk === null) await changed.wait(never)
        else yield chunk
      }
      // If the stream was destroyed before its end, Node's iterator throws the error that has destroyed it.
      if (!stream.readableEnded) yield* iterate()
    } finally {
      if (!stream.readableEnded) stream.destroy()
    }
  }
  async function* read(): AsyncGenerator<unknown, undefined, void> {
    yield* stream.closed ? readBuffer() : iterate()
  }
  return Object.assign(stream, { [Symbol.asyncIterator]: read })
}
