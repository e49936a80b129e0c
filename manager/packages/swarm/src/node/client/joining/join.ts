import { getFips } from 'node:crypto'
import { awaitUnlessAborted, copySettings } from '@leastwise/base'
import { parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { TrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { createPendingKey, type PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { parseJoinToken } from '@leastwise/tokens/join-token.ts'
import type { NodeCredentials } from '../../../client/events.ts'
import { SwarmError } from '../../../errors.ts'
import type { Availability, NodeRole } from '../../../node-description.ts'
import type { Clock, RandomSource } from '../../../ports.ts'
import { isCertificateValidityPeriodError, isEvictedManagerError } from '../../../wire/call-errors.ts'
import { fetchCrossSignedRoots, isUntrustedManagerError } from '../../server/cross-signed-roots.ts'
import { type LinkOptions, type ManagerLink, openManagerLink, runUnaryCall } from '../manager-link.ts'
import { obtainCredentials, requireRuleJoin } from './certificate-request.ts'
import { retryJoin } from './join-retries.ts'
import { fetchTrustBundle } from './trust-bundle.ts'

// Specification: steps of a join
// - 1: `GetRootCACertificate` over TLS that is not verified yet. Our nodes send the digest that they want in the header
//   `leastwise-trust-digest`. If the SHA-256 of the answer differs from the digest in the token, the join ends.
// - 2: The node makes a P-256 key, and a certificate request in PEM.
// - 3: `IssueNodeCertificate` with request and token, over TLS verified with the bundle, gives a node id. The same
//   token and key always give the same id. Our managers add the certificate if it is stored, which ends the join.
// - 4: `NodeCertificateStatus` with that id waits until the state is final: issued, failed or rotate. The client gives
//   up after 5 s and asks again, with random pauses up to 2 s, 3 s, 5 s … 30 s.
// - 5: The certificate counts only if the request beside it is, byte for byte, the one that was sent.

/** Options of {@link joinCluster}. */
export interface JoinOptions extends LinkOptions {
  /** The managers, as `host:port` or URL. They are tried in turn. A URL that refuses the WebSocket is tried once. */
  readonly addresses: readonly [string, ...string[]]
  /**
   * The join token. The token is sent only after the trust bundle has been verified against the token's digest. The
   * token is never stored.
   */
  readonly token: string
  /**
   * Joins with a JWT and one of the cluster's join rules. Only the digest in `token` is used then. `jwt` is called for
   * each attempt, after the manager was verified.
   */
  readonly byRule?: {
    readonly rule: string
    readonly jwt: (clusterId: string, options: { readonly signal: AbortSignal }) => Promise<string>
    /** A random text. A manager accepts a JWT that was used before only if the earlier join had the same text. */
    readonly rejoinSecret?: string
    /** The node's last identity. The manager removes that node if it has joined with the same `rejoinSecret`. */
    readonly formerNodeId?: string
  }
  /** When set, the join fails unless the token gives this role. */
  readonly role?: NodeRole
  /** Whether the node may get new tasks. The default is `active`. */
  readonly availability?: Availability
  /**
   * The key of an earlier attempt, from {@link createPendingKey}. An application can store the key, and pass it again
   * after a crash between request and answer. The node then gets the same id, and the token is used only once. The
   * default is a new key.
   */
  readonly pendingKey?: PendingKey
  /**
   * While no manager can be reached, the attempts begin again until this time has passed. The default is 0: the call
   * fails after five attempts.
   */
  readonly waitForManagerMs?: number | undefined
  /** Returns the current addresses of the managers. It is called each time the attempts begin again. */
  readonly findManagers?: (() => readonly string[]) | undefined
  /** Called for each failed attempt that is followed by another. The last failure is thrown. */
  readonly onFailed?: (failure: { readonly code: string; readonly address: string; readonly retryInMs: number }) => void
  readonly clock: Clock
  readonly random: RandomSource
  readonly signal: AbortSignal
}

const formatTime = (at: number): string => new Date(at).toISOString()

/**
 * Describes the validity period of the root, for an error message. The manager's own certificate cannot be described,
 * because a failed handshake does not reveal it.
 */
const describeRootValidity = ({ roots: [root] }: TrustBundle): string =>
  root === undefined
    ? ''
    : `; the root of the cluster is valid from ${formatTime(root.notBefore)} to ${formatTime(root.notAfter)}`

/** An evicted manager counts as absent, so that the join continues with the other managers. */
function skipEvictedManager(cause: unknown): never {
  if (!isEvictedManagerError(cause)) throw cause
  throw new SwarmError('MANAGER_UNREACHABLE', 'the manager at this address was evicted; use another one', { cause })
}

async function askForClusterId(link: ManagerLink, signal: AbortSignal): Promise<string> {
  if (link.open !== undefined) await awaitUnlessAborted(link.open(), signal)
  const { clusterId } = await runUnaryCall(signal, async (options) => await requireRuleJoin(link).identify({}, options))
  return parseClusterId(clusterId)
}

/**
 * Joins a cluster with a join token. The function verifies the trust bundle, creates a key, requests a certificate and
 * validates the certificate.
 *
 * A lost answer does no harm: all attempts of one call use the same key, so the manager recognizes the request.
 *
 * @returns The credentials. The application must store them before it uses them.
 * @throws {@link @leastwise/tokens#TokenError} `TOKEN_MALFORMED`, `TOKEN_UNSUPPORTED_VERSION`, or `CA_DIGEST_MISMATCH`
 * when the server is not a manager of this cluster. The token and the request have not been sent in that case.
 * @throws {@link SwarmError} `FIPS_REQUIRED`, `JOIN_TOKEN_REJECTED`, `ROLE_NOT_GRANTED`, `MANAGER_UNTRUSTED`,
 * `CERTIFICATE_FAILED`,
 * `CERTIFICATE_UNACCEPTABLE`, `MANAGER_REFUSED`, `ADDRESS_MALFORMED`; `MANAGER_UNREACHABLE` or `JOIN_DELAYED` after five attempts.
 */
export async function joinCluster(options: JoinOptions): Promise<NodeCredentials> {
  const [copied, byRule] = [copySettings(options), copySettings(options.byRule)]
  const { token, role, availability = 'active', clock, random, signal, openLink = openManagerLink } = copied
  if (parseJoinToken(token).fips && getFips() === 0)
    throw new SwarmError(
      'FIPS_REQUIRED',
      'the join token is for nodes in FIPS mode only; start Node with --force-fips and an OpenSSL that has it',
    )
  const key = copied.pendingKey ?? (await createPendingKey())
  const attempt = async (address: string): Promise<NodeCredentials> => {
    const bundle = await fetchTrustBundle({ address, token, clock, signal, openLink })
    try {
      return await requestCertificate(address, bundle, [])
    } catch (error) {
      if (isCertificateValidityPeriodError(error))
        throw new SwarmError(
          'MANAGER_UNTRUSTED',
          `the certificate of the manager is not valid at ${formatTime(clock.now())}, the time of this machine; compare the clocks of both${describeRootValidity(bundle)}`,
          { cause: error },
        )
      if (!isUntrustedManagerError(error)) throw error
      // TLS has refused the manager. During a root rotation in a Docker cluster, TLS needs the cross-signed root to
      // verify the manager.
      const bridges = await fetchCrossSignedRoots({ address, trustBundle: bundle.pem, clusterId: null, clock, signal })
      if (bridges.length === 0) throw error
      return await requestCertificate(address, bundle, bridges)
    }
  }
  const requestCertificate = async (
    address: string,
    bundle: TrustBundle,
    bridges: readonly string[],
  ): Promise<NodeCredentials> => {
    const open = (): ManagerLink => openLink(address, { kind: 'bundle', trustBundle: bundle.pem, bridges })
    using link = open()
    const clusterId = byRule === undefined ? null : await askForClusterId(link, signal)
    return await obtainCredentials(link, {
      reopen: open,
      key,
      ...(byRule === undefined || clusterId === null
        ? { token }
        : { proof: { ...byRule, jwt: await byRule.jwt(clusterId, { signal }) } }),
      availability,
      trustBundle: bundle.pem,
      expected: { nodeId: null, clusterId, role: role ?? null },
      clock,
      random,
      signal,
    })
  }
  return await retryJoin(copied, async (address) => await attempt(address).catch(skipEvictedManager))
}
