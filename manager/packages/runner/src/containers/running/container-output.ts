import { once } from 'node:events'
import type { Writable } from 'node:stream'

/** A frame starts with the number of its stream, three zero bytes, and the length of its data. */
const FRAME_HEADER_BYTES = 8
const STDOUT_STREAM_TYPE = 1

/**
 * Splits the engine's multiplexed output stream into stdout and stderr. Resolves when the stream ends or fails. The
 * container blocks while stdout or stderr is not being read.
 */
export async function splitStdoutAndStderr(
  frames: AsyncIterable<Buffer>,
  { stdout, stderr }: Readonly<Record<'stderr' | 'stdout', Writable>>,
  signal: AbortSignal,
): Promise<void> {
  let header = Buffer.alloc(0)
  let target = stdout
  let missingBytes = 0
  try {
    for await (const chunk of frames) {
      for (let at = 0; at < chunk.length;) {
        const part = chunk.subarray(at, at + (missingBytes > 0 ? missingBytes : FRAME_HEADER_BYTES - header.length))
        at += part.length
        if (missingBytes > 0) {
          missingBytes -= part.length
          if (!target.write(part)) await once(target, 'drain', { signal })
          continue
        }
        header = Buffer.concat([header, part])
        if (header.length < FRAME_HEADER_BYTES) continue
        target = header[0] === STDOUT_STREAM_TYPE ? stdout : stderr
        missingBytes = header.readUInt32BE(FRAME_HEADER_BYTES - 4)
        header = Buffer.alloc(0)
      }
    }
  } catch {
    // The error is ignored. The connection is lost, and the code that waits for the container's exit also detects the
    // loss.
  }
}
