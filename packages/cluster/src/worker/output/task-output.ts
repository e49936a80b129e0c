import { Socket } from 'node:net'
import type { Readable, Writable } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import type { Secret } from '@leastwise/secrets'
import type { OutputWriter } from './output-store.ts'
import { createSecretMask, maskMessage } from './secret-mask.ts'

/** How long the end of a task waits for the last that it printed, or for somebody who reads it. */
const LONGEST_COPY_MS = 2_000

/** A line is kept once it has ended, or has so many bytes. */
const MAX_LINE_BYTES = 16_384
const LINE_FEED = 10
const MAX_UTF8_BYTES = 4

/** What the programs of one task print, on its way to whoever reads it. */
export interface TaskPrinter {
  /** Takes what a program prints, to its end. */
  readonly take: (program: Readonly<Record<'stderr' | 'stdout', Readable | null>>) => void
  /** Masks a result or an error of the task. To be called before `end`, which wipes the secrets. */
  readonly mask: (message: string) => string
  /** Waits until everything is taken, and for no more than two seconds. What comes later is dropped. */
  readonly end: () => Promise<void>
}

/** Where text in UTF-8 can be cut: before a character that has only begun. */
function wholeCharacters(bytes: Uint8Array): number {
  const begun = bytes.subarray(-MAX_UTF8_BYTES).findLastIndex((byte) => byte >= 0xc0)
  if (begun < 0) return bytes.length
  const at = Math.max(0, bytes.length - MAX_UTF8_BYTES) + begun
  const lead = bytes[at] ?? 0
  const size = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2
  return at + size > bytes.length ? at : bytes.length
}

/**
 * Hides the secrets of a task in what it prints, and keeps the rest.
 *
 * @param secrets - Read each time: there may be new ones.
 * @param echo - Gets the masked output as it comes. While nobody reads there, the task waits, and the worker goes on.
 */
export function createTaskPrinter(
  writer: OutputWriter,
  { secrets, echo }: { readonly secrets: readonly Secret[]; readonly echo: Writable | null },
): TaskPrinter {
  /** The open streams, each with the function that passes on its last bytes. */
  const streams = new Map<Readable, () => void>()
  const taken: Promise<void>[] = []
  let isOver = false
  const copy = async (name: 'stderr' | 'stdout', from: Readable): Promise<void> => {
    const mask = createSecretMask(secrets)
    let line: Uint8Array = new Uint8Array()
    const keep = (shown: Uint8Array): void => {
      const bytes = Buffer.concat([line, shown])
      const ended = bytes.lastIndexOf(LINE_FEED) + 1
      const end = bytes.length - ended < MAX_LINE_BYTES ? ended : wholeCharacters(bytes)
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
    // It keeps no worker alive.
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
    mask: (message) => maskMessage(secrets, message),
    end: async () => {
      await Promise.race([Promise.all(taken), pause(LONGEST_COPY_MS, undefined, { ref: false })])
      isOver = true
      for (const [stream, flush] of streams) {
        flush()
        // To its end, so that it is closed.
        stream.resume()
      }
      streams.clear()
      writer.end()
    },
  }
}
