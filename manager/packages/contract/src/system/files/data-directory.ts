import type { DirectoryOwnerKind } from '@leastwise/storage/directory/adopt-directory.ts'
import {
  prepareDataDirectory as prepare,
  translateFileSystemError as translate,
} from '@leastwise/storage/directory/data-directory.ts'
import { ClusterError } from '../../errors.ts'

/** Turns an operating system's error about a path into a {@link ClusterError}. The original becomes the cause. */
export const translateFileSystemError = (error: unknown, path: string): unknown => translate(error, path, ClusterError)

/**
 * Ensures that `path` is a directory in which no other user can read keys.
 *
 * @param givenPath - The path as the application has given it, if the caller has made `path` absolute.
 * @returns a function to call if the start fails. It removes the directories that this call created.
 */
export const prepareDataDirectory = (
  path: string,
  program: DirectoryOwnerKind = 'manager',
  givenPath: string = path,
): (() => void) => prepare(path, program, ClusterError, givenPath)
