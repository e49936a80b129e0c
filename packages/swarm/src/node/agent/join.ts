import { getFips } from 'node:crypto'
import type { TrustBundle } from '@leastwise/identity'
import { parseJoinToken } from '@leastwise/tokens'
import type { NodeCredentials } from '../../agent/events.ts'
import { SwarmError } from '../../errors.ts'
import type { Availability, NodeRole } from '../../node-description.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import { isWrongTime } from '../../wire/answer.ts'
import { nameOf } from '../../wire/status.ts'
import { isDisbelief, lookForBridges } from '../server/bridges.ts'
import { certify, createPendingKey, type PendingKey } from './certificate-request.ts'
import { type LinkOptions, openManagerLink } from './manager-link.ts'
import { fetchTrustBundle } from './trust-bundle.ts'

// Table (steps of a join):
// - 1 | `GetRootCACertificate` over TLS that is not verified yet. Our nodes send the digest that they want in the
//   header `leastwise-trust-digest`. If the SHA-256 of the answer differs from the digest in the token, the join ends.
// - 2 | The node makes a P-256 key, and a certificate request in PEM.
// - 3 | `IssueNodeCertificate` with request and token, over TLS verified with the bundle, gives a node id. The same
//   token and key always give the same id.
// - 4 | `NodeCertificateStatus` with that id waits until the state is final: issued, failed or rotate. The client gives
//   up after 5 s and asks again, with random pauses up to 2 s, 3 s, 5 s … 30 s.
// - 5 | The certificate counts only if the request beside it is, byte for byte, the one that was sent.

/** Tries of one {@link joinCluster}, as Docker's nodes have it. */
export const JOIN_ATTEMPTS = 5

/** Pause between two tries, in milliseconds. */
export const JOIN_PAUSE_MS = 2000

/** Options of {@link joinCluster}. */
export interface JoinOptions extends LinkOptions {
  /** Managers, `host:port`; tried in turn. */
  readonly addresses: readonly [string, ...string[]]
  /** Shown to nobody before the trust bundle has been proven with it; never stored. */
  readonly token: string
  /** When set, the join fails unless the token gives this role. */
  readonly role?: NodeRole
  /** Default `active`. */
  readonly availability?: Availability
  /**
   * A key that an earlier try was made with, as {@link createPendingKey} gave it. A host that keeps it, and passes it again
   * after it died between request and answer, gets the same node id without using the token up twice. Default: a fresh one.
   */
  readonly pendingKey?: PendingKey
  /** Told of each try that failed and has another one after it; the last one throws. */
  readonly onFailed?: (failure: { readonly code: string; readonly address: string; readonly retryInMs: number }) => void
  readonly clock: Clock
  readonly random: RandomSource
  readonly signal: AbortSignal
}

/** Only these are worth another try; everything else would end the same way again. */
const PASSING: ReadonlySet<string> = new Set(['MANAGER_UNREACHABLE', 'REGISTRATION_LIMIT', 'SESSION_UNKNOWN'])

const instant = (at: number): string => new Date(at).toISOString()

/** Of the root, because a handshake that fails does not show the certificate of the manager. */
const validityOf = ({ roots: [root] }: TrustBundle): string =>
  root === undefined
    ? ''
    : `; the root of the cluster is valid from ${instant(root.notBefore)} to ${instant(root.notAfter)}`

/**
 * Turns a join token into an identity: proves the trust bundle, makes a key, has it certified, judges the certificate.
 *
 * A lost answer costs nothing: every try of one call uses the same key, by which the manager knows it again.
 *
 * @returns The credentials; the host stores them before it uses them.
 * @throws {@link @leastwise/tokens#TokenError} `TOKEN_MALFORMED`, `TOKEN_UNSUPPORTED_VERSION`, or `CA_DIGEST_MISMATCH` when
 * somebody else answered in the manager's place; the token and the request have not left the node then.
 * @throws {@link SwarmError} `FIPS_REQUIRED`, `JOIN_TOKEN_REJECTED`, `ROLE_NOT_GRANTED`, `MANAGER_UNTRUSTED`, `CERTIFICATE_FAILED`,
 * `CERTIFICATE_UNACCEPTABLE`, `MANAGER_REFUSED`, `ADDRESS_MALFORMED`; `MANAGER_UNREACHABLE` after five tries.
 */
export async function joinCluster(options: JoinOptions): Promise<NodeCredentials> {
  const { addresses, token, role, availability = 'active', clock, random, signal, openLink = openManagerLink } = options
  if (parseJoinToken(token).fips && getFips() === 0)
    throw new SwarmError(
      'FIPS_REQUIRED',
      'the join token is for nodes in FIPS mode only; start Node with --force-fips and an OpenSSL that has it',
    )
  const key = options.pendingKey ?? (await createPendingKey())
  const attempt = async (address: string): Promise<NodeCredentials> => {
    const bundle = await fetchTrustBundle({ address, token, clock, signal, openLink })
    try {
      return await certified(address, bundle, [])
    } catch (error) {
      if (isWrongTime(error))
        throw new SwarmError(
          'MANAGER_UNTRUSTED',
          `the certificate of the manager is not valid at ${instant(clock.now())}, the time of this machine; compare the clocks of both${validityOf(bundle)}`,
          { cause: error },
        )
      if (!isDisbelief(error)) throw error
      // A Docker cluster in the middle of a rotation: TLS must be told of the cross-signed root.
      const bridges = await lookForBridges({ address, trustBundle: bundle.pem, clusterId: null, clock, signal })
      if (bridges.length === 0) throw error
      return await certified(address, bundle, bridges)
    }
  }
  const certified = async (
    address: string,
    bundle: TrustBundle,
    bridges: readonly string[],
  ): Promise<NodeCredentials> => {
    using link = openLink(address, { kind: 'bundle', trustBundle: bundle.pem, bridges })
    return await certify(link, {
      key,
      token,
      availability,
      trustBundle: bundle.pem,
      expected: { nodeId: null, clusterId: null, role: role ?? null },
      clock,
      random,
      signal,
    })
  }
  for (let tries = 1; ; tries += 1) {
    const address = addresses[(tries - 1) % addresses.length] ?? addresses[0]
    try {
      return await attempt(address)
    } catch (error) {
      signal.throwIfAborted()
      const code = nameOf(error)
      if (tries >= Math.max(JOIN_ATTEMPTS, addresses.length) || !PASSING.has(code)) throw error
      options.onFailed?.({ code, address, retryInMs: JOIN_PAUSE_MS })
    }
    await clock.sleep(JOIN_PAUSE_MS, { signal })
  }
}
