// Logs in to a container registry or a Notary server, as Docker's clients do. No other server gets the credentials.
//
// A server that wants a login answers 401 with a challenge. That asks for the password, or for a token from a token
// service, which the challenge names as its `realm`.

import { isIP } from 'node:net'
import { unescape } from 'node:querystring'
import { type HttpRequestOptions, type HttpResponse, sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { TrustError } from '../../errors.ts'
import { AnswerError } from '../../failure-cause.ts'
import { type Answer, followRedirects, isSuccess, type Send } from './follow-redirects.ts'

/** The login for a container registry or a Notary server. */
export interface Credentials {
  readonly username: string
  readonly password: string
  /** An OAuth refresh token, which the token service gets in place of the password. Docker calls it `identitytoken`. */
  readonly identityToken?: string
  /** A bearer token that is sent to the server directly, without a token service. Docker calls it `registrytoken`. */
  readonly registryToken?: string
  /**
   * The registry or Notary server that gets these credentials, such as `registry.example:5000` or `docker.io`. Without
   * `host`, a registry gets them only if the policy's rule for the image names that registry without wildcards. The
   * reason is that a task can name any registry.
   */
  readonly host?: string
  /** The host name of the server's token service, if that is in another domain. It may then get the credentials too. */
  readonly tokenHost?: string
}

/** Sends a request, and authenticates if the server asks for that. */
type Fetch = (url: URL, request: HttpRequestOptions) => Promise<Answer>

const MAX_TOKEN_BYTES = 64 * 1024
/** A parameter of a challenge, or the scheme that begins one (RFC 9110 section 11.6.1). */
const CHALLENGE_PART = /([\w-]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,]*)))?/g

const basic = ({ username, password }: Credentials): string =>
  `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`

/**
 * Returns the URL of a server without its user and password, and the credentials for it. The platform would refuse a
 * URL with a password, and quote it in the error.
 *
 * @throws {@link TrustError} `SOURCE_UNREACHABLE` if the URL is invalid.
 */
export function splitCredentials(
  address: string | URL,
  given: Credentials | undefined,
): { readonly url: URL; readonly credentials: Credentials | undefined } {
  if (!URL.canParse(String(address)) || !/^https?:$/.test(new URL(address).protocol))
    throw new TrustError('SOURCE_UNREACHABLE', 'the address of the server is invalid; give an HTTP or HTTPS URL')
  const url = new URL(address)
  const written = { username: unescape(url.username), password: unescape(url.password) }
  url.username = ''
  url.password = ''
  const isOwn = given?.host === undefined || given.host.toLowerCase().replace(/:443$/, '') === url.host
  const fromUrl = written.username === '' && written.password === '' ? undefined : written
  return { url, credentials: (isOwn ? given : undefined) ?? fromUrl }
}

/** Returns the parameters of each challenge in a `WWW-Authenticate` header, by scheme in lower case. */
function parseChallenges(header: string): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const challenges = new Map<string, Map<string, string>>()
  let parameters = new Map<string, string>()
  for (const [, name = '', quoted, bare] of header.matchAll(CHALLENGE_PART)) {
    const value = quoted?.replaceAll(/\\(.)/g, '$1') ?? bare
    if (value === undefined) {
      parameters = new Map()
      challenges.set(name.toLowerCase(), parameters)
    } else parameters.set(name.toLowerCase(), value)
  }
  return challenges
}

const domainOf = ({ hostname }: URL): string =>
  isIP(hostname) === 0 ? hostname.split('.').slice(-2).join('.') : hostname

/** Whether a token service may see the password. It must belong to the server, and use TLS if the server does. */
const isOwnService = (service: URL, server: URL, { tokenHost }: Credentials): boolean =>
  service.protocol === 'https:'
    ? domainOf(service) === domainOf(server) || service.hostname === tokenHost?.toLowerCase()
    : server.protocol === 'http:' && [server.hostname, tokenHost?.toLowerCase()].includes(service.hostname)

/** Whether a header can hold this token. Node would refuse any other one, and quote it in the error. */
const isToken = (value: unknown): value is string => typeof value === 'string' && /^[!-~]+$/.test(value)

