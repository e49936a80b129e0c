// A request whose body has one JSON value on each line. It may take any time while its bytes arrive, so a large state
// also passes a slow link. Only the receiver knows what has arrived, because the network buffers megabytes. So the
// receiver reports its progress with the status 102, and the sender gives up after a silence.

import type { ClientRequest, IncomingMessage, ServerResponse } from 'node:http'
import { finished } from 'node:stream/promises'
import { answerTo, parseJson } from './http.ts'

export const SILENCE_LIMIT_MS = 10_000
const REPORT_EVERY_MS = 4000

export const toLine = (value: unknown): string => `${JSON.stringify(value)}\n`

/** Resolves when the request has ended and the receiver has taken all its lines. */
export async function waitForReceipt(request: ClientRequest): Promise<void> {
  const silence = setTimeout(() => request.destroy(), SILENCE_LIMIT_MS)
  try {
    await answerTo(request.on('information', () => silence.refresh()))
  } catch (error) {
    request.destroy()
    throw error
  } finally {
    clearTimeout(silence)
  }
}

/** Resolves at the end of the request. If `onValue` throws, the connection is closed. */
export async function receiveLines<Value>(
  request: IncomingMessage,
  response: ServerResponse,
  onValue: (value: Value) => void,
): Promise<void> {
  let unfinishedLine = ''
  let reportedAt = performance.now()

  function reportProgress(): void {
    if (performance.now() - reportedAt < REPORT_EVERY_MS) return
    reportedAt = performance.now()
    response.writeProcessing()
  }

  // `node:readline` would also end a line at U+2028, which JSON does not escape.
  function readLines(chunk: string): void {
    const lines = chunk.split('\n')
    lines[0] = unfinishedLine + lines[0]
    unfinishedLine = lines.pop() ?? ''
    for (const line of lines) onValue(parseJson(line))
  }

  request.setEncoding('utf8').on('data', (chunk: string) => {
    try {
      reportProgress()
      readLines(chunk)
    } catch (error) {
      request.destroy(error as Error)
    }
  })
  await finished(request)
}
