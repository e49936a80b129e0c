import { execFile } from 'node:child_process'
import { closeSync, constants, openSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** The pipes for a command's output. Dispose of this object after the command has started. */
export interface OutputPipes extends Disposable {
  readonly stdout: Socket
  readonly stderr: Socket
  /** The value for the option `stdio` of `spawn`. */
  readonly stdio: readonly ['ignore', number, number]
}

/**
 * The file mode of a named pipe. The pipe's path is removed immediately, so only a process that already has the pipe
 * open can reopen it.
 */
const PIPE_MODE = '622'

/**
 * Opens operating system pipes for a command's output. The "pipes" of Node.js are sockets, which cannot be opened by
 * path. With those sockets, a command that writes to /dev/stderr would fail.
 */
export async function openOutputPipes(): Promise<OutputPipes> {
  const directory = await mkdtemp(join(tmpdir(), 'leastwise-output-'))
  const open: number[] = []
  const opened = (path: string, flags: number): number => {
    const file = openSync(path, flags)
    open.push(file)
    return file
  }
  try {
    const paths = [join(directory, '1'), join(directory, '2')] as const
    await promisify(execFile)('mkfifo', ['-m', PIPE_MODE, ...paths])
    const [out, errors] = paths.map((path) => opened(path, constants.O_RDONLY | constants.O_NONBLOCK))
    const [toOut = 1, toErrors = 2] = paths.map((path) => opened(path, constants.O_WRONLY))
    return {
      stdout: new Socket({ fd: out, readable: true, writable: false }),
      stderr: new Socket({ fd: errors, readable: true, writable: false }),
      stdio: ['ignore', toOut, toErrors],
      [Symbol.dispose]: () => {
        closeSync(toOut)
        closeSync(toErrors)
      },
    }
  } catch (error) {
    for (const file of open) closeSync(file)
    throw error
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}
