import { Code, ConnectError } from '@connectrpc/connect'
import { EtcdLogError } from './errors.ts'

// etcd has no codes of its own; these are its words, which its own clients compare as well.
const FULL = 'database space exceeded'
const COMPACTED = 'required revision has been compacted'
// Said by this client's own limit, which comes with the same status as a full database.
const TOO_LARGE_HERE = 'configured readMaxBytes'
const NO_LEADER = 'etcdserver: no leader'
const IS_LEARNER = 'rpc not supported for learner'
const NO_USER = 'etcdserver: user name'
/**
 * Another member or a later try may succeed, although the status of gRPC says otherwise. The member is busy, does not
 * vote yet, or is starting. Or somebody has changed a user or a role during the call.
 */
const NOT_NOW = /too many requests|rpc not supported for learner|not capable|revision of auth store is old/

// OpenSSL's and Node's words for "I do not trust this certificate", mine or the other's.
const UNTRUSTED =
  /^(?:ERR_TLS_CERT_ALTNAME_INVALID|CERT_.*|.*SELF_SIGNED_CERT.*|UNABLE_TO_.*|INVALID_CA|.*_ISSUER_CERT.*|ERR_SSL_.*(?:CERTIFICATE|UNKNOWN_CA).*)$/

const SILENT: ReadonlySet<Code> = new Set([
  Code.Unavailable,
  Code.DeadlineExceeded,
  Code.Canceled,
  Code.Aborted,
  Code.Unknown,
  Code.Internal,
])

/** OpenSSL's words for a certificate or key that it cannot load. */
const UNUSABLE_PEM = 'ERR_OSSL_'
/** The other side has answered the handshake, and not with TLS. */
const NO_TLS = /^(?:EPROTO|ERR_SSL_WRONG_VERSION_NUMBER|ERR_SSL_PACKET_LENGTH_TOO_LONG)$/

/** The other side speaks TLS, and no HTTP/2. */
const NO_HTTP2 = 'ALERT_NO_APPLICATION_PROTOCOL'
/** Node's advice does not help here, because the client trusts only `trustBundle`. */
const SYSTEM_CA_ADVICE = /; if the root CA is installed locally.*/

const CLOSED =
  /closed without an answer|stream closed with error code CANCEL|ECONNRESET|EPIPE|disconnected before secure/

type Meaning = readonly [code: EtcdLogError['code'], message: string]

const OTHER_SERVICE: Meaning = [
  'ETCD_UNREACHABLE',
  "another service has answered; check that the endpoints have etcd's port for clients",
]

/** What a failure of the connection means. Returns null if the call has failed for another reason. */
function explainConnection(error: unknown): Meaning | null {
  for (const code of causeCodes(error)) {
    if (code.startsWith(UNUSABLE_PEM))
      return ['ETCD_UNTRUSTED', "the client's certificate or key cannot be used; give a matching pair as PEM"]
    if (UNTRUSTED.test(code) && code.startsWith('ERR_SSL_'))
      return [
        'ETCD_UNTRUSTED',
        "etcd has refused the client's certificate, or this is etcd's peer port; check the port, and the certificate's issuer, dates and usage",
      ]
    if (UNTRUSTED.test(code))
      return ['ETCD_UNTRUSTED', 'the certificate of etcd is not trusted; check the roots and the names']
    if (NO_CONNECTION.has(code))
      return ['ETCD_UNREACHABLE', 'etcd accepts no connection; check the endpoints, and that its members run']
    if (code.endsWith(NO_HTTP2)) return OTHER_SERVICE
    if (NO_TLS.test(code)) return ['ETCD_UNREACHABLE', 'the other side does not speak TLS; check the endpoints of etcd']
  }
  return null
}

function explain(error: unknown): Meaning {
  const { code, rawMessage } = ConnectError.from(error)
  if (rawMessage.includes(FULL))
    return [
      'ETCD_FULL',
      'etcd is full; compact and defragment it, or raise --quota-backend-bytes, and then clear its alarm; with etcdStore, a removal needs room for another copy of all secrets',
    ]
  if (rawMessage.includes(COMPACTED)) return ['ETCD_COMPACTED', 'etcd has forgotten this revision; read the newest one']
  if (rawMessage.includes(TOO_LARGE_HERE)) return ['ETCD_ANSWER_INVALID', 'answer of etcd is too large; ask for less']
  if (rawMessage.includes(NO_LEADER))
    return ['ETCD_UNREACHABLE', 'etcd has no leader; check that a majority of its members run and reach each other']
  if (code === Code.PermissionDenied || rawMessage.includes(NO_USER))
    return ['ETCD_REFUSED', "etcd has denied the permission; check the user and role of the client's certificate"]
  const ofConnection = explainConnection(error)
  if (ofConnection !== null) return ofConnection
  if (code === Code.Unimplemented) return OTHER_SERVICE
  // A proxy may lose the alert with which etcd refuses a certificate.
  if (CLOSED.test(rawMessage))
    return [
      'ETCD_UNREACHABLE',
      "the connection to etcd was closed; check the client's certificate, the endpoints' ports, and etcd's log",
    ]
  if (SILENT.has(code) || NOT_NOW.test(rawMessage))
    return [
      'ETCD_UNREACHABLE',
      'etcd did not answer, or has no majority; check the endpoints, its members and the network',
    ]
  return ['ETCD_REFUSED', 'etcd refused the request; look into its log']
}

function withoutSystemCaAdvice(error: unknown): unknown {
  const { rawMessage } = ConnectError.from(error)
  if (!SYSTEM_CA_ADVICE.test(rawMessage)) return error
  return Object.assign(new Error(rawMessage.replace(SYSTEM_CA_ADVICE, '')), { code: causeCodes(error).at(-1) })
}

/** What a failed call means. Nothing of the server's text goes into the message: it may name keys. */
export function statusError(error: unknown): EtcdLogError {
  if (error instanceof EtcdLogError) return error
  const [code, message] = explain(error)
  return new EtcdLogError(code, message, { cause: withoutSystemCaAdvice(error) })
}

/** Whether this result of {@link statusError} comes from a member that has no leader. */
export const lacksLeader = (error: EtcdLogError | null): boolean =>
  error?.cause instanceof ConnectError && error.cause.rawMessage.includes(NO_LEADER)

/** Whether this result of {@link statusError} comes from a member that answers, but serves no call for now. */
export const cannotServe = (error: EtcdLogError): boolean =>
  lacksLeader(error) || (error.cause instanceof ConnectError && error.cause.rawMessage.includes(IS_LEARNER))

const LEASE_GONE = 'requested lease not found'

/** Whether the lease of the call has ended. */
export const isLeaseGone = (error: unknown): boolean =>
  error instanceof ConnectError && (error.code === Code.NotFound || error.rawMessage.includes(LEASE_GONE))

const NO_CONNECTION: ReadonlySet<string> = new Set(['ECONNREFUSED', 'EHOSTUNREACH', 'ENETUNREACH', 'ENOTFOUND'])

/** Whether a call failed before it had a connection, so that nothing of it can have arrived. */
export const wasNeverSent = (error: unknown): boolean =>
  causeCodes(error).some((code) => NO_CONNECTION.has(code) || UNTRUSTED.test(code))

/** The codes along the chain of causes; a connection's own error lies some levels deep. */
function causeCodes(error: unknown): readonly string[] {
  const codes: string[] = []
  let at: unknown = error
  for (let depth = 0; depth < 8 && typeof at === 'object' && at !== null; depth += 1) {
    if ('code' in at && typeof at.code === 'string') codes.push(at.code)
    at = 'cause' in at ? at.cause : null
  }
  return codes
}
