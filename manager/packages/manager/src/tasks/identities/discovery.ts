import { ClusterError, type OidcDocuments } from '@leastwise/contract'
import type { ClusterState } from '../../state/cluster-state.ts'
import { listTaskKeySets } from '../../state/parts/identity/task-keys.ts'
import { requireJwtIssuer } from './task-names.ts'

const LOOPBACK_HOST_PATTERN = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/
const MAX_ISSUER_CHARS = 255

/**
 * Validates the URL of an issuer. The URL is returned unchanged, because verifiers compare it as a string.
 *
 * @throws ClusterError `ADDRESS_INVALID`
 */
export function parseIssuerUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null
  const isSecure = url?.protocol === 'https:' || (url?.protocol === 'http:' && LOOPBACK_HOST_PATTERN.test(url.hostname))
  const isPlain = url !== null && [text, `${text}/`].includes(`${url.origin}${url.pathname}`)
  if (isSecure && isPlain && text.length <= MAX_ISSUER_CHARS) return text
  throw new ClusterError(
    'ADDRESS_INVALID',
    `the issuer is not a URL of at most ${MAX_ISSUER_CHARS} characters in its normal form; write https://HOST[/PATH], without user or query, and http only for loopback`,
  )
}

/** Returns the public keys for JWTs. The JWK field `use` must be `sig` for OIDC, and `jwt-svid` for a SPIFFE bundle. */
export const listJwks = ({ taskKeys }: Pick<ClusterState, 'taskKeys'>, use: 'jwt-svid' | 'sig'): readonly object[] =>
  listTaskKeySets(taskKeys.ring).map(({ id, jwk }) => ({ use, kty: 'RSA', alg: 'RS256', kid: id, ...jwk }))

/**
 * @throws ClusterError `IDENTITY_NOT_CONFIGURED`
 * @see OpenID Connect Discovery 1.0 section 3
 */
export function formatOidcDocuments(state: Pick<ClusterState, 'taskKeys'>): OidcDocuments {
  const issuer = requireJwtIssuer(state)
  const configuration = {
    issuer,
    jwks_uri: `${issuer.replace(/\/$/, '')}/.well-known/jwks.json`,
    response_types_supported: ['id_token'],
    subject_types_supported: ['public'],
    id_token_signing_alg_values_supported: ['RS256'],
    claims_supported: ['aud', 'exp', 'iat', 'iss', 'jti', 'node', 'service', 'sub', 'task', 'zone'],
  }
  return {
    '.well-known/openid-configuration': JSON.stringify(configuration),
    '.well-known/jwks.json': JSON.stringify({ keys: listJwks(state, 'sig') }),
  }
}
