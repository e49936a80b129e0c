import { decodeBase36, decodeUnpaddedBase64, formatHex, MAX_JOIN_TOKEN_CHARS } from '@leastwise/base'
import { TOKEN_SECRET_BYTES } from '../token-secret.ts'
import { TRUST_DIGEST_BYTES } from '../trust-digest.ts'
import { UNLOCK_KEY_BYTES } from '../unlock-key.ts'

// Matches the formats of `parseJoinToken`, `parseUnlockKey` and of a key share anywhere in a text. Each repetition has
// a fixed count, or ends before a character that it cannot match. So there is no backtracking, and each position costs
// at most the length of a leak. The look-ahead consumes nothing, because a leak may begin in the last characters of the
// previous leak: an unlock key may end in SWM.
const SHAPE =
  /SWM(?=(TKN-(?:1|2-[01])-([0-9a-z]{50})-([0-9a-z]{25}))|(KEY-1-([A-Za-z0-9+/]{43})))|LWS(?=(HARE-1-[1-9]\d{0,2}of[1-9]\d{0,2}-[1-9]\d{0,2}-[0-9a-z]{25}-([0-9a-z]{50})-[0-9a-z]{8}))/g
const MARK_CHARS = 3
/** The secret part of a share: its value, a hyphen, and the checksum, which reveals something about the value. */
const SHARE_SECRET_CHARS = 59
/** The length of the longest share: `LWSHARE-1-255of255-255-`, a set id of 25 digits, a hyphen, and the secret part. */
const MAX_SHARE_CHARS = 108
const DIGEST_PREFIX_DIGITS = 8

/** The length of the longest token, key or key share, in characters. */
export const MAX_LEAK_CHARS: number = /* @__PURE__ */ Math.max(MAX_JOIN_TOKEN_CHARS, MAX_SHARE_CHARS)

/** The kind of secret that was leaked. */
export type LeakKind = 'join-token' | 'unlock-key' | 'unlock-key-share'

/** The position of a token, key or key share in a text. Its last `secretLength` characters are the secret. */
export interface SecretPart {
  readonly kind: LeakKind
  readonly start: number
  readonly length: number
  readonly secretLength: number
  /** The first 8 hex digits of a join token's trust digest. `null` for an unlock key and for a key share. */
  readonly digestPrefix: string | null
}

/**
 * Yields all tokens, keys and key shares in a text, in the order of their start. The last characters of one match may
 * also be the first characters of the next match.
 */
export function* secretParts(text: string): Generator<SecretPart, void, void> {
  for (const match of text.matchAll(SHAPE)) {
    const [, token, digest, tokenSecret, unlockKey, key, share, value] = match
    const start = match.index
    if (token !== undefined && digest !== undefined && tokenSecret !== undefined) {
      const digestPrefix = prefixOfToken(digest, tokenSecret)
      if (digestPrefix === null) continue
      const length = MARK_CHARS + token.length
      yield { kind: 'join-token', start, length, secretLength: tokenSecret.length, digestPrefix }
    } else if (unlockKey !== undefined && key !== undefined) {
      if (!isWhole(decodeUnpaddedBase64(key))) continue
      const length = MARK_CHARS + unlockKey.length
      yield { kind: 'unlock-key', start, length, secretLength: key.length, digestPrefix: null }
    } else if (share !== undefined && value !== undefined) {
      // The checksum is not verified, because a share with a typing error still reveals most of its value.
      if (!isWhole(decodeBase36(value, UNLOCK_KEY_BYTES))) continue
      const length = MARK_CHARS + share.length
      yield { kind: 'unlock-key-share', start, length, secretLength: SHARE_SECRET_CHARS, digestPrefix: null }
    }
  }
}

/** Returns the first hex digits of the digest, or `null` if the digest exceeds 256 bits or the secret 128 bits. */
function prefixOfToken(digestDigits: string, secretDigits: string): string | null {
  const digest = decodeBase36(digestDigits, TRUST_DIGEST_BYTES)
  if (digest === null || !isWhole(decodeBase36(secretDigits, TOKEN_SECRET_BYTES))) return null
  return formatHex(digest).slice(0, DIGEST_PREFIX_DIGITS)
}

/** Whether the secret could be decoded. The decoded bytes are overwritten at once. */
function isWhole(secret: Uint8Array | null): boolean {
  secret?.fill(0)
  return secret !== null
}
