import { createPublicKey, type webcrypto } from 'node:crypto'
import { isAbsolute } from 'node:path'
import { ClusterError, checkJsonText, type NewJoinRule, parseNodeLabels } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { MAX_NODES } from '@leastwise/membership/membership/membership.ts'
import { JOIN_RULE_NAME_PATTERN } from '@leastwise/peer'
import type { JoinRule } from '../../state/parts/identity/join-rules.ts'
import { hasAllRights, parseRights } from '../../state/parts/identity/rights.ts'

const DEFAULT_MAX_NODES = 100
// Limit: claims of a rule. Beyond it: `USAGE`.
const MAX_CLAIMS_PER_JOIN_RULE = 16
// Limit: a JWK Set in a rule. Beyond it: `USAGE`.
const MAX_STORED_JWKS_BYTES = 32_768

const PRINTABLE_PATTERN = /^\P{C}{1,512}$/u
const LOOPBACK_HOST_PATTERN = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/

/**
 * The claims that identify an account, a repository or a project. A rule with only other claims could admit any
 * customer of the platform that issues the JWTs.
 */
export const OWNER_IDENTIFYING_CLAIMS: readonly string[] = [
  'sub',
  'client_id',
  'repository_id',
  'repository',
  'repository_owner_id',
  'project_id',
  'project_path',
  'namespace_id',
  // Buildkite
  'organization_id',
  'organization_slug',
  'pipeline_id',
  // Bitbucket
  'repositoryUuid',
  'workspaceUuid',
  // CircleCI
  'oidc.circleci.com/org-id',
  'oidc.circleci.com/project-id',
  // Microsoft Entra
  'oid',
  'xms_mirid',
  // Google Compute Engine
  'google.compute_engine.project_id',
  'google.compute_engine.project_number',
  // AWS
  'https://sts.amazonaws.com/.aws_account',
  'https://sts.amazonaws.com/.org_id',
]

const usageError = (message: string): ClusterError => new ClusterError('USAGE', message)

function operatorFieldsOf(rule: NewJoinRule): Partial<JoinRule> {
  if (rule.operator !== true) {
    if (rule.readOnly === true) throw usageError('only operators can be read-only; add --operator or operator')
    if (rule.ownZoneOnly === true || rule.publishOnly === true)
      throw usageError('only operators have this limit; add --operator or operator')
    return {}
  }
  const rights = parseRights(rule)
  if (hasAllRights(rights))
    throw usageError('a rule never gives all rights; give its operators a zone, or make them read-only')
  if (parseNodeLabels(rule.labels) !== undefined) throw usageError('an operator has no labels; leave them out')
  return { operator: true, ...rights, ...(rights.ownZoneOnly && { readOnly: true }) }
}

