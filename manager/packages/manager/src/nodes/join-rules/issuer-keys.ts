import { awaitUnlessAborted, createDeadline } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import type { HttpResponse } from '@leastwise/mtls/http/send-request.ts'
import { quoteClaim } from '@leastwise/peer'
import { createLocalJWKSet, errors, type JSONWebKeySet, type JWTVerifyGetKey } from 'jose'
import { sendVerifiedRequest } from '../../sources/verified-request.ts'
import type { JoinRule } from '../../state/parts/identity/join-rules.ts'
import { readIssuerCaFile, readIssuerTokenFile } from './issuer-files.ts'
import { JoinRefusal } from './refusal.ts'

/** The timeout for the discovery request and the key request together. */
// Limit: time to fetch the keys of an issuer. Beyond it: `JOIN_DELAYED`.
const FETCH_TIMEOUT_MS = 10_000
/** How long one join waits for a fetch, which continues afterwards. The node waits 5 s for the manager's answer. */
const MAX_WAIT_FOR_FETCH_MS = 3000
// Limit: a discovery document or a JWK Set of an issuer. Beyond it: `JOIN_DELAYED`.
const MAX_ISSUER_DOCUMENT_BYTES = 262_144
/** This is shorter than the five attempts of a join. So one of those attempts causes a new fetch. */
// Limit: shortest time between two fetches for a rule. Beyond it: `JOIN_DELAYED`.
const MIN_FETCH_INTERVAL_MS = 5000
/** Cached keys that are older than this time are fetched again before use, so that a withdrawn key stops working. */
const REFRESH_AFTER_MS = 600_000
// Limit: use of fetched keys while the issuer does not answer. Beyond it: `JOIN_DELAYED`.
const MAX_CACHED_JWKS_AGE_MS = 3_600_000

const UNTRUSTED_CERTIFICATE_CODE_PATTERN = /CERT|^UNABLE_TO_|^INVALID_(?:CA|PURPOSE)$/

/** A failure that only an operator can end. */
const misconfiguredRefusal = (message: string): JoinRefusal => new JoinRefusal('keys-unavailable', message)

/** A failure that may pass, so that the node should try again. */
const passingRefusal = (message: string): JoinRefusal => new JoinRefusal('keys-unavailable', message, 'JOIN_DELAYED')

/** A status such as 401 or 404. It may pass, but it shows a wrong setting if the next fetch gets it again. */
class ClientErrorRefusal extends JoinRefusal {}

function statusRefusal(what: string, status: number): JoinRefusal {
  const message = `the issuer answers the request for its ${what} with status ${status}`
  const isOverloaded = status >= 500 || status === 408 || status === 429
  return isOverloaded ? passingRefusal(message) : new ClientErrorRefusal('keys-unavailable', message, 'JOIN_DELAYED')
}

const isUntrustedCertificateError = (error: unknown): boolean =>
  UNTRUSTED_CERTIFICATE_CODE_PATTERN.test(errorCodeOf(error) ?? '')

/**
 * Fetches the issuer's keys by OIDC discovery. The URLs come only from the join rule and from the issuer's discovery
 * document.
 */
async function fetchIssuerKeys({ issuer, caFile, tokenFile }: JoinRule): Promise<JWTVerifyGetKey> {
  using deadline = createDeadline(undefined, FETCH_TIMEOUT_MS, systemClock)
  const { signal } = deadline
  const roots = caFile === undefined ? undefined : await readIssuerCaFile(caFile)
  const token = tokenFile === undefined ? null : await readIssuerTokenFile(tokenFile, issuer)
  const discovery = new URL(`${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`)
  const send = async (url: URL, by: string | undefined): Promise<HttpResponse> => {
    // The bearer token is sent to another origin only if the CA file has verified that server. Kubernetes needs this:
    // its `jwks_uri` has the IP address of the API server, whose certificate comes from the same CA.
    const isTrusted = token !== null && (url.origin === discovery.origin || by !== undefined)
    const headers = isTrusted ? { authorization: `Bearer ${token}` } : {}
    const request = { headers, maxBytes: MAX_ISSUER_DOCUMENT_BYTES, signal, hasSecret: isTrusted }
    return await sendVerifiedRequest(url, by, request).catch(async (error: unknown) => {
      // The roots of Node are trusted too. A hosted Kubernetes cluster has its own CA, but a public issuer.
      if (by === undefined || !isUntrustedCertificateError(error)) throw error
      return await send(url, undefined)
    })
  }
  const get = async (url: URL, what: string): Promise<Readonly<Record<string, unknown>>> => {
    const { status, body } = await send(url, roots)
    if (status !== 200) throw statusRefusal(what, status)
    return Object(JSON.parse(body.toString())) as Readonly<Record<string, unknown>>
  }
  const { issuer: named, jwks_uri: address } = await get(discovery, 'discovery document')
  if (named !== issuer) throw misconfiguredRefusal(`the issuer in the discovery document is ${quoteClaim(named)}`)
  const url = typeof address === 'string' && URL.canParse(address) ? new URL(address) : null
  if (url === null || (url.protocol !== 'https:' && url.origin !== discovery.origin))
    throw misconfiguredRefusal('the discovery document has no https address of the keys')
  return createLocalJWKSet((await get(url, 'keys')) as unknown as JSONWebKeySet)
}

