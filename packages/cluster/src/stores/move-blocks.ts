import type { Store } from '@leastwise/base/node'

/**
 * Moves the CA, the join tokens and the secrets into an empty directory or store. The source keeps its encrypted data,
 * but no longer opens. After a failure or a kill, repeat the call. An identity and a journal stay where they are.
 *
 * @throws IdentityError `CLUSTER_EXISTS` if the target is not empty, `CLUSTER_MISSING` if the source is,
 * `STATE_MOVED` if it has moved already, `ALREADY_RUNNING`, `KEY_FILE_WRONG_KEY`, `NOT_LOCKED`, `STORE_FAILED`.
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
export async function moveBlocks(options: {
  readonly from: { readonly directory: string } | { readonly store: Store }
  readonly to?: { readonly directory: string } | { readonly store: Store }
  /** In place of `to`: lets the source open again. It lacks all changes of the target, which must never run again. */
  readonly targetIsLost?: boolean
  /** The key of the source, which locks the target too. Of a pair, either opens the source, and the first locks. */
  readonly unlockKey: string | Uint8Array | readonly (string | Uint8Array)[]
  /** The default is all three. Each must exist. */
  readonly blocks?: readonly ('ca' | 'secrets' | 'tokens')[]
}): Promise<void> {
  await (await import('./move-steps.ts')).moveBlocks(options)
}
