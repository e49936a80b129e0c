import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import type { ManagerIdentity } from '../../keys/manager-keys.ts'
import { signStatement, verifySignedByCurrentManager } from '../../keys/signed-statements.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { decodePlainData, encodePlainData } from '../../state/log/plain-data.ts'
import type { IssuerRecord, SignedStatement } from '../../state/parts/issuer-list.ts'

/**
 * The label that marks a signed statement as a request for an intermediate certificate.
 *
 * A manager signs each request with its node key, whose certificate only a root CA can issue. Without that signature,
 * any writer of the log could request an intermediate in the name of another manager. That intermediate would stay
 * valid after the writer is evicted.
 */

const ISSUER_REQUEST_LABEL = 'leastwise-orchestrator intermediate request v1'

/**
 * How long a request is valid. An old request must not be answered, since an attacker may have obtained the request's
 * private key by then. The clocks of managers must differ by less than this time.
 */
export const ISSUER_REQUEST_LIFETIME_MS = 3_600_000

export interface IssuerRequest {
  readonly clusterId: string
  readonly nodeId: string
  /** The certificate request, in PEM. */
  readonly csr: string
  /** The time of the request, in epoch milliseconds. */
  readonly at: number
}

export const signIssuerRequest = (
  { clusterId, nodeId, csr, at }: IssuerRequest,
  identity: ManagerIdentity,
): SignedStatement => signStatement(encodePlainData([ISSUER_REQUEST_LABEL, clusterId, nodeId, csr, at]), identity)

function decodeIssuerRequest(statement: Uint8Array): IssuerRequest | null {
  try {
    const fields = decodePlainData(statement)
    if (!Array.isArray(fields) || fields.length !== 5) return null
    const [label, clusterId, nodeId, csr, at] = fields as readonly unknown[]
    return label === ISSUER_REQUEST_LABEL &&
      typeof clusterId === 'string' &&
      typeof nodeId === 'string' &&
      typeof csr === 'string' &&
      typeof at === 'number'
      ? { clusterId, nodeId, csr, at }
      : null
  } catch {
    return null
  }
}

/**
 * Returns the certificate of the manager that made the pending request. Returns null unless a current manager made the
 * request recently.
 */
export async function verifyRequestingManager(
  { managerId, pending }: IssuerRecord,
  state: ClusterState,
  now: number,
): Promise<Certificate | null> {
  const request = pending === null ? null : decodeIssuerRequest(pending.proof.statement)
  if (pending === null || request === null) return null
  const { clusterId } = requireFoundedAuthority(state)
  if (request.clusterId !== clusterId || request.nodeId !== managerId || request.csr !== pending.csr) return null
  if (Math.abs(now - request.at) > ISSUER_REQUEST_LIFETIME_MS) return null
  const peer = await verifySignedByCurrentManager(pending.proof, state, now)
  if (peer?.nodeId !== managerId) return null
  return parseCertificateChain(pending.proof.chain)[0] ?? null
}
