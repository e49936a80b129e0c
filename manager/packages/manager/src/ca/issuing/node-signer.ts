import { JOIN_RULE_CERTIFICATE_LIFETIME_MS, TEMPORARY_CERTIFICATE_LIFETIME_MS } from '@leastwise/contract'
import { localAuthority, type SigningAuthority } from '@leastwise/external/ca/signing-authority.ts'
import { formatCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { type Csr, parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { MIN_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { type IssuingParts, issuingPartsOf } from '@leastwise/membership/rotation/bundles.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ManagerIssuer } from '../../ports/issuing.ts'
import type { RootSigner } from '../../ports/root-signer.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { createRevokedIssuerCheck } from '../../state/nodes/revoked-issuers.ts'
import { allowsSpiffeIdsOf, spiffeIdOfNode } from '../../state/parts/trust-domain.ts'
import { openLocalIssuer, systemCrypto } from '../root/local-issuer.ts'
import { certificateFingerprint } from './fingerprint.ts'

/** The dependencies for signing the certificates of nodes. */
export interface NodeSignerOptions extends Pick<ManagerComponents, 'now' | 'store'> {
  /** The signer for a root key that is stored outside the log; null if there is no such signer. */
  readonly rootSigner: RootSigner | null
  /**
   * The intermediate that issues the certificates of workers. If null, the root signs the certificates of workers. The
   * root always signs the certificates of managers.
   */
  readonly intermediate?: ManagerIssuer | null
  readonly signal: AbortSignal
}

/** The facts about a node that determine its certificate. */
type Applicant = Pick<NodeRecord, 'csr' | 'nodeId' | 'role' | 'roleEpoch'> & {
  readonly zone?: NodeRecord['zone']
  readonly removeAfterMs?: number | undefined
  /** Whether the node has joined by a join rule. */
  readonly isOfRule: boolean
}

/** Returns the commands that record a signed certificate, or none if its issuer is no longer valid in this state. */
type RecordCertificate = (latest: ClusterState) => readonly ClusterCommand[]

/**
 * Opens the authority that currently signs certificates. The authority uses the key in the log. If the log has no key,
 * the authority uses the external signer.
 */
const openIssuer = async (parts: IssuingParts, rootSigner: RootSigner | null): Promise<SigningAuthority> =>
  parts.privateKey === null && rootSigner?.ca
    ? // The external CA's certificates are verified against the root itself. The cross-signed root follows them in the
      // chain, for nodes that were offline when the rotation began and trust only the previous root.
      { ...rootSigner.ca(parts.certificate), intermediates: parts.intermediates }
    : localAuthority(await openLocalIssuer(parts, rootSigner), systemCrypto)

/**
 * Returns the function that signs a node's certificate. That function reveals the certificate only in the commands for
 * the log. So a certificate that is not committed never reaches a node.
 */
export function createNodeSigner(
  options: NodeSignerOptions,
): (node: Applicant, request?: Csr) => Promise<RecordCertificate> {
  const { store, now, rootSigner, intermediate = null, signal } = options
  let signing: { readonly issuerId: string; readonly open: Promise<SigningAuthority> } | null = null
  const openOnce = async (parts: IssuingParts): Promise<SigningAuthority> => {
    const { issuerId } = parts
    if (signing?.issuerId !== issuerId) signing = { issuerId, open: openIssuer(parts, rootSigner) }
    return await signing.open.catch((error: unknown) => {
      // An HSM that is down now may work for the next request.
      signing = null
      throw error
    })
  }

  return async (node, request) => {
    const state = store.state()
    const { clusterId, lifetimeMs } = requireFoundedAuthority(state)
    const issuer = issuingPartsOf(requireFoundedAuthority(state), now())
    const { nodeId, csr, role, roleEpoch, zone } = node
    // Only the root signs the certificates of managers.
    const authority =
      intermediate !== null && role === 'worker' ? await intermediate.authority(issuer) : await openOnce(issuer)
    const at = now()
    // A certificate never expires after its issuers, regardless of the configured lifetime and the age of the root. A
    // cross-signed root that has already expired does not limit the lifetime.
    const above = [issuer.certificate, ...authority.intermediates.filter(({ notAfter }) => notAfter > at)]
    const endsAt = Math.min(...above.map(({ notAfter }) => notAfter))
    const temporaryMs = node.isOfRule ? JOIN_RULE_CERTIFICATE_LIFETIME_MS : TEMPORARY_CERTIFICATE_LIFETIME_MS
    const longestMs = node.removeAfterMs === undefined ? Infinity : temporaryMs
    const grantedMs = Math.max(MIN_LIFETIME_MS, Math.min(lifetimeMs, longestMs, endsAt - at))
    const grant = {
      nodeId,
      role,
      clusterId: parseClusterId(clusterId),
      lifetimeMs: grantedMs,
      ...(zone === undefined ? {} : { zone }),
    }
    const { spiffe } = state
    // The SPIFFE ID is left out if the intermediate was issued before the cluster had a trust domain. Such an
    // intermediate cannot issue SPIFFE IDs. The manager has already requested a new intermediate.
    const named = spiffe !== null && authority.intermediates.every((issuer) => allowsSpiffeIdsOf(spiffe, issuer))
    const certificate = await authority.issue(
      request?.pem === csr ? request : parseCsr(csr),
      named ? { ...grant, spiffeId: spiffeIdOfNode(spiffe, nodeId) } : grant,
      { now: at, signal },
    )
    return (latest) => {
      // A certificate of the previous root must not be given to a node after a new root has begun to issue.
      if (issuingPartsOf(requireFoundedAuthority(latest), now()).issuerId !== issuer.issuerId) return []
      // A certificate must not be given to a node if its intermediate was revoked in the meantime.
      if (authority.intermediates.some(createRevokedIssuerCheck(() => latest, now))) return []
      const { serial, notAfter } = certificate
      const pem = formatCertificateChain([certificate, ...authority.intermediates])
      const fingerprint = certificateFingerprint(certificate)
      const record = {
        nodeId,
        csr,
        certificate: pem,
        serial,
        notAfter,
        roleEpoch,
        fingerprint,
        now: now(),
      }
      return [{ part: 'membership', command: { type: 'record-certificate', ...record }, now: now() }]
    }
  }
}
