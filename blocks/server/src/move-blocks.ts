// The public `moveBlocks`. `runMove` of `storage` does the work, and gets `IdentityError` as the class of its errors. Both
// are imported on demand, so that `leastwise/stores` stays small.

import { copyWithKeys } from '@leastwise/base'
import type { MoveBlocksOptions } from '@leastwise/storage/move/move-options.ts'

/**
 * Moves the CA, the join tokens and the secrets into an empty directory or store. The source keeps its encrypted data,
 * but no longer opens. After a failure or a kill, repeat the call. An identity and a journal stay where they are.
 *
 * @throws IdentityError `CLUSTER_EXISTS` if the target is not empty, `CLUSTER_MISSING` if the source is, and
 * `STATE_MOVED` if it has moved already. Also `ALREADY_RUNNING`, `DISK_FULL`, `KEY_FILE_WRONG_KEY`, `NOT_LOCKED`,
 * `STATE_FILE_DAMAGED`, `STATE_TOO_LARGE`, `STORE_FAILED`.
 * @throws TypeError for an option that does not exist or has a wrong type.
 *
 * @example
 * ```ts
 * import { generateUnlockKey, openCa } from 'leastwise/identity/node'
 * import { moveBlocks } from 'leastwise/stores'
 *
 * const [from, to, unlockKey] = [{ directory: 'old' }, { directory: 'new' }, generateUnlockKey()]
 * await (await openCa({ ...from, unlockKey })).close()
 *
 * await moveBlocks({ from, to, unlockKey, blocks: ['ca'] }) // This host has no tokens and no secrets.
 * await assert.rejects(openCa({ ...from, unlockKey }), { code: 'STATE_MOVED' })
 * ```
 */
export async function moveBlocks(options: MoveBlocksOptions): Promise<void> {
  // The unlock key is copied before the first `await`, and the copy is wiped at the end.
  const [ownOptions, wipe] = copyWithKeys(options)
  try {
    const { runMove } = await import('@leastwise/storage/move/run-move.ts')
    const { IdentityError } = await import('@leastwise/identity/errors.ts')
    await runMove(ownOptions, IdentityError)
  } finally {
    wipe()
  }
}
