// Replaces a file that several processes may write at once, after a check of its present content.
//
// It takes no lock, so a killed writer blocks nobody, and the writers need not see each other's process or socket.
// Instead, each writer takes these steps in order:
//
// 1. It creates a temporary file with a name of its own.
// 2. It removes the temporary files of all other writers.
// 3. It checks the present content.
// 4. It renames its temporary file.
//
// Of two writers, the later one finds the temporary file of the earlier one in step 2, unless that file was already
// renamed. So either the earlier writer fails in step 4, or the later one sees the new content in step 3.

import { randomBytes, randomInt } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { errorCodeOf } from '../errors/coded-errors.ts'
import { type FileSteps, replaceAtomically, systemFileSteps } from './replace-atomically.ts'

/** The operations that {@link replaceSharedFile} uses. */
export interface SharedFileSteps extends FileSteps {
  readonly list: (directory: string) => Promise<readonly string[]>
  /** Waits for a random time below the limit. */
  readonly pause: (maxMs: number) => Promise<void>
}

/** `refused` means that the check has returned false, and `disturbed` that other writers have stopped each attempt. */
export type SharedFileOutcome = 'disturbed' | 'refused' | 'replaced'

/** A file that release 0.15 or older has left behind lacks the random part. */
const TEMPORARY_ENDING = /^\.tmp(\.[0-9a-f]{16})?$/
/** Two writers can remove each other's file. Each then tries again, after a random pause below the next limit. */
const MAX_PAUSES_MS = [10, 20, 40, 80, 160, 320, 640, 1280, 2560, 2560]

async function pauseRandomly(maxMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, randomInt(maxMs)))
}

/** Returns the steps of the real file system. */
export const systemSharedFileSteps = (): SharedFileSteps => ({
  ...systemFileSteps(),
  list: async (directory) => await readdir(directory),
  pause: pauseRandomly,
})

async function removeOtherTemporaries(path: string, ownTemporary: string, steps: SharedFileSteps): Promise<void> {
  const directory = dirname(path)
  const name = basename(path)
  for (const other of await steps.list(directory)) {
    const isTemporary = other.startsWith(name) && TEMPORARY_ENDING.test(other.slice(name.length))
    if (isTemporary && other !== basename(ownTemporary)) await steps.remove(join(directory, other))
  }
}

/** Makes one attempt of {@link replaceSharedFile}. */
export async function tryToReplaceSharedFile(
  path: string,
  bytes: Uint8Array,
  mayReplace: () => Promise<boolean>,
  steps: SharedFileSteps = systemSharedFileSteps(),
): Promise<SharedFileOutcome> {
  const temporary = `${path}.tmp.${randomBytes(8).toString('hex')}`
  let outcome: SharedFileOutcome = 'replaced'
  const renameAfterCheck = async (): Promise<void> => {
    await removeOtherTemporaries(path, temporary, steps)
    if (!(await mayReplace())) {
      outcome = 'refused'
      await steps.remove(temporary)
      return
    }
    try {
      await steps.rename(temporary, path)
    } catch (error) {
      if (errorCodeOf(error) !== 'ENOENT') throw error
      outcome = 'disturbed'
    }
  }
  // The directory is flushed after a refusal too, so the content that the check has accepted in our place is durable.
  await replaceAtomically(path, temporary, [bytes], { ...steps, rename: renameAfterCheck })
  return outcome
}

/** Repeats an attempt to replace a file, after a random pause, for as long as other writers disturb it. */
export async function repeatWhileDisturbed(
  attempt: () => Promise<SharedFileOutcome>,
  pause: SharedFileSteps['pause'] = pauseRandomly,
): Promise<SharedFileOutcome> {
  let outcome = await attempt()
  for (const maxPauseMs of MAX_PAUSES_MS) {
    if (outcome !== 'disturbed') break
    await pause(maxPauseMs)
    outcome = await attempt()
  }
  return outcome
}

/**
 * Replaces a file atomically and durably, with mode 0600. No other writer replaces it between `mayReplace` and this
 * replacement. If `mayReplace` returns false or throws, the file stays as it is. It may be called several times.
 */
export async function replaceSharedFile(
  path: string,
  bytes: Uint8Array,
  mayReplace: () => Promise<boolean>,
  steps: SharedFileSteps = systemSharedFileSteps(),
): Promise<SharedFileOutcome> {
  return await repeatWhileDisturbed(
    async () => await tryToReplaceSharedFile(path, bytes, mayReplace, steps),
    steps.pause,
  )
}
