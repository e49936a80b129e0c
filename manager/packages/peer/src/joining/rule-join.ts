import { toTerminalSafeJson } from '@leastwise/contract'
import { TokenError } from '@leastwise/tokens/errors.ts'
import { parseJoinToken } from '@leastwise/tokens/join-token.ts'

// Limit: a JWT of a joining worker. Beyond it: `JOIN_JWT_UNUSABLE`.
export const MAX_JOIN_JWT_BYTES = 16_384

export const JOIN_RULE_NAME_PATTERN = /^[a-z\d][a-z\d-]{0,39}$/

/**
 * What a manager knows about the identity in a worker's directory.
 *
 * - `member`: the certificate is accepted.
 * - `lost`: the node was removed for its absence, or the manager does not know the certificate, as after a restore.
 * - `removed`: an operator has removed the node or its rule, or the node has left.
 * - `other-rule`: the node has not joined by the rule that the worker names.
 */
export type IdentityStanding = 'lost' | 'member' | 'other-rule' | 'removed'

/** Returns the audience that the JWT of a joining worker must have. */
export const joinAudienceOf = (clusterId: string): string => `leastwise:${clusterId}`

/**
 * Returns the forms in which a JWT may name the audience. Microsoft Entra issues JWTs only for registered URIs, such as
 * `api://TENANT/NAME`. Both forms name the cluster, so no JWT for another service fits.
 */
export function listAudienceForms(audience: string, claims: unknown): string[] {
  const tenant = readClaim(claims, 'tid')
  return typeof tenant === 'string' ? [audience, `api://${tenant}/${audience.replace(':', '-')}`] : [audience]
}

/** Returns the public half of a join token, which is the digest of the cluster's root. */
export const rootDigestOfToken = (token: string): string => token.split('-')[2] ?? ''

/**
 * Builds a join token that has the cluster's root digest, and zeros in place of the secret. A node uses this token only
 * to verify its manager, and never sends the token.
 *
 * @throws TokenError `TOKEN_MALFORMED`
 */
export function createJoinTokenWithZeroSecret(cluster: string): string {
  try {
    return parseJoinToken(`SWMTKN-1-${cluster}-${'0'.repeat(25)}`).token
  } catch {
    throw new TokenError('TOKEN_MALFORMED', 'this is not the digest of a cluster; copy it from join-rule ls')
  }
}

/** Returns the claims of a JWT without verifying it, or null if the string is not a JWT. */
export function readUnverifiedClaims(jwt: string): Readonly<Record<string, unknown>> | null {
  const payload = /^[\w-]+\.([\w-]+)\.[\w-]+$/.exec(jwt)?.[1]
  try {
    const claims: unknown = JSON.parse(Buffer.from(payload ?? '', 'base64url').toString())
    return typeof claims === 'object' ? (claims as Readonly<Record<string, unknown>> | null) : null
  } catch {
    return null
  }
}

/** Returns a member of a JWT's claims, or of an object in a claim. Returns undefined if there is no such member. */
export const readClaim = (claims: unknown, name: string): unknown =>
  typeof claims === 'object' && claims !== null && Object.hasOwn(claims, name) ? Reflect.get(claims, name) : undefined

/** Returns the uid of the Kubernetes pod to which a JWT is bound. */
export const podUidOf = (claims: unknown): unknown =>
  readClaim(readClaim(readClaim(claims, 'kubernetes.io'), 'pod'), 'uid')

const MAX_QUOTED_CLAIM_CHARS = 200

/** Formats the value of a claim for a message: as JSON on one line, and cut to a limited length. */
export function quoteClaim(value: unknown): string {
  if (value === undefined) return 'missing'
  // Only the first level is formatted, because a stranger can nest a value deeply enough to overflow the stack.
  const flat = (one: unknown): unknown => (typeof one === 'object' && one !== null ? '...' : one)
  const text = toTerminalSafeJson(Array.isArray(value) ? value.map(flat) : flat(value))
  return text.length > MAX_QUOTED_CLAIM_CHARS ? `${text.slice(0, MAX_QUOTED_CLAIM_CHARS)}...` : text
}

/** Returns a text that is equal for two JWTs if they have the same issuer, subject and pod. Nothing is verified. */
export function jwtOwnerOf(jwt: string): string {
  const claims = readUnverifiedClaims(jwt)
  return JSON.stringify([claims?.['iss'], claims?.['sub'], podUidOf(claims)])
}
