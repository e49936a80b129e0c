import type { RandomSource } from '@leastwise/base'
import { draw } from './draw.ts'
import { moveIntoSecret, readSecretBytes, SecretBytes } from './secret-bytes.ts'

/**
 * The length of a join token's secret: 128 bits, as in Docker Swarm. It cannot be guessed, so it is safe to store an
 * unsalted hash of it.
 */
export const TOKEN_SECRET_BYTES = 16

/**
 * The secret part of a join token. Anyone who knows it can join the cluster. It prints as `[token secret]`. Declare it
 * with `using`, so that it is wiped after use.
 */
export class TokenSecret extends SecretBytes {
  /**
   * @param bytes - 16 bytes from a cryptographic random source; they are copied.
   * @throws RangeError if there are more or fewer bytes.
   */
  constructor(bytes: Uint8Array) {
    super(readSecretBytes('a token secret', bytes, TOKEN_SECRET_BYTES))
  }

  override get kind(): 'token secret' {
    return 'token secret'
  }
}

/** Creates a token secret from {@link TOKEN_SECRET_BYTES} random bytes. It calls the random source once. */
export function createTokenSecret(random: RandomSource): TokenSecret {
  return moveIntoSecret(TokenSecret, draw(random, TOKEN_SECRET_BYTES))
}
