import { Code, ConnectError } from '@connectrpc/connect'

/** The trailer that carries the machine-readable code of a refusal. Docker's own nodes ignore it. */
export const CODE_TRAILER = 'leastwise-code'

/** The gRPC status, message and code with which a refusal is sent. */
export interface WireStatus {
  readonly status: Code
  /** A fixed message. No part of the error's own message is sent. */
  readonly message: string
  /** The code that is sent in {@link CODE_TRAILER}. */
  readonly code: string
}

// These two messages must match Docker's wording. Docker engines show them to operators unchanged, and tools search for
// them.
const INVALID_TOKEN_MESSAGE = 'A valid join token is necessary to join this cluster'
const wrongRoleMessage = (detail: string): string =>
  `Permission denied: unauthorized peer role: rpc error: code = PermissionDenied desc = ${detail}`

const permissionDeniedStatus = (message: string): readonly [Code, string] => [
  Code.PermissionDenied,
  `Permission denied: ${message}`,
]
const INVALID_CSR_STATUS = [Code.InvalidArgument, 'certificate request is not usable'] as const

/** The gRPC status and message that a caller receives for each error code. */
const STATUS_BY_ERROR_CODE: Readonly<Record<string, readonly [Code, string]>> = {
  JOIN_TOKEN_REJECTED: [Code.InvalidArgument, INVALID_TOKEN_MESSAGE],
  JOIN_JWT_REJECTED: permissionDeniedStatus('JWT is not accepted'),
  JOIN_DELAYED: [Code.Unavailable, 'JWT cannot be checked now'],
  ROLE_NOT_GRANTED: permissionDeniedStatus('the join token does not grant the requested role'),
  CSR_MALFORMED: INVALID_CSR_STATUS,
  CSR_TOO_LARGE: INVALID_CSR_STATUS,
  CSR_KEY_UNSUPPORTED: INVALID_CSR_STATUS,
  CSR_SIGNATURE_INVALID: INVALID_CSR_STATUS,
  CSR_SUPERSEDED: [Code.Aborted, 'a newer certificate request took its place'],
  NODE_KEY_REUSED: INVALID_CSR_STATUS,
  RENEWALS_TOO_MANY: [Code.ResourceExhausted, 'node has renewed too often'],
  MEMBERSHIP_FULL: [Code.ResourceExhausted, 'cluster takes no more nodes'],
  PEER_EVICTED: permissionDeniedStatus('node has been removed from this cluster'),
  PEER_UNKNOWN: permissionDeniedStatus('node is not a member of this cluster'),
  PEER_WRONG_CLUSTER: permissionDeniedStatus('certificate is of another cluster'),
  PEER_WRONG_ROLE: permissionDeniedStatus('certificate is of a role that the node no longer has'),
  PEER_ROLE_STALE: permissionDeniedStatus('certificate is from before the role was last changed'),
  PEER_EXPIRED: permissionDeniedStatus('certificate has expired'),
  PEER_NOT_YET_VALID: permissionDeniedStatus('certificate is not valid yet'),
  RECOVERY_CHALLENGE_EXPIRED: [Code.FailedPrecondition, 'challenge is too old, ask for a new one'],
  RECOVERY_DELAYED: [Code.Unavailable, 'manager has just started, ask again'],
  RECOVERY_PROOF_INVALID: permissionDeniedStatus('not signed by the last key'),
  RECOVERY_KEY_SUPERSEDED: permissionDeniedStatus('not the last key of the node'),
  RECOVERY_AWAITS_APPROVAL: permissionDeniedStatus('an operator has to approve'),
  CALLER_ANONYMOUS: [Code.PermissionDenied, wrongRoleMessage('no client certificates in request')],
  CALLER_ROLE: [
    Code.PermissionDenied,
    wrongRoleMessage('Permission denied: remote certificate not part of OUs: [swarm-manager]'),
  ],
  NODE_UNKNOWN: [Code.NotFound, 'node not found'],
  SESSION_UNKNOWN: [Code.NotFound, 'node is not registered with this session'],
  SESSION_REPLACED: [Code.NotFound, 'node has registered again'],
  REGISTRATION_LIMIT: [Code.Unavailable, 'node registers too often'],
  OUTPUT_FORGOTTEN: [Code.NotFound, 'output is not kept any more'],
  OUTPUT_UNREACHABLE: [Code.Unavailable, 'node does not give the output'],
  REQUEST_MALFORMED: [Code.InvalidArgument, 'request is not usable'],
  REQUEST_TOO_LARGE: [Code.InvalidArgument, 'request is too large'],
  UNLOCK_KEY_NOT_KEPT: [Code.Unimplemented, 'this cluster does not keep its unlock key'],
  KEY_FILE_LOCKED: [Code.Unavailable, 'manager is locked and needs its unlock key'],
}

/** The error codes that are replaced with another code before they are sent. */
const WIRE_CODE_BY_ERROR_CODE: Readonly<Record<string, string>> = {
  // All token errors are sent with the same code. So the holder of an invalid token cannot learn whether the token is
  // unknown, expired, used up or revoked.
  TOKEN_MALFORMED: 'JOIN_TOKEN_REJECTED',
  TOKEN_UNSUPPORTED_VERSION: 'JOIN_TOKEN_REJECTED',
  TOKEN_UNKNOWN: 'JOIN_TOKEN_REJECTED',
  TOKEN_EXPIRED: 'JOIN_TOKEN_REJECTED',
  TOKEN_EXHAUSTED: 'JOIN_TOKEN_REJECTED',
  TOKEN_REVOKED: 'JOIN_TOKEN_REJECTED',
  NODE_EVICTED: 'PEER_EVICTED',
  ENTRY_TOO_LARGE: 'REQUEST_TOO_LARGE',
  LOG_LOCKED: 'KEY_FILE_LOCKED',
  KEYRING_LOCKED: 'KEY_FILE_LOCKED',
}

const INTERNAL_ERROR_STATUS: WireStatus = {
  status: Code.Internal,
  code: 'INTERNAL',
  message: 'manager could not answer, look into its own log',
}

/** Returns the `code` of an error, or `null` if it has none. */
export function errorCodeOf(error: unknown): string | null {
  if (typeof error !== 'object' || error === null || !('code' in error)) return null
  return typeof error.code === 'string' ? error.code : null
}

/**
 * Returns the error code to put into an event, or `UNEXPECTED` if the error has no code. Events do not expose the error
 * itself.
 */
export const errorCodeForEvent = (error: unknown): string => errorCodeOf(error) ?? 'UNEXPECTED'

/**
 * Converts an error of the application to the status for a caller. An error without a code, or with an internal code,
 * becomes `INTERNAL` with a fixed message. No message, path or value of the manager is sent.
 */
export function wireStatusOf(error: unknown): WireStatus {
  const own = errorCodeOf(error) ?? ''
  const code = Object.hasOwn(WIRE_CODE_BY_ERROR_CODE, own) ? (WIRE_CODE_BY_ERROR_CODE[own] ?? '') : own
  const row = Object.hasOwn(STATUS_BY_ERROR_CODE, code) ? STATUS_BY_ERROR_CODE[code] : undefined
  return row === undefined ? INTERNAL_ERROR_STATUS : { status: row[0], code, message: row[1] }
}

/** Converts an error with {@link wireStatusOf} for the gRPC layer. That layer's own errors are returned unchanged. */
export function toConnectError(error: unknown): ConnectError {
  if (error instanceof ConnectError) return error
  const { status, message, code } = wireStatusOf(error)
  return new ConnectError(message, status, { [CODE_TRAILER]: code }, undefined, error)
}
