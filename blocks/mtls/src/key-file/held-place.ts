// Keeps the directory of a key file or an eviction file open, so that a rename cannot redirect later reads and writes.

import { basename, dirname, join } from 'node:path'
import { createGate, type Gate } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Files, HeldDirectory } from './files.ts'

/** The place of a file in a directory that is held open. */
interface HeldPlace {
  /** Returns the path of the file. It is valid only inside a guarded job. */
  readonly path: () => Promise<string>
  /** Returns a function that runs `job`, or rejects with `ALREADY_CLOSED`. */
  readonly guard: Gate['guard']
  /** Waits for the guarded jobs, and closes the directory. */
  readonly close: () => Promise<void>
}

/**
 * Reaches a file through an open descriptor of its directory, which the first call of `path` opens. Otherwise an
 * attacker who can rename a parent directory could substitute another directory, and receive the next key.
 */
export function heldPlace(files: Files, path: string): HeldPlace {
  const gate = createGate(() => new IdentityError('ALREADY_CLOSED', 'the file was closed; open it again'))
  let heldDirectory: HeldDirectory | null = null
  return {
    path: async () => {
      heldDirectory ??= (await files.hold?.(dirname(path))) ?? null
      // The plain path remains if the directory does not exist yet, or if the system cannot hold one.
      return heldDirectory === null ? path : join(heldDirectory.path, basename(path))
    },
    guard: gate.guard,
    close: async () => {
      await gate.close()
      heldDirectory?.close?.()
      heldDirectory = null
    },
  }
}
