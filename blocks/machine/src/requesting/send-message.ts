// Sends one request of the protocol, and tells an outage from a refusal. Only a verified server can refuse: a code from
// the unverified route `trust` is never believed.
//
// A refusal is a response whose code names a fault of this machine. It is final, unless it depends on the server's
// clock. An outage is a failure that may pass.

import { once } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'
import type { TLSSocket } from 'node:tls'
import { asError, errorCodeOf, onAbort } from '@leastwise/base'
import { MAX_TRUST_BUNDLE_BYTES } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IDENTITY_ERROR_CODES, IdentityError } from '@leastwise/identity/errors.ts'
import { requestOnOwnRoute } from '@leastwise/mtls/http/replaced-agents.ts'
import { unreachable } from '@leastwise/mtls/streams/stream-tunnel.ts'
import { HANDSHAKE_TIMEOUT_MS } from '@leastwise/mtls/tls/renewal/hot-tls.ts'
import { askForHeartbeats } from '@leastwise/protocol/heartbeats.ts'
import type { SendOptions } from '@leastwise/protocol/links/block-links.ts'
import { isRefusalCode, type Message, parseMessage, ROUTES_PATH, type RouteName } from '@leastwise/protocol/messages.ts'
import type { IdentityRequestOptions } from '@leastwise/protocol/request-types.ts'

/** JSON takes two bytes for a line end, so a text can double. A certificate chain is smaller than a trust bundle. */
const MAX_PEM_RESPONSE_BYTES = 2 * MAX_TRUST_BUNDLE_BYTES
/** A response with evictions or secrets must fit into one string. */
const MAX_LIST_RESPONSE_BYTES = 256 * 1024 * 1024

const BEHIND_PROXY = 'check the url, and give the option connect if a proxy terminates TLS'
const BY_SNI = 'a proxy that routes by SNI must route both the host of the url and the name swarm-manager'
/** How a proxy ends a handshake with a server name that it does not know. */
const ENDED_HANDSHAKE = /before secure TLS connection|unrecognized.name|alert.handshake.failure|ECONNRESET/i
/** These codes add a hint about the clocks. They are no outage, because a proxy's certificate may give them too. */
const WRONG_TIME = /^CERT_(?:NOT_YET_VALID|HAS_EXPIRED)$/
const NEW_TOKEN = 'join with a new token'
const CHECK_CLOCKS = 'check the clocks of both machines; if they agree, '
/** At a join, the same url has just sent the right roots. */
const PROXY_AT_JOIN = 'let your proxy pass TLS for the name swarm-manager, or give the option connect'
const OTHER_ROOT = 'check whether the server has lost its data, or this machine has missed a root rotation'
/** A server whose clock is wrong refuses a sound machine with these codes. */
const CLOCK_REFUSALS: ReadonlySet<string> = new Set([
  'PEER_EXPIRED',
  'PEER_ISSUER_UNFIT',
  'PEER_NOT_YET_VALID',
  'RECOVERY_CHALLENGE_EXPIRED',
])
const REMEDIES: Readonly<Record<string, string>> = {
  CA_DIGEST_MISMATCH: "get a new token, and check that serveHttps has tokens with its own CA's trustBundle",
  NODE_EVICTED: 'to join again, remove the stored identity and give a new token',
  NODE_HAS_NO_HOSTS: 'give this node its names in the option hosts of openCa',
  NODE_HAS_NO_SERVICE: 'unless the task was released, release it and grant it again with its service',
  RECOVERY_KEY_SUPERSEDED: 'the CA has another key for this node, so remove the stored identity and give a new token',
  ROUTE_UNKNOWN: 'call serveHttps with tokens and secrets on the server that has the CA',
  TOKEN_EXHAUSTED: NEW_TOKEN,
  TOKEN_EXPIRED: NEW_TOKEN,
  TOKEN_REVOKED: NEW_TOKEN,
  TOKEN_UNKNOWN: NEW_TOKEN,
  TOKEN_WRONG_ROLE: 'join with the token of a worker, and promote the node with ca.setRole',
}

