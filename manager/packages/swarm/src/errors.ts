import { recognizeCopiesOf } from '@leastwise/base'

/** All error codes of this package. `manager/docs/reference/errors.md` explains each one. */
export const SWARM_ERROR_CODES = [
  // The text is not the address of a manager. Cause: The port is missing, or a URL has a user or a query. Remedy: Write `HOST:PORT` or `https://HOST/PATH`.
  'ADDRESS_MALFORMED',
  // A message about tasks is missing from the stream. Remedy: Nothing. The agent opens a new stream.
  'ASSIGNMENT_GAP',
  // The call needs a certificate of the cluster. Remedy: Let it join first.
  'CALLER_ANONYMOUS',
  // The role of the caller does not allow this call. Remedy: Call from a node of the right role.
  'CALLER_ROLE',
  // The manager could not issue the certificate. Remedy: Look at the manager's output.
  'CERTIFICATE_FAILED',
  // The certificate that the manager issued is not the one that was asked for. Cause: A fault of the manager. Remedy: Join through another manager.
  'CERTIFICATE_UNACCEPTABLE',
  // The manager accepts no more connections, or no more from this peer. Cause: There are more peers than the limits
  // allow, or one peer has many connections. Remedy: Check the peer that the event names, or raise `limits`.
  'CONNECTIONS_TOO_MANY',
  // The join token is only for nodes in FIPS mode. Cause: The Docker cluster requires FIPS. Remedy: Start Node with
  // `--force-fips`, or join another cluster.
  'FIPS_REQUIRED',
  // The manager cannot decide on a JWT now. Cause: Usually the manager cannot fetch the keys of the issuer. Its event
  // `join-refused` has the reason. Remedy: Try again. With `waitForManagerMs`, a node keeps trying for that time.
  'JOIN_DELAYED',
  // The manager does not accept the JWT of a join or a renewal. It gives the caller no reason. Cause: The manager's
  // event `join-refused` has the reason. Remedy: Correct the JWT or the join rule.
  'JOIN_JWT_REJECTED',
  // The manager does not accept the join token. It gives an anonymous caller no reason. Cause: The token is unknown,
  // expired, used up or revoked. Remedy: Make a new token. `token ls` shows the state of each.
  'JOIN_TOKEN_REJECTED',
  // The manager refused the call, or another service answers there. Remedy: Look at its `status`, or check the address.
  'MANAGER_REFUSED',
  // No manager answers. Cause: The address is wrong, the network is cut, or the manager does not run. With HTTP 502 or
  // 503, the proxy does not reach the server. Remedy: Check these. A node keeps trying.
  'MANAGER_UNREACHABLE',
  // The operators have not signed for this manager. Cause: It is new or has another key, the metadata has expired, or
  // an attacker has the key of the CA. Remedy: See `leastwise trust managers` and [content
  // trust](../../manager/docs/guides/signed-work.md#the-list-of-managers).
  'MANAGER_UNSIGNED',
  // The server at this address does not prove to be a manager of the cluster. Cause: The address is wrong, the node was
  // off for a year while the root was rotated, or another server answers in the manager's place. Remedy: Check the
  // address. Let a node that was off join with a new token. Otherwise suspect the network.
  'MANAGER_UNTRUSTED',
  // A message of the manager is not in the format of the protocol. Cause: The server is not a manager. Remedy: Check the address.
  'MESSAGE_MALFORMED',
  // The node was removed from the cluster. Remedy: Let it join again with a new token.
  'NODE_EVICTED',
  // The manager does not know this node. Cause: The manager was restored from an older backup. Remedy: Let the node join again with a new token.
  'NODE_UNKNOWN',
  // The node does not have the output of the task any more. Cause: The task ended more than an hour ago, the worker was
  // restarted, or other tasks have filled the output buffer. Remedy: Read the output sooner, or let the task write a
  // file.
  'OUTPUT_FORGOTTEN',
  // The node does not send the output of the task. Cause: The node is not connected, or has
  // too many readers. Remedy: Wait until the node is connected, or stop other readers.
  'OUTPUT_UNREACHABLE',
  // An operator has to approve the return of the node, which keeps asking. Cause: The node was offline for longer than
  // the grace period, is a manager, is missing in a restored backup, or its disk was copied. Remedy: Run `node approve`
  // or `node rm`. If its disk was copied, switch off one copy first.
  'RECOVERY_AWAITS_APPROVAL',
  // The manager has just started, and lets no node return by its key links yet. Cause: Other nodes must first be able
  // to report evictions. Remedy: None. The node asks again.
  'RECOVERY_DELAYED',
  // The cluster has issued a newer certificate than the one with which the node wants to return. Cause: The disk is an
  // old copy, or an answer of the manager was lost. Remedy: Remove the node, and let it join again with a token.
  'RECOVERY_KEY_SUPERSEDED',
  // The manager did not accept the proof that this node owns the expired certificate. Cause: The key file belongs to
  // another node, or the connection is slow. Remedy: The node tries again. If it fails, let it join with a new token.
  'RECOVERY_REFUSED',
  // The node opened more than three sessions within eight seconds. Cause: Two agents have one identity. Remedy: Run one agent for each identity.
  'REGISTRATION_LIMIT',
  // The manager does not understand the request. Cause: The node runs another version of the protocol. Remedy: Run the same release on both.
  'REQUEST_MALFORMED',
  // The request is over its limit. Remedy: Send a request without attributes.
  'REQUEST_TOO_LARGE',
  // The join token is for another role. Remedy: Use a token of the right role.
  'ROLE_NOT_GRANTED',
  // The node has opened a newer session. Cause: Two agents have one identity. Remedy: Run one agent for each identity.
  'SESSION_REPLACED',
  // The manager does not know the session. Cause: The node was silent for too long, or the manager was restarted. Remedy: Nothing. The agent opens a new one.
  'SESSION_UNKNOWN',
  // The new trust bundle does not trust this node. Cause: A wrong clock of this node, or a fault of the manager. Remedy: Compare the clocks, and look at this manager. The node keeps its bundle, and checks the new one again each minute.
  'TRUST_BUNDLE_UNRELATED',
  // The cluster does not keep the unlock key. Remedy: Ask the operator.
  'UNLOCK_KEY_NOT_KEPT',
  // The request reached the manager's URL without its `Upgrade` header. Cause: A proxy does not pass WebSockets on. Remedy: Configure the proxy as in [one port](../../manager/docs/guides/connections.md#your-proxy).
  'UPGRADE_MISSING',
  // No WebSocket to the manager's URL was opened. The message names the cause. Cause: A proxy answered with an error
  // page, a login or a redirect, the path is wrong, or the HTTPS certificate is not trusted. Remedy: Do what the
  // message says. For a certificate, add its chain at the proxy, or set `tunnel.ca`. For a public address, pass
  // `allowPublicAddress`.
  'UPGRADE_REFUSED',
  // The host application failed to apply its tasks, and gave no error code. Cause: A fault in its `applyAssignments`.
  // Remedy: Look at the output of the worker.
  'WORKER_FAILED',
] as const

/**
 * The error codes of the node protocol.
 *
 * An answer carries the code in its `leastwise-code` trailer, so both sides of a call see the same code.
 */
export type SwarmErrorCode = (typeof SWARM_ERROR_CODES)[number]

/** An error of this package. Check `code`, not the message. The message contains no token, key or input. */
export class SwarmError extends Error {
  static {
    recognizeCopiesOf(SwarmError, 'SwarmError')
  }

  override readonly name = 'SwarmError'
  readonly code: SwarmErrorCode

  constructor(code: SwarmErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The failure to open a WebSocket to the URL of a manager. */
export class TunnelError extends SwarmError {
  static {
    recognizeCopiesOf(TunnelError, 'TunnelError')
  }

  /** Whether the URL gave an answer that a server gives while it starts, such as HTTP 404. */
  readonly mayBeStarting: boolean

  constructor(code: SwarmErrorCode, message: string, options: { readonly mayBeStarting?: boolean } = {}) {
    super(code, message)
    this.mayBeStarting = options.mayBeStarting === true
  }
}
