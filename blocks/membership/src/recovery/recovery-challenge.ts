import { checkComparableTime, DIGEST, RANDOM, readPureOptions } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Digest, RandomSource } from '@leastwise/identity/ports.ts'

/** The length of a recovery challenge: a timestamp of 8 bytes, and an HMAC of 32 bytes. */
export const RECOVERY_CHALLENGE_BYTES = 40

/** How long a recovery challenge is valid: one minute, which is enough for one answer over a slow connection. */
export const RECOVERY_CHALLENGE_TTL_MS = 60_000

const BLOCK_BYTES = 64
const INSTANT_BYTES = 8

/**
 * Creates and checks the challenges that a node signs to prove that its recovery request is recent. Only the object
 * that has created a challenge accepts it.
 */
export interface RecoveryChallenges {
  /** Returns a new challenge for the time `now`. */
  readonly create: (now: number) => Uint8Array<ArrayBuffer>
  /**
   * Checks that this object has created the challenge within the last minute.
   *
   * @throws {@link IdentityError} `RECOVERY_CHALLENGE_EXPIRED` for any other challenge.
   */
  readonly check: (challenge: Uint8Array, now: number) => void
}

const refused = (): IdentityError =>
  new IdentityError(
    'RECOVERY_CHALLENGE_EXPIRED',
    'challenge is too old, or another manager gave it; ask this manager for a new one',
  )

/** Computes the HMAC-SHA-256 of a message (RFC 2104). The key must be exactly one block long. */
function hmac(key: Uint8Array, message: Uint8Array, digest: Digest): Uint8Array<ArrayBuffer> {
  const over = (pad: number, data: Uint8Array): Uint8Array<ArrayBuffer> => {
    const bytes = new Uint8Array(BLOCK_BYTES + data.length)
    bytes.set(key.map((byte) => byte ^ pad))
    bytes.set(data, BLOCK_BYTES)
    return digest.sha256(bytes)
  }
  return over(0x5c, over(0x36, message))
}

/** Compares two tags in constant time. */
function sameTag(left: Uint8Array, right: Uint8Array): boolean {
  let difference = left.length ^ right.length
  for (let at = 0; at < left.length; at += 1) difference |= (left[at] ?? 0) ^ (right[at] ?? 0)
  return difference === 0
}

/**
 * Creates challenges that the manager does not have to store. Each is a timestamp, authenticated with a key that only
 * this process has. Anonymous callers who request many thus use no memory, and displace no other challenge. A challenge
 * may be used twice before it expires. The membership ensures that a granted recovery cannot be granted again.
 */
export function createRecoveryChallenges(options: {
  readonly random: RandomSource
  readonly digest: Digest
}): RecoveryChallenges {
  const rules = { random: RANDOM, digest: DIGEST }
  const { random, digest } = readPureOptions('createRecoveryChallenges', options, rules)
  const key = random.bytes(BLOCK_BYTES)
  const tagOf = (instant: Uint8Array): Uint8Array => hmac(key, instant, digest)
  return {
    create: (now) => {
      const challenge = new Uint8Array(RECOVERY_CHALLENGE_BYTES)
      new DataView(challenge.buffer).setBigUint64(0, BigInt(Math.floor(now)))
      challenge.set(tagOf(challenge.subarray(0, INSTANT_BYTES)), INSTANT_BYTES)
      return challenge
    },
    check: (challenge, now) => {
      checkComparableTime('now', now)
      if (challenge.length !== RECOVERY_CHALLENGE_BYTES) throw refused()
      const instant = Uint8Array.from(challenge.subarray(0, INSTANT_BYTES))
      if (!sameTag(tagOf(instant), challenge.subarray(INSTANT_BYTES))) throw refused()
      const age = now - Number(new DataView(instant.buffer).getBigUint64(0))
      // The limit also applies to a timestamp in the future, so that setting the clock back does not keep a challenge
      // valid.
      if (age > RECOVERY_CHALLENGE_TTL_MS || age < -RECOVERY_CHALLENGE_TTL_MS) throw refused()
    },
  }
}