/** One server of the option `url`. */
export interface Server {
  readonly origin: string
  /** Whether the option names further servers. A silent address must not use up their time. */
  readonly hasOthers: boolean
  /** Whether the failover has moved on meanwhile, so that a new request would begin with another server. */
  readonly isLeft?: () => boolean
}

const refusals = new WeakSet<object>()

/** Whether a verified manager has refused this machine. */
export const isRefusal = (error: unknown): boolean => refusals.has(Object(error) as object)

/** Whether another manager would refuse this machine too. */
export const isFinalRefusal = (error: unknown): boolean =>
  isRefusal(error) && !CLOCK_REFUSALS.has(errorCodeOf(error) ?? '')

/** Turns the code that a server has sent into an error with a remedy. */
function refusalOf(url: URL, sentCode: string): IdentityError {
  // The server says `PEER_EVICTED` about this machine. Here, that code would mean that the server is evicted.
  const code =
    sentCode === 'PEER_EVICTED' ? 'NODE_EVICTED' : IDENTITY_ERROR_CODES.find((knownCode) => knownCode === sentCode)
  const clocks = CLOCK_REFUSALS.has(sentCode) ? CHECK_CLOCKS : ''
  const remedy = REMEDIES[code ?? ''] ?? `${clocks}look that code up in the list of errors`
  const error = new IdentityError(code ?? 'REQUEST_REFUSED', `${url.href} has refused with ${sentCode}; ${remedy}`)
  // A missing route is not final, because another server may have it.
  if (code !== 'ROUTE_UNKNOWN') refusals.add(error)
  return error
}

/**
 * Creates the same error as Node's option `signal` of a request. We avoid that option, because it ends a process that
 * has frozen `Error.prototype`. In such a process, `name` can only be defined, and not assigned.
 */
function abortError(cause: unknown): Error {
  const error = Object.assign(new Error('The operation was aborted', { cause }), { code: 'ABORT_ERR' })
  return Object.defineProperty(error, 'name', { value: 'AbortError', writable: true })
}

/** How far the TLS handshake of a failed request has got. */
interface Handshake {
  /** Whether the server's certificate was refused. */
  readonly isUntrusted: boolean
  /** Whether the handshake has got as far as the check of that certificate. */
  readonly isSecure: boolean
}

function handshakeOf(request: ClientRequest, route: RouteName): Handshake {
  const socket = request.socket as TLSSocket | null
  const hasUntrustedChain = Boolean(socket?.authorizationError)
  return {
    // The route `trust` accepts any certificate.
    isUntrusted: route !== 'trust' && hasUntrustedChain,
    isSecure: hasUntrustedChain || socket?.authorized === true,
  }
}

/** Explains why a request has had no response. */
function explainSilence({ origin }: URL, route: RouteName, cause: unknown, handshake: Handshake): Error {
  const { isUntrusted, isSecure } = handshake
  const { message } = asError(cause)
  // A proxy may send plain text only while its server is down, so this is an outage too.
  if (/wrong version number|packet length too long/.test(message))
    return unreachable(`${origin} does not speak TLS; ${BEHIND_PROXY}`, cause)
  const hint = !isSecure && ENDED_HANDSHAKE.test(message) ? `; ${BY_SNI}` : ''
  if (!isUntrusted) return unreachable(`${origin} does not answer (${message}); check that it runs${hint}`, cause)
  // Our own check of the certificate has already named the problem.
  if (cause instanceof IdentityError) return cause
  const problem = `${origin} has no certificate of a manager of this CA (${errorCodeOf(cause)})`
  const clocks = WRONG_TIME.test(errorCodeOf(cause) ?? '') ? CHECK_CLOCKS : ''
  const remedy = `${clocks}${route === 'join' ? PROXY_AT_JOIN : OTHER_ROOT}; see docs/operations/outages.md#when-a-worker-cannot-join`
  return new IdentityError('PEER_UNTRUSTED', `${problem}; ${remedy}`, { cause })
}

interface HttpResponse {
  readonly status: number
  readonly text: string
  readonly endsConnection: boolean
}

