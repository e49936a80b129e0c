import { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'

/**
 * Creates an unlock key, as a string. Store the key safely before you use it to lock a manager or a journal. A locked
 * manager or journal cannot be opened without the key.
 *
 * @example
 * ```ts
 * import { createUnlockKey, openManager } from 'leastwise'
 *
 * const unlockKey = createUnlockKey() // create it once, and store it away from the manager's disk
 * const options = { directory: 'manager', listen: '127.0.0.1:0' }
 * const manager = await openManager({ ...options, unlockKey })
 * await manager.close()
 * await assert.rejects(openManager(options), { code: 'KEYS_LOCKED' })
 * ```
 */
export const createUnlockKey = (): string => generateUnlockKey()
