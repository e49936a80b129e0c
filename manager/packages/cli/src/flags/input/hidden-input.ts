import { ClusterError } from '@leastwise/contract'

/** A terminal of Linux drops the rest of a longer line, without an error. */
const MAX_LINE_BYTES = 4095
const LINE_FEED = 0x0a

/** Returns the output of `stty` for the terminal of standard input, or null if it has failed. */
function stty(setting: string): string | null {
  const { spawnSync } = process.getBuiltinModule('node:child_process')
  const done = spawnSync('/bin/stty', [setting], { stdio: ['inherit', 'pipe', 'ignore'], encoding: 'utf8' })
  return done.status === 0 ? done.stdout.trim() : null
}

/** Node's line editor shows nothing if it has no output. */
async function* readWithLineEditor(prompt: () => void): AsyncGenerator<Uint8Array, void> {
  const { createInterface } = process.getBuiltinModule('node:readline')
  const lines = createInterface({ input: process.stdin, terminal: true, historySize: 0 })
  // By default, Ctrl-C would end the input, and the command would use a part of the value.
  lines.on('SIGINT', () => {
    process.stdin.setRawMode(false)
    process.kill(process.pid, 'SIGINT')
  })
  lines.on('SIGCONT', () => lines.resume())
  try {
    prompt()
    for await (const line of lines) yield Buffer.from(`${line}\n`)
  } finally {
    lines.close()
  }
}

/** Refuses a cut line only at the end of the input. Otherwise the shell would run the rest of a pasted text. */
async function* readWholeLines(): AsyncGenerator<Uint8Array, void> {
  let [length, isCut] = [0, false]
  for await (const chunk of process.stdin as AsyncIterable<Uint8Array>) {
    for (const byte of chunk) {
      isCut ||= byte === LINE_FEED && length === MAX_LINE_BYTES
      length = byte === LINE_FEED ? 0 : length + 1
    }
    yield chunk
  }
  if (isCut || length === MAX_LINE_BYTES)
    throw new ClusterError(
      'INPUT_TOO_LARGE',
      `the terminal cuts a line after ${MAX_LINE_BYTES} bytes; use a pipe or a file`,
    )
}

/**
 * Reads the terminal of standard input without showing the text, and calls `prompt` once the echo is off.
 * `stty` comes first, because Node's raw mode loses a Ctrl-D that was typed ahead. Windows and some images lack it.
 */
export async function* readHiddenInput(prompt: () => void): AsyncGenerator<Uint8Array, void> {
  const modes = process.platform === 'win32' ? null : stty('-g')
  if (modes === null) return yield* readWithLineEditor(prompt)
  const hide = (): void => void stty('-echo')
  const restore = (): void => void stty(modes)
  // After Ctrl-Z, the shell has switched the echo on. If SIGINT or SIGTERM ends the process, Node restores the modes.
  process.on('SIGCONT', hide).prependListener('exit', restore)
  try {
    hide()
    prompt()
    yield* readWholeLines()
  } finally {
    process.off('SIGCONT', hide).off('exit', restore)
    restore()
  }
}
