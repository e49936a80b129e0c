import { toBytes } from '@leastwise/base'

/**
 * Throws a `TypeError` unless a root's private key converts to bytes, or is absent because the key is stored elsewhere.
 * This catches a key that JSON has turned into an object.
 */
export function checkRootKey(privateKey: unknown): void {
  if (privateKey !== null && privateKey !== undefined) toBytes('privateKey', privateKey)
}
