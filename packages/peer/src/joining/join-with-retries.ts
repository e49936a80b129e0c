import { errorCodeOf } from '@leastwise/contract'
import type { NodeCredentials } from '@leastwise/swarm'
import { createPendingKey, type JoinOptions, joinCluster } from '@leastwise/swarm/node'
import { TokenError } from '@leastwise/tokens'

const JOIN_RETRY_PAUSE_MS = 2000

/** The options that let a joining node wait for a manager that is not running yet. */
export interface JoinWaitOptions {
  readonly waitForManagerMs?: number | undefined
  /** Returns the current addresses of managers. The function is called before each new round of join attempts. */
  readonly findManagers?: (() => readonly string[]) | undefined
}

/**
 * Makes one attempt to join. If the node joins by a join rule, the message of a `CA_DIGEST_MISMATCH` error is replaced,
 * because the usual message assumes a join token.
 */
async function joinOnce(options: JoinOptions): Promise<NodeCredentials> {
  try {
    return await joinCluster(options)
  } catch (cause) {
    if (options.byRule === undefined || errorCodeOf(cause) !== 'CA_DIGEST_MISMATCH') throw cause
    throw new TokenError(
      'CA_DIGEST_MISMATCH',
      'the digest is that of another cluster, or the root was replaced; check the address, or copy the digest from join-rule ls',
      { cause },
    )
  }
}

/** Whether no manager answers, or its URL answers as a server does while it starts. */
const isManagerAbsent = (error: unknown): boolean =>
  errorCodeOf(error) === 'MANAGER_UNREACHABLE' || Reflect.get(Object(error), 'mayBeStarting') === true

/**
 * Joins as `joinCluster` does. While no manager can be reached, tries all addresses again until `waitForManagerMs` has
 * passed. All attempts use the same private key, so a retry after a lost answer does not count as a second use of the
 * token.
 */
export async function joinWithRetries(
  options: JoinOptions,
  { waitForManagerMs = 0, findManagers }: JoinWaitOptions,
): Promise<NodeCredentials> {
  if (waitForManagerMs === 0) return await joinOnce(options)
  const { clock, signal, pendingKey = await createPendingKey() } = options
  const until = clock.now() + waitForManagerMs
  for (let { addresses } = options; ; ) {
    try {
      return await joinOnce({ ...options, addresses, pendingKey })
    } catch (error) {
      const code = errorCodeOf(error) ?? 'INTERNAL'
      if ((!isManagerAbsent(error) && code !== 'JOIN_DELAYED') || clock.now() >= until) throw error
      options.onFailed?.({ code, address: addresses.join(), retryInMs: JOIN_RETRY_PAUSE_MS })
    }
    await clock.sleep(JOIN_RETRY_PAUSE_MS, { signal })
    const [first, ...others] = findManagers?.() ?? []
    if (first !== undefined) addresses = [first, ...others]
  }
}
