import { createJoinToken, type JoinTokenParts } from '@leastwise/tokens/join-token.ts'
import type { JoinToken } from 'leastwise/tokens'

/** Returns the text of the join token that has this digest and this secret. */
export function formatJoinToken({ trustDigest, secret }: JoinTokenParts): JoinToken {
  const random = { bytes: () => secret.expose((bytes) => Uint8Array.from(bytes)) }
  return createJoinToken({ trustDigest, random }).token
}
