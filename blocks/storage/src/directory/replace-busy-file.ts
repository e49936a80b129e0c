// Replaces a shared file that is written often, at a cost that does not grow with the size of its directory.
//
// `replaceSharedFile` lists the directory to find the temporary files of other writers. But only writers that build on
// the same content can undo each other, and only the later of them must find the other. So after it has created its
// temporary file, a writer creates a claim, which is an empty file named after that content. It lists the directory
// only if the claim exists already. A claim stays until the file has another content, so it blocks nobody.

import { basename, dirname, join } from 'node:path'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import {
  replaceSharedFile,
  type SharedFileOutcome,
  type SharedFileSteps,
  systemSharedFileSteps,
} from '@leastwise/base/node/replace-shared-file.ts'

/**
 * Replaces the file atomically and durably, with mode 0600, if its content still has the id `formerId`.
 *
 * @param formerId - A part of a file name, such as a digest. A later content must not have the id of an earlier one.
 * @param readId - Returns the id of the present content.
 */
export type ReplaceBusyFile = (
  bytes: Uint8Array,
  formerId: string,
  readId: () => Promise<string>,
) => Promise<SharedFileOutcome>

async function isFirstToClaim(claim: string, steps: SharedFileSteps): Promise<boolean> {
  try {
    await (await steps.create(claim)).close()
    return true
  } catch (error) {
    if (errorCodeOf(error) !== 'EEXIST') throw error
    return false
  }
}

/** Returns the function that replaces the file at `path`. */
export function busyFileWriter(path: string, steps: SharedFileSteps = systemSharedFileSteps()): ReplaceBusyFile {
  const claimPrefix = `${basename(path)}.tmp.after-`
  const pathOf = (name: string): string => join(dirname(path), name)
  /** The first write always lists the directory, to remove what a killed writer has left. */
  let hasCleanedUp = false
  return async (bytes, formerId, readId) => {
    const ownClaim = claimPrefix + formerId
    const foundClaims = new Set([ownClaim])
    const list = async (directory: string): Promise<readonly string[]> => {
      if ((await isFirstToClaim(pathOf(ownClaim), steps)) && hasCleanedUp) return []
      const names = await steps.list(directory)
      for (const name of names) if (name.startsWith(claimPrefix)) foundClaims.add(name)
      return names
    }
    const isUnchanged = async (): Promise<boolean> => (await readId()) === formerId
    const outcome = await replaceSharedFile(path, bytes, isUnchanged, { ...steps, list })
    if (outcome === 'disturbed') return outcome
    // After a refusal, one of the other claims may be that of the present content.
    const outdatedClaims = outcome === 'replaced' ? foundClaims : [ownClaim]
    for (const name of outdatedClaims) await steps.remove(pathOf(name)).catch(() => undefined)
    hasCleanedUp ||= outcome === 'replaced'
    return outcome
  }
}
