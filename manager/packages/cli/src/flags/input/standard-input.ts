import { isEmptyValue } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { readHiddenInput } from './hidden-input.ts'

/**
 * After this time, the command tells the user that it is waiting for input. A pipe may never end, for example if a
 * parent process left the pipe open.
 */
const STDIN_WAITING_NOTICE_DELAY_MS = 2_000
const LINE_FEED = 0x0a

const printWaitingNotice = (): void =>
  void process.stderr.write('Waiting for the end of standard input. Close it, or give none with: < /dev/null\n')
const printPrompt = (): void =>
  void process.stderr.write('Type or paste it here, and end with Ctrl-D on a line of its own. It is not shown.\n')

/** Reads all of standard input, without adding or trimming any byte. A terminal does not show it. */
export async function readStandardInput(
  maxBytes: number,
  from: AsyncIterable<Uint8Array> = process.stdin,
): Promise<Uint8Array> {
  const isTyped = from === process.stdin && process.stdin.isTTY
  const isPiped = from === process.stdin && !isTyped
  const timer = isPiped ? setTimeout(printWaitingNotice, STDIN_WAITING_NOTICE_DELAY_MS) : undefined
  const chunks: Uint8Array[] = []
  let size = 0
  try {
    for await (const chunk of isTyped ? readHiddenInput(printPrompt) : from) {
      size += chunk.length
      if (size > maxBytes)
        throw new ClusterError('INPUT_TOO_LARGE', `standard input has more than ${maxBytes} bytes; send less`)
      chunks.push(chunk)
    }
  } finally {
    clearTimeout(timer)
  }
  return new Uint8Array(Buffer.concat(chunks))
}

/** `echo` and a terminal put a line break behind a password. A value of several lines, such as PEM, has its own. */
export function describeTrailingLineBreak(value: Uint8Array): string | null {
  const isOneLine = !isEmptyValue(value) && value.indexOf(LINE_FEED) === value.length - 1
  return isOneLine
    ? 'the value ends with a line break, which is a part of it; to leave it out, pipe from printf %s'
    : null
}
