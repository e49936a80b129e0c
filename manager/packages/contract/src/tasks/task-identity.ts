import { ClusterError } from '../errors.ts'
import { hasExpectedType } from '../system/options/options.ts'

/**
 * The files by which a task proves its identity, `spiffe://DOMAIN/zone/ZONE/service/SERVICE`. On a node without a zone,
 * the id has no `/zone/ZONE`. The task needs a `service`, and the cluster needs a `trustDomain`.
 *
 * The task finds these files beside its secrets. The worker renews each file after half of its lifetime, and when the
 * keys change. So read the file for each login, or watch for changes with `secretSignal` or `task.secrets.watch`. A
 * template can include such a file. An environment variable cannot, because a variable is never updated.
 *
 * While no manager is reachable, a new task waits and does not start. A running task keeps its files, but the files are
 * not renewed and will expire.
 */
export interface TaskIdentity {
  /**
   * Maps each file name to the audience of its JWT, such as `{ 'vault.jwt': 'vault' }`. The cluster needs an `issuer`.
   * The JWT is signed with RS256. Its claims are `iss`, `sub`, `aud`, `iat`, `exp`, `jti`, `zone`, `service`, `task` and
   * `node`.
   */
  readonly jwt?: Readonly<Record<string, string>>
  /**
   * The name of a file that holds a certificate and its private key, in PEM. The subject is `CN=SERVICE.ZONE`, or
   * `CN=SERVICE`, and must fit into 64 characters. A program that opens the file twice during a renewal can get a
   * certificate and a key that do not match, and has to try again.
   */
  readonly certificate?: string
  /**
   * The lifetime of the JWTs and the certificate, from one minute to one day. The default is ten minutes for a JWT, and
   * one hour for a certificate.
   */
  readonly lifetimeMs?: number
  /**
   * The owner of the files. The default is the user of the task. All users of a container can read files without an
   * owner, and `psql` refuses a key file that all users can read.
   */
  readonly uid?: number
}

/** One file of a task's identity. */
export interface IdentityFile {
  readonly name: string
  /** The audience of the JWT; null if the file holds the certificate. */
  readonly audience: string | null
  readonly lifetimeMs: number
}

const MINUTE_MS = 60_000
const JWT_LIFETIME_MS = 10 * MINUTE_MS
const CERTIFICATE_LIFETIME_MS = 60 * MINUTE_MS
// Limit: lifetime of a task's JWT or certificate. Allowed: 1 minute to 24 hours; 10 minutes and 1 hour unless set.
// Beyond it: `TASK_INVALID`.
const MAX_LIFETIME_MS = 24 * 60 * MINUTE_MS
// Limit: JWTs of a task. Beyond it: `TASK_INVALID`.
const MAX_JWTS_PER_TASK = 16
const MAX_UID = 2 ** 32 - 2
/**
 * Matches a valid JWT audience. The word `certificate` is excluded, because the permissions of a signed task use that
 * word for the task's certificate.
 */
// Limit: audience of a JWT. Allowed: 512 characters. Beyond it: `TASK_INVALID`.
const AUDIENCE_PATTERN = /^(?!certificate$)[!-~]{1,512}$/

const isWholeNumber = (value: unknown, least: number, most: number): value is number =>
  Number.isInteger(value) && Number(value) >= least && Number(value) <= most

export const isAudience = (text: string): boolean => AUDIENCE_PATTERN.test(text)

export const isIdentityLifetime = (value: unknown): value is number => isWholeNumber(value, MINUTE_MS, MAX_LIFETIME_MS)

/** Returns the default lifetime of a JWT, or of a certificate if the audience is null. */
export const defaultIdentityLifetimeMs = (audience: string | null): number =>
  audience === null ? CERTIFICATE_LIFETIME_MS : JWT_LIFETIME_MS

const invalidTaskIdentityError = (problem: string): ClusterError =>
  new ClusterError('TASK_INVALID', `the identity of the task ${problem}`)

/**
 * Validates a task's identity, and returns the identity in a normalized form. The caller validates the file names,
 * together with the file names of the secrets.
 *
 * @throws ClusterError `TASK_INVALID`
 */
