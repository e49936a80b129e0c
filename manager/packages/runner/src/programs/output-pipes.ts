import { execFile } from 'node:child_process'
import { closeSync, constants, openSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findProgram } from '@leastwise/worker/isolation/system-programs.ts'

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
 *
 * @param deliveryRoot - Tasks cannot see this directory. In a shared one, a task could open or replace the pipes of the
 * next task.
 */
export async function openOutputPipes(deliveryRoot: string): Promise<OutputPipes> {
  // No task id starts with a dot.
  const directory = await mkdtemp(join(deliveryRoot, '.output-'))
  const open: number[] = []
  const opened = (path: string, flags: number): number => {
    const file = openSync(path, flags)
    open.push(file)
    return file
  }
  try {
    const paths = [join(directory, '1'), join(directory, '2')] as const
    // The `PATH` may have a shared directory. Only a system such as NixOS needs it, and that isolates no task.
    await promisify(execFile)(findProgram('mkfifo') ?? 'mkfifo', ['-m', PIPE_MODE, ...paths])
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
