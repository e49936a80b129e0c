import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { decodeCfsslAnswer, MAX_CFSSL_ANSWER_BYTES } from './cfssl-answer.ts'
import { encodeAuthenticatedRequest } from './cfssl-request.ts'
import type { CfsslUrl } from './cfssl-url.ts'
import type { HttpPost, RequestAuthenticator } from './ports.ts'

/** The URLs of the servers of one external CA, and the settings for requests to them. */
export interface Servers {
  readonly urls: readonly CfsslUrl[]
  readonly http: HttpPost
  readonly authenticator: RequestAuthenticator | null
  readonly deadlineMs: number
}

/**
 * Sends a signing request to one server, and returns the certificate in the answer. The certificate is not verified.
 */
export async function askOne(
  { http, authenticator, deadlineMs }: Omit<Servers, 'urls'>,
  url: CfsslUrl,
  request: Uint8Array,
  signal: AbortSignal,
): Promise<Certificate> {
  const body =
    authenticator === null ? request : encodeAuthenticatedRequest(request, await authenticator.authenticate(request))
  return decodeCfsslAnswer(await http.post({ url, body, deadlineMs, maxAnswerBytes: MAX_CFSSL_ANSWER_BYTES, signal }))
}

/** Sends a signing request to each server in turn, and returns the first certificate that a server gives. */
export const askInOrder = async (servers: Servers, request: Uint8Array, signal: AbortSignal): Promise<Certificate> =>
  await inOrder(servers, async (url) => await askOne(servers, url, request, signal), signal)

/**
 * Calls `ask` with each server's URL in turn, and returns the first result.
 *
 * If all servers fail, the error has the code and message of the last failure. It is retryable if any failure was, and
 * its cause contains all failures.
 */
export async function inOrder<T>(
  { urls }: Pick<Servers, 'urls'>,
  ask: (url: CfsslUrl) => Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  const failures: IdentityError[] = []
  for (const url of urls) {
    signal.throwIfAborted()
    try {
      return await ask(url)
    } catch (error) {
      // Trying the next server does not help after an abort or a local error.
      signal.throwIfAborted()
      if (!(error instanceof IdentityError)) throw error
      failures.push(error)
    }
  }
  throw summary(failures)
}

function summary(failures: readonly IdentityError[]): IdentityError {
  const last = failures[failures.length - 1]
  if (last === undefined) throw new RangeError('the external CA needs at least one server')
  if (failures.length === 1) return last
  return new IdentityError(last.code, last.message, {
    retryable: failures.some(({ retryable }) => retryable),
    cause: new AggregateError(failures, 'the request failed on each server of the external CA'),
  })
}
