// An application's `join` gets an agent that verifies the server against the root in the join token. If its HTTP client
// ignores that agent, the token may reach a man in the middle. This file notices that mistake, and only warns.

import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'

/** Node reports each request of `fetch`, and of the libraries that use `node:http` or `node:https`. */
const REQUEST_CHANNELS = ['undici:request:create', 'http.client.request.start']
const runningJoins = new Set<() => void>()

/** A join that calls `ca.sign` needs no agent. Its requests are those of the CA, to a store or an external CA. */
export function noteSigningInProcess(): void {
  for (const noteSigning of runningJoins) noteSigning()
}

/**
 * Runs the application's `join`, and warns if it has got its certificate by an HTTP request to a server that nobody has
 * verified. A join inside the process, or over a transport of the application, gets no warning.
 */
export async function warnOfIgnoredAgent<Result>(
  join: () => Promise<Result>,
  hasVerified: () => boolean,
): Promise<Result> {
  // The channels report the requests of the whole process. This context marks those that come from `join`.
  const inJoin = new AsyncLocalStorage<true>()
  const seen = { hasRequest: false, hasSigning: false }
  const noteRequest = (): void => {
    seen.hasRequest ||= inJoin.getStore() === true
  }
  const noteSigning = (): void => {
    seen.hasSigning ||= inJoin.getStore() === true
  }
  runningJoins.add(noteSigning)
  for (const name of REQUEST_CHANNELS) subscribe(name, noteRequest)
  try {
    const result = await inJoin.run(true, join)
    if (seen.hasRequest && !seen.hasSigning && !hasVerified())
      process.emitWarning(
        'join has sent its request without options.agent, so the manager was not verified, and such a renewal presents no client certificate; give axios the agent as httpsAgent, give fetch options.dispatcher(undici), or use the option url, with connect if a proxy terminates TLS',
        { code: 'LEASTWISE_AGENT_IGNORED' },
      )
    return result
  } finally {
    runningJoins.delete(noteSigning)
    for (const name of REQUEST_CHANNELS) unsubscribe(name, noteRequest)
    // An enabled storage slows down each promise of the process.
    inJoin.disable()
  }
}
