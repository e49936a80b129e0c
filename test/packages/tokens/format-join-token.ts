import { createJoinToken, type JoinToken, type JoinTokenParts } from '@leastwise/tokens/parts'

/** Returns the text of the join token that has this digest and this secret. */
export function formatJoinToken({ trustDigest, secret }: JoinTokenParts): JoinToken {
  const random = { bytes: () => secret.expose((bytes) => Uint8Array.from(bytes)) }
  return createJoinToken({ trustDigest, random }).token
}
