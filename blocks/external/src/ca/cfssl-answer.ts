import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { HttpAnswer } from './ports.ts'

/**
 * The maximum size of an answer from an external CA: 256 KiB, as in Docker Swarm. A certificate needs less than 2 KiB.
 * The limit prevents a server from filling the memory.
 */
export const MAX_CFSSL_ANSWER_BYTES: number = 256 * 1024

const OK = 200
const NOT_FOUND = 404
const SERVER_FAULTS = 500
// Request Timeout, Too Early and Too Many Requests (RFC 9110 section 15.5.9, RFC 8470, RFC 6585).
const LATER: readonly number[] = [408, 425, 429]

/**
 * Whether a cfssl error code means a temporary failure. cfssl answers with status 400 when its database, a transparency
 * log or a remote signer does not respond. The codes are defined in its errors/error.go.
 */
const isPassing = (code: unknown): boolean =>
  typeof code === 'number' &&
  ((code >= 6000 && code < 7000) || [7300, 7400, 10_100, 10_200].includes(code) || (code >= 11_000 && code < 11_200))

const utf8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true })

type Fields = Readonly<Record<string, unknown>>

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Returns a property of `value`, or `undefined` if `value` is not a JSON object. */
const fieldOf = (value: unknown, name: string): unknown => (isFields(value) ? value[name] : undefined)

function readJson(body: Uint8Array): unknown {
  try {
    return JSON.parse(utf8.decode(body))
  } catch {
    // The parser's error is dropped, because its message quotes the input.
    return undefined
  }
}

/**
 * Extracts the certificate from the HTTP answer of an external CA. The certificate is not verified.
 *
 * @throws {@link IdentityError} `EXTERNAL_CA_BUSY` (retryable) if the status or the error code means a temporary
 *   failure, `EXTERNAL_CA_REFUSED` for any other refusal, `EXTERNAL_CA_ANSWER_TOO_LARGE` above
 *   {@link MAX_CFSSL_ANSWER_BYTES}, `EXTERNAL_CA_ANSWER_MALFORMED` unless the answer is a cfssl response with exactly
 *   one supported certificate in canonical PEM.
 */
export function decodeCfsslAnswer(answer: HttpAnswer): Certificate {
  const pem = fieldOf(resultOf(answer), 'certificate')
  if (typeof pem !== 'string') throw malformed('is not a CFSSL response')
  try {
    return parseCertificate(pem)
  } catch (cause) {
    throw malformed('does not hold one certificate of an accepted kind', { cause })
  }
}

/**
 * Returns the field `result` of an answer from any cfssl endpoint. The errors are those of {@link decodeCfsslAnswer}.
 */
export function resultOf({ status, body }: HttpAnswer): unknown {
  if (body.length > MAX_CFSSL_ANSWER_BYTES) {
    throw new IdentityError(
      'EXTERNAL_CA_ANSWER_TOO_LARGE',
      `answer of the external CA is larger than ${MAX_CFSSL_ANSWER_BYTES} bytes; check that the address is its signing endpoint`,
    )
  }
  const answer = readJson(body)
  const isRefused = status !== OK || fieldOf(answer, 'success') === false
  const code = isRefused ? codeOf(answer) : null
  if (status >= SERVER_FAULTS || LATER.includes(status) || isPassing(code)) {
    throw new IdentityError(
      'EXTERNAL_CA_BUSY',
      `the external CA is busy or has a server error (${factsOf(status, code)}); try again`,
      { retryable: true },
    )
  }
  if (isRefused) throw refusal(status, code)
  if (fieldOf(answer, 'success') !== true) throw malformed('is not a CFSSL response')
  return fieldOf(answer, 'result')
}

const malformed = (problem: string, options?: ErrorOptions): IdentityError =>
  new IdentityError(
    'EXTERNAL_CA_ANSWER_MALFORMED',
    `answer of the external CA ${problem}; check that the address is its signing endpoint`,
    options,
  )

function codeOf(answer: unknown): unknown {
  const errors = fieldOf(answer, 'errors')
  return Array.isArray(errors) ? fieldOf(errors[0], 'code') : undefined
}

const factsOf = (status: number, code: unknown): string =>
  Number.isSafeInteger(code) ? `HTTP status ${status}, code ${String(code)}` : `HTTP status ${status}`

/**
 * Creates the error `EXTERNAL_CA_REFUSED`, with the status and the code of the answer. The server's message is left
 * out, because it may repeat the request.
 */
function refusal(status: number, code: unknown): IdentityError {
  const remedy =
    status === NOT_FOUND
      ? 'check the path of the address, and whether the server wants authenticated requests'
      : 'check the profile, the token key and the client certificate'
  return new IdentityError(
    'EXTERNAL_CA_REFUSED',
    `external CA refuses the request (${factsOf(status, code)}); ${remedy}`,
  )
}
