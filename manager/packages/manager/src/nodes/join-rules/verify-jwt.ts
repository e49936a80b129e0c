import { createHash } from 'node:crypto'
import {
  listAudienceForms,
  MAX_JOIN_JWT_BYTES,
  podUidOf,
  quoteClaim,
  readClaim,
  readUnverifiedClaims,
} from '@leastwise/peer'
import { errors, type JWTPayload, type JWTVerifyGetKey, type JWTVerifyOptions, jwtVerify } from 'jose'
import { type JoinRule, MAX_ISSUER_CLOCK_AHEAD_MS, MAX_JWT_LIFETIME_MS } from '../../state/parts/identity/join-rules.ts'
import type { JobRun } from '../../state/parts/identity/rights.ts'
import { checkGitHubEvent } from './github-events.ts'
import { createJwtKeyResolver } from './issuer-keys.ts'
import { checkClaims, describeDifference } from './match-claims.ts'
import { JoinRefusal } from './refusal.ts'

/** The data that is taken from a verified JWT. */
export interface VerifiedJwt {
  readonly subject: string
  /**
   * Identifies the JWT's pod. Without a pod it identifies the `jti`, and without a `jti` the signed part of the JWT. The
   * signature is left out, because anyone can change it into another valid one.
   */
  readonly instance: string
  readonly isPod: boolean
  /** The name of the pod, for the audit trail. */
  readonly pod?: string
  readonly issuedAt: number
  /** For each audit record of a CI job. */
  readonly run: JobRun
  /** For the audit record of a job's login. */
  readonly details: Readonly<Record<string, string>>
}

/** The claims of GitHub, GitLab and Buildkite that say which run has got a JWT, and who has started the run. */
const RUN_CLAIMS = { run: ['run_id', 'build_number', 'pipeline_id'], actor: ['actor', 'user_login'] }
const DETAIL_CLAIMS = {
  attempt: ['run_attempt'],
  job: ['job_id'],
  workflow: ['workflow_ref', 'ci_config_ref_uri'],
  commit: ['sha', 'build_commit'],
}
const RECORDED_CLAIM_PATTERN = /^\P{C}{1,256}$/u

/** Gives each name the value of the first of its claims that the JWT has. */
const pickClaims = (payload: JWTPayload, claims: Readonly<Record<string, readonly string[]>>): Record<string, string> =>
  Object.fromEntries(
    Object.entries(claims).flatMap(([name, known]) => {
      const value = known
        .map((claim) => payload[claim])
        .find((one) => typeof one === 'string' || typeof one === 'number')
      return value !== undefined && RECORDED_CLAIM_PATTERN.test(String(value)) ? [[name, String(value)]] : []
    }),
  )

/** A JWT of Azure lasts 24 hours, and its `iat` is 5 minutes in the past. */
// Limit: further lifetime of a JWT, if the rule has `reusableJwts`. Beyond it: `JOIN_JWT_REJECTED`.
const REUSABLE_JWT_EXTRA_MS = 600_000
const JWT_SUBJECT_PATTERN = /^\P{C}{1,1024}$/u

const jwtExpiredRefusal = (): JoinRefusal => new JoinRefusal('expired', 'the JWT has expired')
const jwtNotYetValidRefusal = (): JoinRefusal =>
  new JoinRefusal('not-yet-valid', 'the JWT is not valid yet; compare the clocks')

function toJoinRefusal(error: unknown): JoinRefusal {
  if (error instanceof JoinRefusal) return error
  if (error instanceof errors.JWTExpired) return jwtExpiredRefusal()
  if (error instanceof errors.JOSEAlgNotAllowed)
    return new JoinRefusal('algorithm', 'the JWT is not signed with RS256 or ES256')
  if (error instanceof errors.JWKSNoMatchingKey)
    return new JoinRefusal('key-unknown', "the key of the JWT is not among the issuer's keys")
  if (error instanceof errors.JWSSignatureVerificationFailed)
    return new JoinRefusal('signature', 'the signature of the JWT is wrong')
  if (!(error instanceof errors.JWTClaimValidationFailed))
    return new JoinRefusal('malformed', 'the JWT or its key is malformed')
  if (error.claim === 'aud')
    return new JoinRefusal('audience', `the audience of the JWT is ${quoteClaim(error.payload.aud)}`)
  if (error.claim === 'nbf' && error.reason === 'check_failed') return jwtNotYetValidRefusal()
  return new JoinRefusal('malformed', `the JWT has no valid claim ${error.claim}`)
}

