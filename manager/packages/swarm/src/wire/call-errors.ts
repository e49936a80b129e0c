import { Code, ConnectError } from '@connectrpc/connect'
import { isError } from '@leastwise/base'
import { SwarmError, type SwarmErrorCode, TunnelError } from '../errors.ts'
import { CODE_TRAILER, errorCodeOf } from './status.ts'

// The error message of Docker's manager for a wrong token. Docker has no machine-readable code for that case.
const DOCKER_TOKEN_REJECTED_TEXT = 'A valid join token is necessary'
// The error message of Docker's manager for a removed node. Docker has no machine-readable code for that case. A node
// that did not recognize this message would keep its data and retry forever.
const DOCKER_NODE_REMOVED_TEXT = ' was removed from swarm'

const NODE_REMOVED_MESSAGE = 'this node was removed from the cluster; let it join again with a new token'
const TOKEN_REJECTED_MESSAGE =
  'the manager does not accept the join token, which may be expired, used up or revoked; get a new one'

/** For each refusal code from a manager, the error message that the node shows. */
const MESSAGES_BY_REFUSAL_CODE: Readonly<Record<string, string>> = {
  JOIN_TOKEN_REJECTED: TOKEN_REJECTED_MESSAGE,
  JOIN_JWT_REJECTED:
    "the manager does not accept the JWT, or this node needs one; the manager's event join-refused has the reason",
  JOIN_DELAYED:
    "the manager cannot decide on the JWT now, usually because its issuer does not answer; try again, and see the manager's event join-refused",
  ROLE_NOT_GRANTED: 'the join token is for another role; use one that was made for this role',
  PEER_EVICTED: NODE_REMOVED_MESSAGE,
  NODE_EVICTED: NODE_REMOVED_MESSAGE,
  SESSION_UNKNOWN: 'the manager does not know this session; open a new one',
  SESSION_REPLACED: 'another session of this node took the place of this one',
  REGISTRATION_LIMIT: 'the node registers too often; wait before the next session',
  CALLER_ANONYMOUS: 'the manager saw no client certificate; join the cluster first',
  CALLER_ROLE: 'this call is not open to the role of this node',
  NODE_UNKNOWN: 'the manager does not know this node; let it join again',
  RECOVERY_AWAITS_APPROVAL:
    'an operator of the cluster has to approve this node: it was away for too long, a backup lacks it, or two machines use its identity',
  RECOVERY_DELAYED: 'the manager has just started, and lets no node return yet; try again',
  RECOVERY_KEY_SUPERSEDED:
    'the cluster has issued a newer certificate to this node; let it join again with a new token',
  RECOVERY_PROOF_INVALID: 'the manager does not accept the key of this node; let it join again with a new token',
  RECOVERY_CHALLENGE_EXPIRED: 'the challenge expired on the way; try again',
  OUTPUT_FORGOTTEN: 'the node no longer has the output of this task',
  OUTPUT_UNREACHABLE: 'the node of the task does not answer the manager that it was connected to',
  REQUEST_MALFORMED: 'the manager does not understand the request; run the same release on both',
  REQUEST_TOO_LARGE: 'the request is too large for the manager',
  UNLOCK_KEY_NOT_KEPT: 'the unlock key is not kept in the cluster',
}

/** Maps an error code from a manager to the code that the node reports instead. */
const REPORTED_CODE_BY_MANAGER_CODE: Readonly<Record<string, SwarmErrorCode>> = {
  PEER_EVICTED: 'NODE_EVICTED',
  RECOVERY_PROOF_INVALID: 'RECOVERY_REFUSED',
  RECOVERY_CHALLENGE_EXPIRED: 'RECOVERY_REFUSED',
}

// The codes for an untrusted certificate, from OpenSSL, Node and our own verification.
const UNTRUSTED_CERTIFICATE_CODE_PATTERN =
  /^(?:ERR_TLS_CERT_ALTNAME_INVALID|CERT_.*|.*SELF_SIGNED_CERT.*|UNABLE_TO_.*|INVALID_CA|.*_ISSUER_CERT.*|PEER_(?!DISCONNECTED).*)$/

/** The codes for a certificate that is expired or not valid yet. */
const VALIDITY_ERROR_CODE_PATTERN = /^(?:CERT_NOT_YET_VALID|CERT_HAS_EXPIRED|PEER_NOT_YET_VALID|PEER_EXPIRED)$/

/** Yields the chain of causes. The error of a connection is nested several levels deep. */
function* iterateErrorCauses(error: unknown): Generator<object, void, void> {
  let at: unknown = error
  for (let depth = 0; depth < 8 && typeof at === 'object' && at !== null; depth += 1) {
    yield at
    at = 'cause' in at ? at.cause : null
  }
}

function* iterateErrorCauseCodes(error: unknown): Generator<string, void, void> {
  for (const at of iterateErrorCauses(error)) {
    const code = errorCodeOf(at)
    if (code !== null) yield code
  }
}

// Node's codes for a server that does not speak TLS or HTTP/2.
const TLS_MISMATCH_CODE_PATTERN = /^ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|.*NO_APPLICATION_PROTOCOL)$/
// The gRPC client's messages for a plain HTTP answer.
const PLAIN_HTTP_MESSAGE_PATTERN = /^(?:unsupported content type|HTTP \d{3}$)/

/** Whether the error shows that the server is not a manager. */
function isWrongProtocolError(error: ConnectError): boolean {
  if (PLAIN_HTTP_MESSAGE_PATTERN.test(error.rawMessage)) return true
  for (const code of iterateErrorCauseCodes(error.cause)) if (TLS_MISMATCH_CODE_PATTERN.test(code)) return true
  return false
}

