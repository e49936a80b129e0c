import { type IncomingMessage, STATUS_CODES } from 'node:http'
import { TunnelError } from '../../errors.ts'
import { CODE_TRAILER, errorCodeOf } from '../../wire/status.ts'

// The errors in this file never quote the server's answer, because the server is not authenticated.

const HTTP_UPGRADE_REQUIRED = 426
/** Some proxies answer a wrong password with 401 instead of 407. */
const PROXY_LOGIN_STATUSES = [401, 407]

/** Whether a status says that a later attempt may succeed. */
const isTemporaryStatus = (status: number): boolean => status >= 500 || status === 408 || status === 429

/**
 * Whether a server may give this status only because its manager is not attached yet, or its proxy has no route yet.
 * The request then gets a default page (2xx), no route (404, 405), or a WebSocket server for another path (400).
 */
const isStatusOfStartingServer = (status: number): boolean => status < 300 || [400, 404, 405].includes(status)

const describeStatus = (status: number): string => `HTTP ${status} ${STATUS_CODES[status] ?? ''}`.trim()

/** The error for a forward proxy that did not open a connection to the URL. */
export function proxyRefusedError(url: string, proxy: string, status: number): TunnelError {
  const remedy = PROXY_LOGIN_STATUSES.includes(status)
    ? 'give the right user and password in the URL of the proxy'
    : 'check that the proxy allows and reaches this host and port, or add the host to NO_PROXY'
  return new TunnelError(
    isTemporaryStatus(status) ? 'MANAGER_UNREACHABLE' : 'UPGRADE_REFUSED',
    `the proxy ${proxy} answered CONNECT for ${new URL(url).host} with ${describeStatus(status)}; ${remedy}`,
  )
}

function remedyForStatus(status: number): string {
  if (isTemporaryStatus(status)) return 'check that the application runs, and that its proxy reaches it'
  if (status >= 300 && status < 400) return 'redirects are not followed, so give the final URL'
  if (status === 401 || status === 403)
    return 'let this path pass the login or firewall in front of the manager, or send its credentials with tunnel.headers or --tunnel-header'
  return "check that the path is that of the manager's url, that the application calls manager.http.attach, and that its proxy passes WebSockets on; if the proxy removes a prefix, add that prefix to the manager's option origin"
}

/** The error for a server that sent an ordinary HTTP answer instead of opening a WebSocket. */
export function upgradeRefusedError(url: string, { statusCode: status = 0, headers }: IncomingMessage): TunnelError {
  if (status === HTTP_UPGRADE_REQUIRED)
    return new TunnelError(
      'UPGRADE_MISSING',
      `the request reached ${url} without its Upgrade header; let the proxy pass WebSockets on, in nginx with proxy_http_version 1.1, proxy_set_header Upgrade $http_upgrade and proxy_set_header Connection upgrade`,
    )
  if (headers[CODE_TRAILER] === 'ADDRESS_EXPOSED')
    return new TunnelError(
      'UPGRADE_REFUSED',
      `the manager at ${url} refuses connections to a public address of its machine; let a proxy reach it on a private address, or call manager.http.attach with allowPublicAddress: true`,
    )
  return new TunnelError(
    isTemporaryStatus(status) ? 'MANAGER_UNREACHABLE' : 'UPGRADE_REFUSED',
    `${url} answered with ${describeStatus(status)} instead of a WebSocket; ${remedyForStatus(status)}`,
    { mayBeStarting: isStatusOfStartingServer(status) },
  )
}

const UNTRUSTED_CERTIFICATE_CODE_PATTERN = /CERT|^UNABLE_TO_|^INVALID_(?:CA|PURPOSE)$/
const WRONG_PROTOCOL_CODE_PATTERN = /^(?:HPE_|ERR_SSL_|EPROTO$)/

/** The error for a connection that failed before the WebSocket was open. */
export function connectionFailedError(url: string, proxy: string | null, error: unknown): TunnelError {
  const code = errorCodeOf(error) ?? 'closed without an answer'
  const route = proxy === null ? url : `${url} through the proxy ${proxy}`
  if (UNTRUSTED_CERTIFICATE_CODE_PATTERN.test(code))
    return new TunnelError(
      'UPGRADE_REFUSED',
      `this machine does not trust the HTTPS certificate of ${route} (${code}); check the host name and the clock, or name its CA in tunnel.ca, --tunnel-ca or NODE_EXTRA_CA_CERTS`,
    )
  if (WRONG_PROTOCOL_CODE_PATTERN.test(code))
    return new TunnelError(
      'UPGRADE_REFUSED',
      `${route} speaks another protocol (${code}); check the scheme and the port`,
    )
  return new TunnelError('MANAGER_UNREACHABLE', `there is no connection to ${route} (${code}); check that it runs`)
}

/** The error for a WebSocket server that is not a manager. */
export const notAManagerError = (url: string): TunnelError =>
  new TunnelError(
    'UPGRADE_REFUSED',
    `the WebSocket at ${url} is not that of a manager; check the path, and that the proxy passes the Sec-WebSocket headers on`,
    { mayBeStarting: true },
  )
