import { type HttpRequestOptions, type HttpResponse, sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { patientConnect } from '@leastwise/mtls/tls/options/tls-options.ts'
import { sourceFailedError } from './source-failed.ts'

/**
 * Sends a request to a Vault or an issuer. It verifies the server's certificate, even if `NODE_TLS_REJECT_UNAUTHORIZED`
 * disables the verification.
 *
 * @param serverRoots - The trusted root certificates, in PEM. The default is the roots that Node trusts.
 * @throws ClusterError `SOURCE_FAILED` if the response is too large.
 */
export async function sendVerifiedRequest(
  url: URL,
  serverRoots: string | undefined,
  request: HttpRequestOptions,
): Promise<HttpResponse> {
  const tls = { ...patientConnect, minVersion: 'TLSv1.2', rejectUnauthorized: true, ca: serverRoots } as const
  const response = await sendHttpRequest(url, { ...request, tls })
  if (response.body.length <= request.maxBytes) return response
  throw sourceFailedError(`the source answers with over ${request.maxBytes} bytes`)
}
