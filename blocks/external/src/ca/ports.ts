/** An HTTPS POST request with a JSON body. The server's certificate must be verified. */
export interface HttpRequest {
  readonly url: string
  /** The JSON body in UTF-8. */
  readonly body: Uint8Array
  /** The time limit in milliseconds for the whole request, from connecting to the last byte of the answer. */
  readonly deadlineMs: number
  /** The request is aborted as soon as the answer exceeds this size. */
  readonly maxAnswerBytes: number
  readonly signal: AbortSignal
}

/** The answer to an {@link HttpRequest}. */
export interface HttpAnswer {
  readonly status: number
  readonly body: Uint8Array
}

/**
 * The HTTP client for an external CA. `post` sends one request, and does not follow redirects.
 *
 * If the signal aborts, `post` rejects with its reason. Otherwise it rejects with an {@link IdentityError}:
 *
 * - `EXTERNAL_CA_UNREACHABLE` or `EXTERNAL_CA_TIMEOUT`, which are retryable. A server that only closes the connection
 *   counts as unreachable.
 * - `EXTERNAL_CA_UNTRUSTED` if the server's certificate is not trusted.
 * - `EXTERNAL_CA_REFUSED` if the server reports that it refuses the client's certificate.
 * - `EXTERNAL_CA_ANSWER_TOO_LARGE`.
 */
export interface HttpPost {
  readonly post: (request: HttpRequest) => Promise<HttpAnswer>
}

/** Authenticates requests to an external CA. `authenticate` returns the token for the bytes of a request. */
export interface RequestAuthenticator {
  readonly authenticate: (request: Uint8Array) => Uint8Array<ArrayBuffer> | Promise<Uint8Array<ArrayBuffer>>
}
