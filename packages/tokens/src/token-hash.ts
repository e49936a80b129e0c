// The registry stores only hashes of join tokens. So an attacker who reads its storage gets no token to join with.

import { type Digest, formatHex } from '@leastwise/base'
import { TOKEN_SECRET_BYTES, type TokenSecret } from './token-secret.ts'

// This prefix separates the hash from other uses of SHA-256 on the same 16 bytes. The number is the version of the
// derivation. A registry's log stores the resulting hashes for as long as their tokens exist.
const DOMAIN = new TextEncoder().encode('leastwise token secret 1\0')

// Specification: hashes of the registry
// - token hash: SHA-256 of `leastwise token secret 1`, one zero byte, and the 16 bytes of the secret; here
//   `5ae25a5cfad03aa91bbe6e41722201e1e8dc213a6aabb1a8cb274ffcddac8cec`
// - public key hash: SHA-256 of the DER SubjectPublicKeyInfo of the joiner
declare const tokenHash: unique symbol

/**
 * The hash of a token's secret, by which the registry identifies the token. It has 64 hex digits, and does not reveal
 * the secret.
 */
export type TokenHash = string & { readonly [tokenHash]: true }

/**
 * Returns the hash under which the registry stores and finds a token.
 *
 * SHA-256 without stretching is enough, because the secret has 128 random bits. For the same reason, the timing of a
 * lookup by hash reveals nothing useful.
 *
 * @throws TypeError if the secret was wiped.
 */
export function hashTokenSecret(secret: TokenSecret, digest: Digest): TokenHash {
  const input = new Uint8Array(DOMAIN.length + TOKEN_SECRET_BYTES)
  input.set(DOMAIN)
  secret.expose((bytes) => {
    input.set(bytes, DOMAIN.length)
  })
  const hash = formatHex(digest.sha256(input)) as TokenHash
  input.fill(0)
  return hash
}

/**
 * Returns the SHA-256 of a public key as 64 hex digits. The registry uses it to record which key has redeemed a token.
 *
 * @param spki - The key as DER SubjectPublicKeyInfo (RFC 5280 section 4.1). This form is the same in every certificate
 *   request for the key.
 */
export function hashPublicKey(spki: Uint8Array, digest: Digest): string {
  return formatHex(digest.sha256(spki))
}
