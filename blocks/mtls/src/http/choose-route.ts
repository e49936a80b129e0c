// A request has two possible routes: directly to the server, or through a forward proxy. This file tries them with a
// head start for the direct one, and remembers the servers that need the proxy.
//
// Each route has its own signal. A route wins by aborting the signal of the other one. The caller's abort ends both.

import { createDeadline } from '@leastwise/base/async/deadline.ts'
import { awaitUnlessAborted, joinSignals } from '@leastwise/base/async/signals.ts'
import { asError, errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { ProxyRefusal } from './proxy-tunnel.ts'

// Limit: wait for a direct connection, before the proxy is tried too. Beyond it: the faster route is used.
const DIRECT_HEAD_START_MS = 1000
// Limit: wait for the direct route after a proxied TLS error, 403 or 5xx. Beyond it: that result counts.
const DIRECT_GRACE_MS = 3000
const MAX_REMEMBERED_ORIGINS = 256

/** The HTTPS origins whose last response came through the proxy. Their direct attempts get no extra time. */
const proxiedOrigins = new Set<string>()

/**
 * Sends a request by one route. `commit` aborts the attempt on the other route. The direct attempt calls it once it has
 * reached the server. The attempt through the proxy calls it only before it sends a POST, which must not go out twice.
 */
type Attempt<Response> = (signal: AbortSignal, commit: () => void) => Promise<Response>

/** An untrusted certificate, a TLS alert, or an answer that is not HTTP. */
const SERVER_FAILURE_CODE_PATTERN = /CERT|^UNABLE_TO_|^INVALID_(?:CA|PURPOSE)$|_ALERT_|^HPE_/

/** Whether an error shows that the attempt has reached a server. The platform's `fetch` has the code in `cause`. */
const hasReachedServer = (error: unknown): boolean =>
  'authorizationError' in asError(error) ||
  SERVER_FAILURE_CODE_PATTERN.test(errorCodeOf(error) ?? errorCodeOf(asError(error).cause) ?? '')

/**
 * Tries the direct route first, so that a proxy which cannot reach an internal server does no harm. The attempt through
 * the proxy starts when the direct attempt has failed to reach the server, or when its head start is over.
 *
 * If neither route reaches the server, the error is that of the direct route, unless the proxy has refused the login.
 */
export async function sendDirectlyOrThroughProxy<Response extends { readonly status: number }>(
  { origin, protocol }: URL,
  signal: AbortSignal,
  sendDirectly: Attempt<Response>,
  sendThroughProxy: Attempt<Response>,
): Promise<Response> {
  using direct = joinSignals(signal)
  using proxied = joinSignals(signal)
  const hasDirectWon = (): boolean => proxied.signal.aborted
  const hasProxyWon = (): boolean => direct.signal.aborted
  const isKnownAsProxied = proxiedOrigins.has(origin)
  const directResponse = sendDirectly(direct.signal, proxied.abort)
  // `directEnd` resolves when the direct attempt has ended. An error from the server itself ends the other route.
  const directEnd = directResponse.catch((error: unknown) => {
    if (hasReachedServer(error)) proxied.abort()
  })
  const waitForDirect = async (ms: number): Promise<void> => {
    using limit = createDeadline(proxied.signal, isKnownAsProxied ? 0 : ms, systemClock)
    await awaitUnlessAborted<unknown>(directEnd, limit.signal).catch(() => undefined)
  }
  try {
    // If the direct route wins during a wait, the line after that wait throws. The `catch` then returns its response.
    await waitForDirect(DIRECT_HEAD_START_MS)
    proxied.signal.throwIfAborted()
    const response = await sendThroughProxy(proxied.signal, direct.abort)
    // Such a status may come from the proxy itself, or from a server that refuses the proxy's address.
    if (response.status === 403 || response.status >= 500) await waitForDirect(DIRECT_GRACE_MS)
    proxied.signal.throwIfAborted()
    if (proxiedOrigins.size >= MAX_REMEMBERED_ORIGINS) proxiedOrigins.clear()
    if (protocol === 'https:') proxiedOrigins.add(origin)
    return response
  } catch (error) {
    // The direct route has won, the attempt through the proxy has failed, or the caller has aborted.
    proxiedOrigins.delete(origin)
    // A proxy that inspects TLS shows its own certificate, so the direct route may still succeed.
    if (hasReachedServer(error)) await waitForDirect(DIRECT_GRACE_MS)
    // If the proxy has sent a POST or has reached the server, its error counts. Otherwise the direct result counts.
    if (!hasDirectWon() && (hasProxyWon() || hasReachedServer(error))) throw error
    return await directResponse.catch((directError: unknown) => {
      // If no route has reached the server, a login that the proxy has refused is the more useful error.
      const isLoginRefused = error instanceof ProxyRefusal && error.needsLogin
      throw isLoginRefused && !hasDirectWon() ? error : directError
    })
  } finally {
    direct.abort()
    proxied.abort()
  }
}
