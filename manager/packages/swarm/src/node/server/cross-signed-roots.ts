import { joinSignals } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { isManagerUrl, parseManagerAddress, STREAM_ADDRESS } from '../../client/address.ts'
import type { NodeCredentials } from '../../client/events.ts'
import { selfIssuedBridges } from '../../phased-rotation/self-issued-bridges.ts'
import type { Clock } from '../../ports.ts'
import { errorCodeOf } from '../../wire/status.ts'
import { learnBridges } from '../phased-rotation/learn-bridges.ts'

/** The timeout for fetching a manager's chain, in milliseconds. It equals the timeout of a unary call. */
const FETCH_TIMEOUT_MS = 5000

/**
 * Returns the cross-signed roots in the node's own certificate chain, as PEM. Only self-issued certificates count,
 * which is the form that Docker uses. While a Docker cluster rotates its root, TLS needs these roots in addition to the
 * trust bundle.
 */
export function findCrossSignedRootsInChain(
  { certificateChain, trustBundle }: NodeCredentials,
  now: number,
): readonly string[] {
  const { roots } = parseTrustBundle(trustBundle)
  return selfIssuedBridges(parseCertificateChain(certificateChain), { roots, now, verifier: systemVerifier }).map(
    ({ pem }) => pem,
  )
}

/** Options of {@link fetchCrossSignedRoots}. */
export interface FetchCrossSignedRootsOptions {
  readonly address: string
  readonly trustBundle: Uint8Array
  /** The expected cluster; `null` for a node that is joining. */
  readonly clusterId: string | null
  readonly clock: Clock
  readonly signal: AbortSignal
}

/**
 * Fetches the cross-signed roots from the chain of a manager that TLS has just refused. Returns none if the manager is
 * not trusted even with those roots.
 *
 * @throws the reason of `signal`.
 */
export async function fetchCrossSignedRoots({
  address,
  trustBundle,
  clusterId,
  clock,
  signal,
}: FetchCrossSignedRootsOptions): Promise<readonly string[]> {
  // Only Docker's managers present these cross-signed roots, and they are reached only at a port.
  if (isManagerUrl(address) || address === STREAM_ADDRESS) return []
  using scope = joinSignals(signal)
  const { host, port } = parseManagerAddress(address)
  const looking = learnBridges({
    host,
    port,
    servername: clusterId === null ? 'swarm-ca' : 'swarm-manager',
    trustBundle: new TextDecoder().decode(trustBundle),
    roots: parseTrustBundle(trustBundle).roots,
    clusterId: clusterId as ClusterId | null,
    now: clock.now(),
    signal: scope.signal,
  })
  const timeout = clock.sleep(FETCH_TIMEOUT_MS, { signal: scope.signal }).then(() => [])
  try {
    const bridges = await Promise.race([looking, timeout])
    return bridges.map(({ pem }) => pem)
  } catch {
    signal.throwIfAborted()
    return []
  } finally {
    scope.abort(new DOMException('the search for cross-signed roots has ended', 'AbortError'))
    await Promise.allSettled([looking, timeout])
  }
}

/** Whether an error says that TLS does not trust the manager. */
export const isUntrustedManagerError = (error: unknown): boolean => errorCodeOf(error) === 'MANAGER_UNTRUSTED'
