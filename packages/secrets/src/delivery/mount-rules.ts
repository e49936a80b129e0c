// What all mounts share: the rules for their options, the copies of their arguments, and their refusals. `deliver` and
// the readers use the same rules.

import { BOOLEAN, having, optional, type Rule, type Rules } from '@leastwise/base'
import { SecretsError } from '../errors.ts'
import type { FileOwner, PlaceOptions, SecretFile } from '../ports.ts'

export const ABORT_SIGNAL: Rule = having('throwIfAborted', 'an AbortSignal')

export const SIGNAL_OPTIONS: Rules<{ readonly signal: AbortSignal }> = { signal: ABORT_SIGNAL }

export const PLACE_OPTIONS: Rules<PlaceOptions> = {
  signal: ABORT_SIGNAL,
  exchangeable: optional(BOOLEAN),
  replace: optional(BOOLEAN),
}

/** Copies an owner, whose fields may be inherited. */
export const copyOwner = (owner: FileOwner): FileOwner => ({
  ...owner,
  uid: owner.uid,
  gid: owner.gid,
  mode: owner.mode,
})

/** Copies a list of files. The values still belong to the caller. */
export const copyFiles = (files: readonly SecretFile[]): readonly SecretFile[] =>
  files.map((file) => ({ ...copyOwner(file), name: file.name, value: file.value }))

/** The error for a task whose files exist, and cannot be replaced. */
export const delivered = (): SecretsError =>
  new SecretsError(
    'TASK_DELIVERED',
    'the task has its files already; withdraw them first, or give each delivery replace: true and the same owner',
  )

/** Creates the `TASK_WITHDRAWN` error, for a delivery whose files were removed before it finished. */
export const withdrawn = (): SecretsError =>
  new SecretsError('TASK_WITHDRAWN', 'the files of the task were withdrawn before all of them were there')

export const mountFull = (facts?: ErrorOptions): SecretsError =>
  new SecretsError(
    'MOUNT_FULL',
    'the mount has no room for the files of the task; end other tasks or enlarge it',
    facts,
  )