function tokenIn(text: Uint8Array): string | null {
  try {
    const { token, access_token: other } = JSON.parse(new TextDecoder().decode(text)) as Record<string, unknown>
    return [token, other].find(isToken) ?? null
  } catch {
    return null
  }
}

/** Asks a token service for a token. The query of `url` names the service and the scopes. */
async function requestToken(
  url: URL,
  credentials: Credentials | undefined,
  send: Send,
  signal: AbortSignal,
): Promise<HttpResponse> {
  // With `hasSecret`, a request without TLS never goes through a proxy.
  const request = { maxBytes: MAX_TOKEN_BYTES, signal, hasSecret: credentials !== undefined }
  if (credentials?.identityToken === undefined) {
    const headers = credentials === undefined ? {} : { authorization: basic(credentials) }
    return await followRedirects(send, url, { ...request, headers })
  }
  const form = new URLSearchParams({
    grant_type: 'refresh_token',
    refresh_token: credentials.identityToken,
    client_id: 'leastwise',
    service: url.searchParams.get('service') ?? '',
    scope: url.searchParams.getAll('scope').join(' '),
  })
  const headers = { 'content-type': 'application/x-www-form-urlencoded' }
  // A redirect would take the body with the refresh token to another server.
  return await send(url, { ...request, method: 'POST', headers, body: Buffer.from(String(form)) })
}

/** Returns the `Authorization` header that answers a challenge, or `null` if there is none. */
async function answerTo(
  header: string,
  server: URL,
  credentials: Credentials | undefined,
  send: Send,
  signal: AbortSignal,
): Promise<string | null> {
  if (isToken(credentials?.registryToken)) return `Bearer ${credentials.registryToken}`
  const challenges = parseChallenges(header)
  const bearer = challenges.get('bearer')
  const realm = bearer?.get('realm') ?? ''
  if (bearer === undefined || !URL.canParse(realm))
    return challenges.has('basic') && credentials !== undefined ? basic(credentials) : null
  const { url } = splitCredentials(realm, undefined)
  if (url.protocol !== 'https:' && url.protocol !== server.protocol) return null
  if (bearer.has('service')) url.searchParams.set('service', bearer.get('service') ?? '')
  for (const scope of bearer.get('scope')?.split(' ') ?? []) url.searchParams.append('scope', scope)
  const isSent = credentials !== undefined && isOwnService(url, server, credentials)
  const answer = await requestToken(url, isSent ? credentials : undefined, send, signal)
  const token = isSuccess(answer) && answer.body.length <= MAX_TOKEN_BYTES ? tokenIn(answer.body) : null
  return token === null ? null : `Bearer ${token}`
}

/**
 * Returns a function that follows redirects, and authenticates as Docker's clients do. It asks anonymously first, and
 * sends credentials or a token if the server asks for them.
 *
 * Only the origin of `server` and its token service get the credentials. Requests to other origins, after a redirect or
 * a link, are anonymous.
 */
export function fetchAs(server: URL, credentials: Credentials | undefined, send: Send = sendHttpRequest): Fetch {
  const authorizations = new Map<string, string>()
  const ask: Fetch = async (url, request) => {
    const authorization = authorizations.get(url.origin)
    const headers = { ...request.headers, ...(authorization === undefined ? {} : { authorization }) }
    // The query of a server's URL may be an access key. A token that was given without a login is no secret.
    const hasSecret = server.search !== '' || (authorization !== undefined && credentials !== undefined)
    return await followRedirects(send, url, { ...request, headers, hasSecret })
  }
  return async (url, request) => {
    const first = await ask(url, request)
    const challenge = first.headers['www-authenticate']
    if (first.status !== 401 || challenge === undefined) return first
    const own = first.url.origin === server.origin ? credentials : undefined
    const authorization = await answerTo(challenge, first.url, own, send, request.signal)
    if (authorization === null) return { ...first, body: Buffer.alloc(0) }
    authorizations.set(first.url.origin, authorization)
    return await ask(first.url, request)
  }
}

/**
 * Returns the error for a status that is not expected. It quotes nothing of the answer, which may repeat a password.
 */
export const statusError = (status: number): Error =>
  new AnswerError(
    `server answers with status ${status}${status === 401 ? '; check the credentials, with their host and tokenHost' : ''}`,
  )