function describeFetchFailure(error: unknown): JoinRefusal {
  if (error instanceof JoinRefusal) return error
  if (error instanceof ClusterError)
    return error.code === 'USAGE' ? misconfiguredRefusal(error.message) : passingRefusal(error.message)
  if (error instanceof SyntaxError || error instanceof errors.JWKSInvalid)
    return passingRefusal('the issuer answers with an invalid document')
  const code = errorCodeOf(error) ?? 'timeout'
  if (isUntrustedCertificateError(error))
    return misconfiguredRefusal(
      `the issuer's certificate is not trusted (${code}); check its name and dates, and give its root with --issuer-ca-file or caFile`,
    )
  return passingRefusal(`the issuer does not answer (${code})`)
}

/** Returns a function that finds the public key for verifying a JWT. Concurrent joins share one fetch. */
export function createJwtKeyResolver(rule: JoinRule, now: () => number): JWTVerifyGetKey {
  if (rule.keys !== undefined) return createLocalJWKSet(JSON.parse(rule.keys) as JSONWebKeySet)
  let held: { readonly find: JWTVerifyGetKey; readonly at: number } | null = null
  let last: { readonly failure: JoinRefusal | null; readonly at: number } | null = null
  let running: Promise<JoinRefusal | null> | null = null
  // The absolute value is used, because the clock may have been set back.
  const ageOf = (dated: { readonly at: number } | null): number => Math.abs(now() - (dated?.at ?? -Infinity))
  const fetchOnce = async (): Promise<JoinRefusal | null> => {
    const at = now()
    const found = await fetchIssuerKeys(rule).then((find) => {
      held = { find, at }
      return null
    }, describeFetchFailure)
    const isRepeated = found instanceof ClientErrorRefusal && found.message === last?.failure?.message
    const failure = isRepeated ? misconfiguredRefusal(found.message) : found
    last = { at, failure }
    running = null
    return failure
  }
  /** Fetches the keys, unless the last fetch was too recent. Returns null only if it has got the current keys. */
  const refresh = async (): Promise<JoinRefusal | null> => {
    if (running === null && ageOf(last) < MIN_FETCH_INTERVAL_MS)
      return (
        last?.failure ??
        new JoinRefusal('key-unknown', "the key of the JWT is not among the issuer's last keys", 'JOIN_DELAYED')
      )
    running ??= fetchOnce()
    using patience = createDeadline(undefined, MAX_WAIT_FOR_FETCH_MS, systemClock)
    return await awaitUnlessAborted(running, patience.signal).catch(() => passingRefusal('the issuer answers slowly'))
  }
  return async (header, token) => {
    // The result of this join's own attempt to refresh the keys; undefined before that attempt.
    let failure = ageOf(held) >= REFRESH_AFTER_MS ? await refresh() : undefined
    for (;;) {
      if (held === null || ageOf(held) > MAX_CACHED_JWKS_AGE_MS) throw failure ?? passingRefusal('the keys are too old')
      try {
        return await held.find(header, token)
      } catch (error) {
        if (!(error instanceof errors.JWKSNoMatchingKey)) throw error
        if (failure !== undefined) throw failure ?? error
      }
      failure = await refresh()
    }
  }
}
