// The HTTPS client through which we ask an external CA, such as cfssl, for a certificate.

import type { ConnectionOptions } from 'node:tls'
import { asError, copyArgument, createDeadline, FUNCTION, type Rules, readOptions } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { CERTIFICATES } from '@leastwise/identity/certificate/option-rules.ts'
import { inWords } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import {
  anonymousContextOptions,
  patientConnect,
  secureContextOptions,
} from '@leastwise/mtls/tls/options/tls-options.ts'
import type { HttpAnswer, HttpPost, HttpRequest } from '../ports.ts'

/** The private key and the certificate chain that a TLS client presents. */
export interface ClientIdentity {
  /** The private key in PKCS #8 DER. */
  readonly privateKey: Uint8Array
  /** The certificate chain in PEM, leaf first. */
  readonly certificateChain: string
}

/** Options of {@link httpsPost}: the trusted roots, and the client certificate. */
export interface HttpsPostOptions {
  /** The roots of the servers' certificates in PEM. No other roots are trusted, including those of the system. */
  readonly serverRoots: string
  /**
   * Returns the client certificate and key, or `null` to present none. It is called for each request, so a renewed
   * certificate is used at once.
   */
  readonly identity: () => ClientIdentity | null
}

const POST_OPTIONS: Rules<HttpsPostOptions> = { serverRoots: CERTIFICATES, identity: FUNCTION }

/**
 * Creates the HTTPS client for an external CA. It uses TLS 1.2 or later, and verifies the server's certificate against
 * the given roots and the host of the URL. It presents a client certificate if there is one. Each request has its own
 * connection, so answers cannot be mixed up. A CA that cannot be reached directly is reached through `HTTPS_PROXY`.
 *
 * @throws {@link IdentityError} from `post`, in addition to the errors of {@link HttpPost}: `EXTERNAL_CA_URL_INVALID`
 *   if the URL is not `https`, `PRIVATE_KEY_MALFORMED` or `TLS_IDENTITY_INVALID` if TLS refuses the client's key or
 *   certificate.
 */
export function httpsPost(options: HttpsPostOptions): HttpPost {
  // The options stay live, so each request reads `options` itself.
  readOptions('httpsPost', options, POST_OPTIONS)
  return {
    post: async (asked) => {
      asked.signal.throwIfAborted()
      if (!URL.canParse(asked.url) || new URL(asked.url).protocol !== 'https:') {
        throw new IdentityError(
          'EXTERNAL_CA_URL_INVALID',
          'the URL of an external CA must be https; give the full URL of its signing endpoint',
        )
      }
      const identity = options.identity()
      const tls =
        identity === null
          ? anonymousContextOptions(options.serverRoots)
          : secureContextOptions({ ...identity, trustBundle: options.serverRoots })
      return await exchange(copyArgument(asked), tls)
    },
  }
}

// Alerts with which a server turns a client certificate down (RFC 8446 section 6.2), as OpenSSL spells them.
const CERTIFICATE_ALERT =
  /ALERT_(?:BAD_CERTIFICATE|CERTIFICATE_|NO_CERTIFICATE|UNSUPPORTED_CERTIFICATE|UNKNOWN_CA|ACCESS_DENIED|HANDSHAKE_FAILURE)/u

/** Converts the error of a failed connection to an external CA into an {@link IdentityError}. */
export function connectionFailure(error: Error & { readonly code?: string }): IdentityError {
  // `sendHttpRequest` adds this property if the server's certificate is not trusted.
  const refused = 'authorizationError' in error ? error.authorizationError : null
  if (typeof refused === 'string') {
    // No cause: it holds the certificate that the server showed.
    return new IdentityError(
      'EXTERNAL_CA_UNTRUSTED',
      `the TLS certificate of the external CA failed verification (${refused}); check the URL and the roots that are trusted for it`,
    )
  }
  const code = error.code ?? ''
  if (CERTIFICATE_ALERT.test(code)) {
    return new IdentityError(
      'EXTERNAL_CA_REFUSED',
      'external CA does not accept the client certificate; let it trust the roots of this cluster',
      { cause: error },
    )
  }
  return new IdentityError(
    'EXTERNAL_CA_UNREACHABLE',
    `external CA cannot be reached, or broke the connection (${code === '' ? 'no code' : code}); check whether it runs, then try again`,
    { cause: error, retryable: true },
  )
}

/** Creates the error `EXTERNAL_CA_ANSWER_TOO_LARGE`. */
const tooLarge = (maxBytes: number): IdentityError =>
  new IdentityError(
    'EXTERNAL_CA_ANSWER_TOO_LARGE',
    `answer of the external CA is larger than ${maxBytes} bytes; check that the address is its signing endpoint`,
  )

async function exchange(asked: HttpRequest, context: ConnectionOptions): Promise<HttpAnswer> {
  const { deadlineMs, maxAnswerBytes: maxBytes } = asked
  const url = new URL(asked.url)
  using deadline = createDeadline(asked.signal, deadlineMs, systemClock)
  const { status, body } = await sendHttpRequest(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', accept: 'application/json' },
    body: asked.body,
    maxBytes,
    signal: deadline.signal,
    tls: {
      ...context,
      ...patientConnect,
      rejectUnauthorized: true,
      // The server is verified against the host of the URL, and not as a manager. No SNI is sent to an IP address.
      servername: isAddress(url.hostname) ? '' : url.hostname,
      ALPNProtocols: ['http/1.1'],
    },
  }).catch((error: unknown) => {
    asked.signal.throwIfAborted()
    if (!deadline.signal.aborted) throw connectionFailure(asError(error))
    throw new IdentityError(
      'EXTERNAL_CA_TIMEOUT',
      `external CA gave no answer within ${inWords(deadlineMs)}; try again, or check whether it is overloaded`,
      { retryable: true },
    )
  })
  // Reading stops one byte after the limit, so a longer answer shows by its length.
  if (body.length > maxBytes) throw tooLarge(maxBytes)
  return { status, body: new Uint8Array(body) }
}

/** Hosts of a URL that are IP addresses: IPv6 stands in brackets. */
const isAddress = (hostname: string): boolean => hostname.startsWith('[') || /^[\d.]+$/u.test(hostname)