/** Verifies a JWT with each matching key in turn. A JWT without a `kid` can match several keys. */
async function verifyWithAnyKey(jwt: string, find: JWTVerifyGetKey, options: JWTVerifyOptions): Promise<JWTPayload> {
  try {
    return (await jwtVerify(jwt, find, options)).payload
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error
    for await (const key of error)
      try {
        return (await jwtVerify(jwt, key, options)).payload
      } catch (failure) {
        if (!(failure instanceof errors.JWSSignatureVerificationFailed)) throw failure
      }
    throw new errors.JWSSignatureVerificationFailed()
  }
}

function identifyJoinInstance(
  jwt: string,
  payload: JWTPayload,
  subject: string,
): Pick<VerifiedJwt, 'instance' | 'isPod' | 'pod'> {
  const isPod = readClaim(payload, 'kubernetes.io') !== undefined || subject.startsWith('system:serviceaccount:')
  const given = isPod ? podUidOf(payload) : payload.jti
  const hasId = typeof given === 'string' && given !== ''
  if (isPod && !hasId) throw new JoinRefusal('instance-missing', 'the JWT is not bound to a pod')
  const id = hasId ? given : jwt.split('.', 2)
  const named = JSON.stringify([payload.iss, isPod, id])
  const pod = readClaim(readClaim(readClaim(payload, 'kubernetes.io'), 'pod'), 'name')
  return {
    isPod,
    ...(typeof pod === 'string' ? { pod } : {}),
    instance: createHash('sha256').update(named).digest('base64url'),
  }
}

/**
 * Returns a JWT verifier, which caches the keys of each rule until the rule changes. The verifier rejects with a
 * {@link JoinRefusal}.
 */
export function createJwtVerifier(now: () => number) {
  const finders = new WeakMap<JoinRule, JWTVerifyGetKey>()
  return async (jwt: string, rule: JoinRule, audience: string): Promise<VerifiedJwt> => {
    if (Buffer.byteLength(jwt) > MAX_JOIN_JWT_BYTES)
      throw new JoinRefusal('too-large', `the JWT has more than ${MAX_JOIN_JWT_BYTES} bytes`)
    // The issuer is compared first. The key of another issuer is unknown, and that reason would hide the cause.
    const unverified = readUnverifiedClaims(jwt)
    if (unverified !== null && unverified['iss'] !== rule.issuer)
      throw new JoinRefusal('issuer', describeDifference('iss', unverified['iss'], rule.issuer))
    const find = finders.get(rule) ?? createJwtKeyResolver(rule, now)
    finders.set(rule, find)
    const payload = await verifyWithAnyKey(jwt, find, {
      issuer: rule.issuer,
      audience: listAudienceForms(audience, unverified),
      algorithms: ['RS256', 'ES256'],
      requiredClaims: ['sub', 'iat', 'exp'],
      currentDate: new Date(now()),
      clockTolerance: MAX_ISSUER_CLOCK_AHEAD_MS / 1000,
    }).catch((error: unknown) => {
      throw toJoinRefusal(error)
    })
    const { sub: subject, iat = 0, exp = 0 } = payload
    const issuedAt = Math.floor(iat * 1000)
    if (exp * 1000 <= now()) throw jwtExpiredRefusal()
    if (issuedAt > now() + MAX_ISSUER_CLOCK_AHEAD_MS) throw jwtNotYetValidRefusal()
    if (exp * 1000 - issuedAt > MAX_JWT_LIFETIME_MS + (rule.reusableJwts ? REUSABLE_JWT_EXTRA_MS : 0))
      throw new JoinRefusal('lifetime', 'the JWT lasts more than a day; a rule for Azure needs --reusable-jwts')
    if (typeof subject !== 'string' || !JWT_SUBJECT_PATTERN.test(subject))
      throw new JoinRefusal('malformed', 'the JWT has no valid claim sub')
    checkClaims(payload, rule.claims)
    checkGitHubEvent(rule, payload['event_name'])
    const instance = identifyJoinInstance(jwt, payload, subject)
    const run = { ...(instance.pod === undefined ? {} : { run: instance.pod }), ...pickClaims(payload, RUN_CLAIMS) }
    return { subject, issuedAt, ...instance, run, details: pickClaims(payload, DETAIL_CLAIMS) }
  }
}
