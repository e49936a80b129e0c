import { Socket } from 'node:net'
import type { Readable, Writable } from 'node:stream'
import { waitAtMost } from '@leastwise/base/node/clock.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { HeldValues } from './held-values.ts'
import type { OutputWriter } from './output-store.ts'
import { createSecretMask, isMaskedInResults, maskMessage } from './secret-mask.ts'

/**
 * After a task has ended, how long the worker waits for the task's remaining output, or for a slow consumer of that
 * output.
 */
const OUTPUT_DRAIN_TIMEOUT_MS = 2_000

/** A line is stored when it ends, or when it reaches this size. */
const MAX_LINE_BYTES = 16_384
const LINE_FEED = 10
const MAX_UTF8_CHARACTER_BYTES = 4

/** Collects the output of one task's programs, and passes it to the consumers of that output. */
export interface TaskOutputForwarder {
  /** Reads a program's output until the streams close. */
  readonly take: (program: Readonly<Record<'stderr' | 'stdout', Readable | null>>) => void
  /** Masks a result or an error of the task. Call it before `end`, which wipes the secrets. */
  readonly mask: (message: string, kind: 'error' | 'result') => string
  /** Waits at most two seconds for the remaining output. Later output is dropped. */
  readonly end: () => Promise<void>
}

/** Returns the length of the bytes without an incomplete UTF-8 character at their end. */
function lengthOfCompleteUtf8Prefix(bytes: Uint8Array): number {
  const begun = bytes.subarray(-MAX_UTF8_CHARACTER_BYTES).findLastIndex((byte) => byte >= 0xc0)
  if (begun < 0) return bytes.length
  const at = Math.max(0, bytes.length - MAX_UTF8_CHARACTER_BYTES) + begun
  const lead = bytes[at] ?? 0
  const size = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2
  return at + size > bytes.length ? at : bytes.length
}

interface TaskOutputOptions {
  /** The task's own values. Read for each chunk, since the list can change. */
  readonly secrets: readonly Secret[]
  /** These are not masked in a successful result. Programs parse that result, and a granted setting may be part of it. */
  readonly ofNode: Readonly<Record<'error' | 'output', HeldValues>>
  /** Receives the masked output as it arrives. If this stream is not read, the task blocks, but the worker does not. */
  readonly echo: Writable | null
}

/** Masks secrets in a task's output, and stores the result. */
export function createTaskOutputForwarder(
  writer: OutputWriter,
  { secrets, ofNode, echo }: TaskOutputOptions,
): TaskOutputForwarder {
  /** The open output streams. Each stream maps to a function that flushes the stream's buffered bytes. */
  const streams = new Map<Readable, () => void>()
  const taken: Promise<void>[] = []
  let isOver = false
  const copy = async (name: 'stderr' | 'stdout', from: Readable): Promise<void> => {
    const mask = createSecretMask(secrets, ofNode.output)
    let line: Uint8Array = new Uint8Array()
    const keep = (shown: Uint8Array): void => {
      const bytes = Buffer.concat([line, shown])
      const ended = bytes.lastIndexOf(LINE_FEED) + 1
      const end = bytes.length - ended < MAX_LINE_BYTES ? ended : lengthOfCompleteUtf8Prefix(bytes)
      if (end > 0) writer.write(name, bytes.subarray(0, end))
      line = Uint8Array.from(bytes.subarray(end))
    }
    const pass = (shown: Uint8Array, to: Writable): void => {
      from.pause()
      to.write(shown, () => {
        from.resume()
      })
    }
    const show = (shown: Uint8Array): void => {
      if (shown.length === 0) return
      keep(shown)
      if (echo !== null) pass(shown, echo)
    }
    const flush = (): void => {
      if (line.length > 0) writer.write(name, line)
    }
    streams.set(from, flush)
    // The stream must not keep the worker's process alive.
    if (from instanceof Socket) from.unref()
    await new Promise<void>((resolve) => {
      from.on('data', (printed: Buffer) => {
        if (!isOver) show(mask.next(printed))
      })
      from.once('error', resolve).once('close', resolve)
    })
    streams.delete(from)
    if (isOver) return
    show(mask.end())
    flush()
  }
  return {
    take: ({ stdout, stderr }) => {
      if (stdout !== null) taken.push(copy('stdout', stdout))
      if (stderr !== null) taken.push(copy('stderr', stderr))
    },
    mask: (message, kind) =>
      kind === 'error'
        ? maskMessage(secrets, message, ofNode.error)
        : maskMessage(secrets.filter(isMaskedInResults), message),
    end: async () => {
      if (taken.length > 0) await waitAtMost(Promise.all(taken), OUTPUT_DRAIN_TIMEOUT_MS)
      isOver = true
      for (const [stream, flush] of streams) {
        flush()
        // The remaining data is discarded, because a stream closes only after it was read to its end.
        stream.resume()
      }
      streams.clear()
      writer.end()
    },
  }
}
