// Authenticates the requests to an external CA of cfssl with a shared key.

import { createHmac, createSecretKey } from 'node:crypto'
import type { RequestAuthenticator } from '../ports.ts'

/**
 * The minimum length of the key for {@link hmacAuthenticator}: 128 bits. A shorter key could be found by brute force.
 */
export const MIN_HMAC_KEY_BYTES = 16

/**
 * Creates an authenticator for cfssl's standard scheme, in which the token is the HMAC-SHA-256 of the request with a
 * shared key.
 *
 * @param key - The raw bytes of the key. The configuration of cfssl has them in hex. They are copied, and cannot be
 *   read back.
 * @throws RangeError if the key has fewer than 16 bytes.
 */
export function hmacAuthenticator(key: Uint8Array): RequestAuthenticator {
  if (key.length < MIN_HMAC_KEY_BYTES)
    throw new RangeError(`key of request tokens must have at least ${MIN_HMAC_KEY_BYTES} bytes, got ${key.length}`)
  const secret = createSecretKey(key)
  return { authenticate: (request) => new Uint8Array(createHmac('sha256', secret).update(request).digest()) }
}
