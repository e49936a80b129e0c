// A connection is checked only in its handshake, so it may serve only requests that have the same checks. On Deno, an
// agent does not compare `checkServerIdentity`. This file turns such checks into text that an agent compares.

import { createHash, randomUUID } from 'node:crypto'
import type { ConnectionOptions } from 'node:tls'
import type { ManagerTrust } from '../peers/manager-check.ts'

const tags = new WeakMap<object, string>()

/** Returns a text that is the same for the same function or object, and differs for each other one. */
export function tagOf(value: unknown): string {
  if (Object(value) !== value) return String(value)
  return tags.getOrInsertComputed(value as object, () => randomUUID())
}

/** The application's getter `view` may throw until it has a list. That must fail only the handshakes. */
function presentEvictions({ evictions }: ManagerTrust): object | undefined {
  try {
    return evictions?.view.set
  } catch {
    return evictions
  }
}

/**
 * Returns the option that keeps clients with different checks in different pools. An agent compares `sessionIdContext`.
 * Each eviction makes a new set, so later options get a new connection.
 *
 * The option has one more effect. If the application adds a `session` from options with other checks, and the server
 * resumes it, OpenSSL fails the handshake. That connection would have skipped the checks.
 *
 * The value is not random. Otherwise an application that makes its options for each request would leave an idle
 * connection behind each time.
 *
 * @param trust - A result of `readManagerTrust`.
 */
export function poolFor(trust: ManagerTrust): Pick<ConnectionOptions, 'sessionIdContext'> {
  const { clusterId, role, zone, nodeId, authorize } = trust
  const checks = [clusterId, role, zone, nodeId, authorize, presentEvictions(trust)]
  if (checks.every((check) => check === undefined)) return {}
  // TLS allows 32 bytes.
  return { sessionIdContext: createHash('sha256').update(checks.map(tagOf).join()).digest('hex').slice(0, 32) }
}
