import { createHash, randomBytes } from 'node:crypto'
import { closeSync, constants, openSync, readdirSync } from 'node:fs'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'

const MARK_PATTERN = /^run-[0-9a-f]{12}-[0-9a-f]{8}\.sock$/

/** Shows other processes that a program runs. The disposal removes the mark. */
export interface ProgramMark extends Disposable {
  /** Whether another process has a mark for the same program and arguments. */
  readonly hasTwin: boolean
}

/**
 * Marks a program as running, with a socket in the node's directory. Each process has a socket of its own, because any
 * of them can end first. Never rejects: a mark serves only a warning, so a full disk must not stop the program.
 */
export async function markProgram(directory: string, command: readonly string[]): Promise<ProgramMark> {
  const prefix = `run-${createHash('sha256').update(JSON.stringify(command)).digest('hex').slice(0, 12)}-`
  const own = `${prefix}${randomBytes(4).toString('hex')}.sock`
  let descriptor: number | undefined
  let unlock: (() => void) | null = null
  let hasTwin = false
  try {
    descriptor = openSync(resolveDataDirectory(directory), constants.O_RDONLY | constants.O_DIRECTORY)
    // The directory's own path may be too long for a socket.
    const path = `/proc/self/fd/${descriptor}`
    unlock = await acquireSocketLock(`${path}/${own}`)
    for (const name of readdirSync(path).filter((one) => one !== own && MARK_PATTERN.test(one))) {
      // The lock of a killed process can be taken, and its release removes the socket.
      const release = await acquireSocketLock(`${path}/${name}`)
      release?.()
      hasTwin ||= release === null && name.startsWith(prefix)
    }
  } catch {
    // The program starts without the warning.
  }
  return {
    hasTwin,
    [Symbol.dispose]: () => {
      try {
        unlock?.()
      } catch {
        // The next start removes the socket.
      }
      if (descriptor !== undefined) closeSync(descriptor)
    },
  }
}