export function parseTaskIdentity(given: unknown): TaskIdentity {
  if (!hasExpectedType(given, 'an object'))
    throw invalidTaskIdentityError('is not an object; give { jwt, certificate }')
  const { jwt = {}, certificate, lifetimeMs, uid, ...others } = given as Readonly<Record<string, unknown>>
  if (Object.keys(others).length > 0)
    throw invalidTaskIdentityError('has an unknown field; its fields are jwt, certificate, lifetimeMs and uid')
  if (!hasExpectedType(jwt, 'strings by names'))
    throw invalidTaskIdentityError("has an invalid jwt; give audiences by files, such as { 'vault.jwt': 'vault' }")
  const audiences = Object.entries(jwt as Readonly<Record<string, string>>).sort(([a], [b]) => (a < b ? -1 : 1))
  if (audiences.length > MAX_JWTS_PER_TASK)
    throw invalidTaskIdentityError(`has more than ${MAX_JWTS_PER_TASK} JWTs; leave some out`)
  if (!audiences.every(([, audience]) => isAudience(audience)))
    throw invalidTaskIdentityError(
      'has an invalid audience; give 1 to 512 ASCII characters without spaces, other than certificate',
    )
  if (certificate !== undefined && typeof certificate !== 'string')
    throw invalidTaskIdentityError("has an invalid certificate; give the name of a file, such as 'svid.pem'")
  if (audiences.length === 0 && certificate === undefined)
    throw invalidTaskIdentityError('has no file; give a JWT or a certificate')
  if (lifetimeMs !== undefined && !isIdentityLifetime(lifetimeMs))
    throw invalidTaskIdentityError('has an invalid lifetime; give one minute to one day')
  if (uid !== undefined && !isWholeNumber(uid, 0, MAX_UID))
    throw invalidTaskIdentityError('has an invalid uid; give a user id')
  return {
    ...(audiences.length === 0 ? {} : { jwt: Object.fromEntries(audiences) }),
    ...(certificate === undefined ? {} : { certificate }),
    ...(lifetimeMs === undefined ? {} : { lifetimeMs }),
    ...(uid === undefined ? {} : { uid }),
  }
}

export const listIdentityFiles = ({
  jwt = {},
  certificate,
  lifetimeMs,
}: TaskIdentity = {}): readonly IdentityFile[] => [
  ...Object.entries(jwt).map(([name, audience]) => ({ name, audience, lifetimeMs: lifetimeMs ?? JWT_LIFETIME_MS })),
  ...(certificate === undefined
    ? []
    : [{ name: certificate, audience: null, lifetimeMs: lifetimeMs ?? CERTIFICATE_LIFETIME_MS }]),
]

/** Returns the longest lifetime of an identity's files; 0 without an identity. */
export const longestIdentityLifetimeMs = (identity: TaskIdentity | undefined): number =>
  Math.max(0, ...listIdentityFiles(identity).map(({ lifetimeMs }) => lifetimeMs))

export const identityInEnvVarError = (file: string): ClusterError =>
  new ClusterError(
    'TASK_INVALID',
    `a variable cannot hold ${file}, since variables are never renewed; give the path /run/secrets/${file}`,
  )

/** The content of a task's label `IDENTITY_LABEL`. */
export interface AssignedTaskIdentity {
  readonly identity: TaskIdentity
  /**
   * The id of the current signing keys; empty if there are no keys yet. When the id changes, the manager sends the task
   * to its node again.
   */
  readonly keyId: string
}

/** @throws ClusterError `TASK_INVALID` */
export function parseAssignedIdentity(label: string): AssignedTaskIdentity {
  let parsed: unknown = null
  try {
    parsed = JSON.parse(label)
  } catch {
    // Invalid JSON needs no error of its own, because `parseTaskIdentity` below then throws.
  }
  const { identity, keyId } = Object(parsed) as Readonly<Record<string, unknown>>
  return { identity: parseTaskIdentity(identity), keyId: typeof keyId === 'string' ? keyId : '' }
}
