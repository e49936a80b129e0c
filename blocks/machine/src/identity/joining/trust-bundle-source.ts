// Gets the roots that a joining machine will trust. They may come from an unverified server, so they count only if they
// match the digest in the join token. Only roots that the application gives directly need no token.

import {
  awaitUnlessAborted,
  checkArgument,
  decodeJoinToken,
  equalBytes,
  errorCodeOf,
  findCredential,
  pemSpellings,
  STRING_OR_BYTES,
} from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { MAX_TRUST_BUNDLE_BYTES } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { patientConnect } from '@leastwise/mtls/tls/options/tls-options.ts'
import { readPem } from '@leastwise/protocol/given-files.ts'
import type { JoiningIdentityOptions } from '../identity-types.ts'

type Source = NonNullable<JoiningIdentityOptions['trustBundle']>

const URL_PATTERN = /^\s*[a-z][a-z0-9+.-]*:\/\//i

/** Whether the option `trustBundle` is the bundle itself, and not a URL or a function. */
export const isBundleGiven = (source: unknown): source is string | Uint8Array =>
  STRING_OR_BYTES.test(source) && !(typeof source === 'string' && URL_PATTERN.test(source))

const unavailable = (url: URL, problem: string, cause?: unknown): IdentityError =>
  new IdentityError(
    'TRUST_BUNDLE_UNAVAILABLE',
    `${url.origin} ${problem}; check the URL of the trust bundle, and whether the server runs`,
    { cause, retryable: true },
  )

/** Sends one GET without any credential. The server is not verified, because the token's digest proves the answer. */
async function download(url: URL, signal: AbortSignal): Promise<Uint8Array> {
  const tls = { ...patientConnect, rejectUnauthorized: false }
  const request = { tls, signal, maxBytes: MAX_TRUST_BUNDLE_BYTES, skipErrorBody: true }
  const { status, body } = await sendHttpRequest(url, request).catch((error: unknown) => {
    throw unavailable(url, signal.aborted ? 'did not answer in time' : `is unreachable (${errorCodeOf(error)})`, error)
  })
  if (status !== 200) throw unavailable(url, `answered with the status ${status}`)
  if (body.length <= MAX_TRUST_BUNDLE_BYTES) return body
  throw new IdentityError('TRUST_BUNDLE_TOO_LARGE', `${url.origin} sent over 64 KiB as the trust bundle; check the URL`)
}

async function load(source: Source, signal: AbortSignal): Promise<string | Uint8Array> {
  if (isBundleGiven(source)) return source
  if (typeof source === 'function') {
    const bundle = await awaitUnlessAborted(Promise.resolve(source({ signal })), signal)
    checkArgument('openIdentity', 'the result of trustBundle', bundle, STRING_OR_BYTES)
    return bundle
  }
  const url = URL.canParse(String(source)) ? new URL(String(source)) : null
  if (url?.protocol !== 'https:')
    throw new TypeError('openIdentity: trustBundle must be PEM, an https: URL or a function')
  return await download(url, signal)
}

/** Returns the digest in a join token. */
export function digestIn(token: string | Uint8Array): Uint8Array {
  const text = findCredential('join token', token, (message) => new IdentityError('TOKEN_MALFORMED', message))
  const { trustDigest, secret } = decodeJoinToken(text, IdentityError)
  // Only the digest is needed, so the decoded secret is wiped.
  secret.fill(0)
  return trustDigest
}

/** A token may hold the digest of the bundle with other line ends, so each common spelling is tried. */
export const hasDigest = (bundle: string, digest: Uint8Array): boolean =>
  pemSpellings(bundle).some((text) => equalBytes(systemDigest.sha256(Buffer.from(text)), digest))

/**
 * Loads the trust bundle, and returns it in canonical PEM. If a token is given, the bundle must match its digest. A
 * bundle from a URL or a function needs a token.
 */
export async function obtainTrustBundle(
  source: Source,
  token: string | Uint8Array | undefined,
  signal: AbortSignal,
): Promise<string> {
  if (token === undefined && !isBundleGiven(source))
    throw new IdentityError('TOKEN_NEEDED', 'this machine has not joined yet; give a join token')
  const digest = token === undefined ? null : digestIn(token)
  const bundle = readPem('root certificate', await load(source, signal), 'the trust bundle')
  if (digest === null || hasDigest(bundle, digest)) return bundle
  throw new IdentityError(
    'CA_DIGEST_MISMATCH',
    'the join token was made for another trust bundle; check the address, or get a new token',
  )
}