/** Whether a manager's certificate was refused only because it is expired or not valid yet. */
export const isCertificateValidityPeriodError = (error: unknown): boolean =>
  error instanceof SwarmError &&
  [...iterateErrorCauseCodes(error.cause)].some((code) => VALIDITY_ERROR_CODE_PATTERN.test(code))

/** Whether a manager was refused because this node's eviction list names it, or its intermediate. */
export const isEvictedManagerError = (error: unknown): boolean =>
  [...iterateErrorCauseCodes(error)].some((code) => code === 'PEER_EVICTED' || code === 'PEER_ISSUER_REVOKED')

/** Whether the machine of a manager has refused the connection, because nothing listens on the port. */
export const isClosedPortError = (error: unknown): boolean =>
  [...iterateErrorCauseCodes(error)].includes('ECONNREFUSED')

const GRPC_CODES_MEANING_NO_ANSWER: ReadonlySet<Code> = new Set([
  Code.Unavailable,
  Code.DeadlineExceeded,
  Code.Canceled,
  Code.Aborted,
])

/** Whether a failed call says that the manager does not know the method. */
export const isUnimplementedError = (error: unknown): boolean =>
  error instanceof SwarmError && error.cause instanceof ConnectError && error.cause.code === Code.Unimplemented

/** Whether a manager has refused a renewal because it has already received a request with the same key. */
export const isKeyReusedError = (error: unknown): boolean =>
  error instanceof SwarmError &&
  error.cause instanceof ConnectError &&
  error.cause.metadata.get(CODE_TRAILER) === 'NODE_KEY_REUSED'

/** Whether a manager will always refuse this report, so that a retry is useless. */
export const isPermanentReportRefusal = (error: unknown): boolean => {
  const code = errorCodeOf(error)
  return code === 'REQUEST_MALFORMED' || code === 'REQUEST_TOO_LARGE'
}

function errorFromStatus(error: ConnectError): SwarmError {
  const createError = (code: SwarmErrorCode, message: string): SwarmError =>
    new SwarmError(code, message, { cause: error })
  if (error.code === Code.InvalidArgument) {
    return error.rawMessage.includes(DOCKER_TOKEN_REJECTED_TEXT)
      ? createError('JOIN_TOKEN_REJECTED', TOKEN_REJECTED_MESSAGE)
      : createError('MANAGER_REFUSED', 'the manager does not accept the request; compare the versions of both sides')
  }
  if (error.code === Code.PermissionDenied && error.rawMessage.includes(DOCKER_NODE_REMOVED_TEXT))
    return createError('NODE_EVICTED', NODE_REMOVED_MESSAGE)
  if (error.code === Code.NotFound)
    return createError('SESSION_UNKNOWN', 'the manager does not know this node or session; register again')
  if (isWrongProtocolError(error))
    return createError('MANAGER_REFUSED', 'the server at this address is not a manager; check address and port')
  if (!GRPC_CODES_MEANING_NO_ANSWER.has(error.code))
    return createError('MANAGER_REFUSED', 'the manager refused the call; look at its output and its status')
  // A full manager closes a connection that it has accepted.
  const wasClosed = error.code === Code.Canceled || error.code === Code.Aborted
  const hint = wasClosed ? '; its status shows whether it is at its limit of connections, maxConnections' : ''
  return createError('MANAGER_UNREACHABLE', `the manager did not answer; check its address, and that it runs${hint}`)
}

/**
 * Converts the error of a node's failed call to an error with a code. Errors that already have a code are returned
 * unchanged.
 *
 * The code in the trailer has priority. Then come Docker's messages and the plain gRPC status.
 */
export function toManagerCallError(error: unknown): Error {
  if (!(error instanceof ConnectError)) {
    if (isError(error) && errorCodeOf(error) !== null && !isConnectionError(error)) return error
    return new SwarmError(
      'MANAGER_UNREACHABLE',
      'there is no connection to the manager; check its address, and that it runs',
      { cause: error },
    )
  }
  const sentCode = error.metadata.get(CODE_TRAILER) ?? ''
  if (Object.hasOwn(MESSAGES_BY_REFUSAL_CODE, sentCode))
    return new SwarmError(
      REPORTED_CODE_BY_MANAGER_CODE[sentCode] ?? (sentCode as SwarmErrorCode),
      MESSAGES_BY_REFUSAL_CODE[sentCode] ?? '',
      {
        cause: error,
      },
    )
  // The application's own `authorize` callback refused the manager. The callback's error is returned unchanged.
  for (const at of iterateErrorCauses(error.cause))
    if (at instanceof SwarmError && at.code === 'MANAGER_UNSIGNED') return at
  // A `TunnelError` is returned unchanged, because its message already names the cause, such as the answer of a proxy.
  for (const at of iterateErrorCauses(error.cause)) if (at instanceof TunnelError) return at
  for (const code of iterateErrorCauseCodes(error.cause)) {
    if (VALIDITY_ERROR_CODE_PATTERN.test(code))
      return new SwarmError(
        'MANAGER_UNTRUSTED',
        'the certificate of the manager is not valid at the time of this machine; compare the clocks of both',
        { cause: error },
      )
    if (UNTRUSTED_CERTIFICATE_CODE_PATTERN.test(code))
      return new SwarmError(
        'MANAGER_UNTRUSTED',
        'the server at this address does not prove to be a manager of this cluster; check the address',
        { cause: error },
      )
  }
  return errorFromStatus(error)
}

const isConnectionError = (error: Error): boolean => /^E[A-Z]/.test(errorCodeOf(error) ?? '')