async function readResponse(
  request: ClientRequest,
  maxBytes: number,
  hasOthers: boolean,
  onBytes: SendOptions['onBytes'],
): Promise<HttpResponse> {
  // A request is written only after the handshake, so an unwritten one shows that the handshake hangs. The next server
  // is then tried. Without another server, the wait goes on, because a retry would only add to the load of this one.
  const moveOn = (): void => {
    if (hasOthers && !request.writableFinished) request.destroy(new Error('no handshake'))
  }
  const handshakeTimer = setTimeout(moveOn, HANDSHAKE_TIMEOUT_MS)
  const [response] = (await once(request, 'response').finally(() => clearTimeout(handshakeTimer))) as [IncomingMessage]
  const parts: Buffer[] = []
  let length = 0
  for await (const part of response as AsyncIterable<Buffer>) {
    length += part.length
    if (length > maxBytes) {
      // Merely leaving the loop would destroy the response with an `AbortError` of Node.
      response.destroy()
      throw new Error(`its response has over ${maxBytes} bytes`)
    }
    parts.push(part)
    onBytes?.(part.length)
  }
  const endsConnection = response.headers.connection === 'close'
  return { status: response.statusCode ?? 0, text: Buffer.concat(parts).toString(), endsConnection }
}

/**
 * Sends one request, and returns the JSON of its response. The server of `trust` is not verified, so nothing of its
 * response goes into an error.
 *
 * @throws IdentityError `MANAGER_UNREACHABLE` for an outage, the code of a refusal, or that of a wrong server.
 */
export async function sendMessage(
  server: Server,
  route: RouteName,
  message: Message,
  options: IdentityRequestOptions & SendOptions,
): Promise<string> {
  const { agent, signal, onBytes, isSideRequest } = options
  const onHeartbeat: ((isServerLeft?: boolean) => void) | undefined = options.onHeartbeat
  const { origin, hasOthers } = server
  const url = new URL(ROUTES_PATH + route, origin)
  const maxBytes = route === 'evictions' || route === 'secrets' ? MAX_LIST_RESPONSE_BYTES : MAX_PEM_RESPONSE_BYTES
  // The agent's own limit for the handshake is off. The signal limits it, and so does `readResponse` if there is
  // another server.
  const via = { agent, isSideRequest, handshakeTimeoutMs: Infinity }
  const request = requestOnOwnRoute({ ...via, method: 'POST', headers: { 'content-type': 'application/json' } }, url)
  // A heartbeat is an interim response by which the server says that a long poll goes on.
  const heartbeatField = onHeartbeat && askForHeartbeats(request, () => onHeartbeat(server.isLeft?.()))
  // `readResponse` reports the errors. The empty listener only keeps a later error from ending the process.
  request.on('error', () => undefined).end(JSON.stringify({ ...message, ...heartbeatField }))
  using _aborting = onAbort(signal, () => request.destroy(abortError(signal.reason)))

  let response: HttpResponse
  try {
    response = await readResponse(request, maxBytes, hasOthers, onBytes)
  } catch (cause) {
    // The server may have closed an idle connection at this moment. Each route is idempotent.
    if (request.reusedSocket && errorCodeOf(cause) === 'ECONNRESET')
      return await sendMessage(server, route, message, options)
    throw explainSilence(url, route, cause, handshakeOf(request, route))
  }

  const { status, text, endsConnection } = response
  if (endsConnection) options.onLastResponse?.()
  if (status === 200) return text
  const code = parseMessage(text)?.['code']
  if (route === 'service' && code === 'AUTHORITY_UNFIT')
    throw new IdentityError(
      code,
      `${origin} cannot sign for a service, because an external CA has the key of its root; give openCa that key`,
    )
  if (status >= 500 || status === 429) throw unreachable(`${origin} has answered with the status ${status}; check it`)
  if (route === 'trust' || !isRefusalCode(code)) throw wrongServer(origin, route)
  throw refusalOf(url, code)
}

/** The error for a response that `serveHttps` would not give. */
export const wrongServer = (origin: string, route: RouteName): IdentityError =>
  route === 'trust'
    ? new IdentityError(
        'TRUST_BUNDLE_UNAVAILABLE',
        `${origin} is not a server of serveHttps with a CA; ${BEHIND_PROXY}; ${BY_SNI}`,
      )
    : new IdentityError('ROUTE_UNKNOWN', `${origin} does not know the route ${route}; ${REMEDIES['ROUTE_UNKNOWN']}`)
