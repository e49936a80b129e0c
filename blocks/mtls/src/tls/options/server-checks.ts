// Node takes one `checkServerIdentity` for a connection, but a client may have several checks of its server: ours, and
// those that the application gives to an agent or to a request. This file joins them, so that none replaces another.

import type { Agent, RequestOptions } from 'node:https'
import { checkServerIdentity as checkHostName, type PeerCertificate } from 'node:tls'
import { asError, isError, isPromise } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { changeRequestOptions } from '../connections/private-fields.ts'
import { expectedName } from '../peers/manager-check.ts'

/** A function for the option `checkServerIdentity`. It returns an error to refuse the server. */
export type ServerCheck = (name: string, certificate: PeerCertificate) => Error | undefined

/** `node:https` and `node:tls` pass the same certificate, but only the types of `node:https` show its issuers. */
type WithCheck = Pick<RequestOptions, 'checkServerIdentity'>

/**
 * Returns the check that a request brings. `got` passes Node's default check with each request. That one does not
 * count, because our check includes it. A falsy value, as from `pin && check`, is no check either.
 */
export function checkOfRequest(request?: WithCheck): ServerCheck | undefined {
  const check = request?.checkServerIdentity as ServerCheck | undefined
  const isGiven = Boolean(check)
  return check === checkHostName || !isGiven ? undefined : check
}

/** Only `undefined` and `null` accept the server. Node would also accept it for `false`, and for each other falsy result. */
function runCheck(check: ServerCheck | undefined, name: string, certificate: PeerCertificate): Error | undefined {
  const result: unknown = check?.(name, certificate)
  if (result === undefined || result === null) return undefined
  if (isError(result)) return result
  // A later rejection must not end the process.
  if (isPromise(result)) result.catch(() => undefined)
  return new IdentityError(
    'PEER_UNTRUSTED',
    'checkServerIdentity returned neither undefined nor an error; return undefined to accept the server, and an error to refuse it',
  )
}

/** Returns a check that runs `checks` in their order, and ends at the first refusal. To throw is to refuse. */
export const allChecks =
  (...checks: readonly (ServerCheck | undefined)[]): ServerCheck =>
  (servername, certificate) => {
    // The application's check often calls Node's default check, and no certificate has the name `swarm-node`.
    const name = expectedName(servername, certificate)
    try {
      for (const check of checks) {
        const refusal = runCheck(check, name, certificate)
        if (refusal) return refusal
      }
      return undefined
    } catch (error) {
      // Node would report an uncaught exception. If the process goes on, it would then send the request.
      return asError(error)
    }
  }

/** The options of a request, with its check under a name that the options of its agent do not overwrite. */
type CheckedRequest = RequestOptions & { readonly requestCheck?: ServerCheck | undefined }

/**
 * Lets an agent of Node run the check of each request after the check in its own options, which would replace it. The
 * agent must keep no connections.
 */
export function runChecksOfRequests(agent: Agent): void {
  changeRequestOptions(agent, (options): CheckedRequest => ({ ...options, requestCheck: checkOfRequest(options) }))
  const createConnection = agent.createConnection.bind(agent)
  agent.createConnection = (target: CheckedRequest, callback) => {
    const checkServerIdentity = allChecks(target.checkServerIdentity as ServerCheck | undefined, target.requestCheck)
    return createConnection({ ...target, checkServerIdentity }, callback)
  }
}