function checkIssuer({ issuer, keys }: NewJoinRule): void {
  if (/\/\.well-known\/openid-configuration\/?$/.test(issuer))
    throw usageError('this is the address of the discovery document; leave out /.well-known/openid-configuration')
  if (!PRINTABLE_PATTERN.test(issuer) || issuer.trim() !== issuer)
    throw usageError(
      'the issuer has 1 to 512 printable characters, and no space at its ends; copy the claim iss of a JWT',
    )
  // Nothing is fetched for a rule with keys, so its issuer can be any string.
  if (keys !== undefined) return
  const url = !/[\s?#@]/.test(issuer) && URL.canParse(issuer) ? new URL(issuer) : null
  if (url?.protocol === 'https:' || (url?.protocol === 'http:' && LOOPBACK_HOST_PATTERN.test(url.hostname))) return
  throw usageError(
    'managers fetch keys only from an https URL without a user, a query or a fragment; copy the claim iss of a JWT, and if it is no such URL, give the keys of the issuer with --keys or keys',
  )
}

/**
 * Returns the claim that a platform option (`kubernetes`, `githubRepositoryId` or `gitlabProjectId`) requires. Returns
 * null if the rule has no platform option.
 */
function platformClaimOf({ kubernetes, githubRepositoryId, gitlabProjectId, claims = {} }: NewJoinRule) {
  if ([kubernetes, githubRepositoryId, gitlabProjectId].filter((one) => one !== undefined).length > 1)
    throw usageError('a rule is for one platform; name a service account, a repository or a project')
  if (kubernetes !== undefined) {
    if (!/^[a-z\d-]{1,63}\/[a-z\d.-]{1,253}$/.test(kubernetes))
      throw usageError('this is not a service account; write it as NAMESPACE/NAME')
    return ['sub', `system:serviceaccount:${kubernetes.replace('/', ':')}`] as const
  }
  const id = githubRepositoryId ?? gitlabProjectId
  if (id === undefined) return null
  if (!/^[1-9]\d{0,19}$/.test(id)) throw usageError('the id of a repository or a project is a number; look it up there')
  const isGitHub = githubRepositoryId !== undefined
  if (claims['ref']?.startsWith('refs/') === !isGitHub)
    throw usageError('this ref can never match; write refs/heads/main for GitHub, and main for GitLab')
  return [isGitHub ? 'repository_id' : 'project_id', id] as const
}

function buildRequiredClaims(rule: NewJoinRule): JoinRule['claims'] {
  const platform = platformClaimOf(rule)
  const claims = [...Object.entries(rule.claims ?? {}), ...(platform === null ? [] : [platform])]
  if (new Set(claims.map(([name]) => name)).size < claims.length)
    throw usageError("the platform's option already sets one of the claims; leave that claim out")
  if (claims.length > MAX_CLAIMS_PER_JOIN_RULE)
    throw usageError(`a rule has at most ${MAX_CLAIMS_PER_JOIN_RULE} claims; leave some out`)
  if (claims.some(([name, value]) => name === '__proto__' || ![name, value].every((s) => PRINTABLE_PATTERN.test(s))))
    throw usageError('the name and the value of a claim have 1 to 512 printable characters; correct them')
  if (claims.some(([name, value]) => name === 'iss' && value !== rule.issuer))
    throw usageError('the claim iss differs from the issuer, so no JWT can match; leave that claim out')
  if (!claims.some(([name]) => OWNER_IDENTIFYING_CLAIMS.includes(name)))
    throw usageError(
      `the rule would admit every customer of the issuer; name a service account, a repository or a project, or one of the claims ${OWNER_IDENTIFYING_CLAIMS.join(', ')}`,
    )
  return Object.fromEntries(claims)
}

/** Returns null for a key of another kind than RSA and EC. An issuer may publish such keys beside those that it uses. */
const keyTypeOf = (key: webcrypto.JsonWebKey): string | null =>
  key.kty === 'RSA' || key.kty === 'EC' ? (createPublicKey({ key, format: 'jwk' }).asymmetricKeyType ?? null) : null

/** Returns a JWK Set in compact form. A private key is refused, so that no private key is written to the log. */
function normalizeJwks(text: string): string {
  if (Buffer.byteLength(text) > MAX_STORED_JWKS_BYTES)
    throw usageError(`the keys have more than ${MAX_STORED_JWKS_BYTES} bytes; leave out those that are not in use`)
  checkJsonText(text.trim(), 'the JWK Set')
  try {
    const { keys } = JSON.parse(text.trim()) as { readonly keys: readonly webcrypto.JsonWebKey[] }
    const types = keys.map(keyTypeOf)
    if (
      !keys.some((key) => ['d', 'k', 'priv'].some((name) => name in key)) &&
      types.some((type) => type === 'rsa' || type === 'ec')
    )
      return JSON.stringify({ keys })
  } catch {
    // The error is discarded, because its message could quote the input.
  }
  throw usageError("the keys are not a JWK Set of public RSA or EC keys; give the document at the issuer's jwks_uri")
}

/**
 * Validates a new rule, and returns its stored form.
 *
 * @throws ClusterError `USAGE`; IdentityError for an invalid zone.
 */
export function buildJoinRule(rule: NewJoinRule, createdAt: number): JoinRule {
  const { name, issuer, zone, maxNodes = DEFAULT_MAX_NODES, keys, caFile, tokenFile } = rule
  if (!JOIN_RULE_NAME_PATTERN.test(name))
    throw usageError('the name of a rule has 1 to 40 lower-case letters, digits and hyphens; choose another one')
  checkIssuer(rule)
  if (maxNodes < 1 || maxNodes > MAX_NODES) throw usageError(`a rule has 1 to ${MAX_NODES} nodes; choose such a limit`)
  const files = [caFile, tokenFile].filter((path) => path !== undefined)
  if (files.some((path) => !isAbsolute(path) || !PRINTABLE_PATTERN.test(path)))
    throw usageError('every manager reads the CA file and the token file of the issuer; give absolute paths')
  if (keys !== undefined && files.length > 0)
    throw usageError('a rule with keys fetches none; leave out the CA file and the token file')
  if (rule.reusableJwts === true && (rule.operator === true || rule.kubernetes !== undefined))
    throw usageError('a rule for operators or for pods does not take reusable JWTs; leave that option out')
  const labels = parseNodeLabels(rule.labels)
  return {
    name,
    issuer,
    claims: buildRequiredClaims(rule),
    maxNodes,
    createdAt,
    ...operatorFieldsOf(rule),
    ...(zone === undefined ? {} : { zone: parseZone(zone) }),
    ...(labels === undefined ? {} : { labels }),
    ...(rule.reusableJwts === true ? { reusableJwts: true } : {}),
    ...(keys === undefined ? {} : { keys: normalizeJwks(keys) }),
    ...(caFile === undefined ? {} : { caFile }),
    ...(tokenFile === undefined ? {} : { tokenFile }),
  }
}
