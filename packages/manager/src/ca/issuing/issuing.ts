import { systemClock } from '@leastwise/base/node'
import { errorCodeOf, JOIN_RULE_CERTIFICATE_LIFETIME_MS, TEMPORARY_CERTIFICATE_LIFETIME_MS } from '@leastwise/contract'
import {
  type Csr,
  formatCertificateChain,
  type IssuingParts,
  issuingPartsOf,
  localAuthority,
  MIN_LIFETIME_MS,
  nodeOf,
  parseClusterId,
  parseCsr,
  type SigningAuthority,
} from '@leastwise/identity/internal'
import type { ManagerComponents } from '../../ports/components.ts'
import type { CertificateIssuing, ManagerIssuer } from '../../ports/issuing.ts'
import type { RootSigner } from '../../ports/root-signer.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { joinRuleNodeOf } from '../../state/parts/identity/join-rules.ts'
import { allowsSpiffeIdsOf, spiffeIdOfNode } from '../../state/parts/trust-domain.ts'
import { createRevokedIssuerCheck } from '../../state/revoked-issuers.ts'
import { openLocalIssuer, systemCrypto } from '../root/local-issuer.ts'
import { listNodeIdsAwaitingSigning } from './awaiting-signing.ts'
import { certificateFingerprint } from './fingerprint.ts'
import { createSigningRetryQueue, type Refusal } from './retry-queue.ts'

// Table (signers of certificates):
// - a worker | a manager, from its intermediate
// - a manager, an intermediate | the root, by any running manager that has its key
// - an operator, a CRL, the next root | the root, at the manager that you ask. One without the key answers
//   `ROOT_KEY_OUTSIDE`

/** The dependencies for issuing certificates. */
export interface CertificateIssuingOptions
  extends Pick<ManagerComponents, 'now' | 'store'>,
    Partial<Pick<ManagerComponents, 'sleep'>> {
  /** The signer for a root key that is stored outside the log; null if there is no such signer. */
  readonly rootSigner: RootSigner | null
  /**
   * The intermediate that issues the certificates of workers. If null, the root signs the certificates of workers. The
   * root always signs the certificates of managers.
   */
  readonly intermediate?: ManagerIssuer | null
  readonly signal: AbortSignal
  /** Called for each request that is postponed. */
  readonly onPutOff?: (refusal: Refusal) => void
}

// The decay factor of the signing latency estimate. One slow signature raises the estimate for the next few
// certificates.
const SIGNING_LATENCY_DECAY_FACTOR = 0.9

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

export function createCertificateIssuing(options: CertificateIssuingOptions): CertificateIssuing {
  const {
    store,
    now,
    rootSigner,
    intermediate = null,
    signal,
    onPutOff = () => undefined,
    sleep = systemClock.sleep,
  } = options
  let signing: { readonly issuerId: string; readonly open: Promise<SigningAuthority> } | null = null
  let issueLatencyMs = 0
  const openOnce = async (parts: IssuingParts): Promise<SigningAuthority> => {
    const { issuerId } = parts
    if (signing?.issuerId !== issuerId) signing = { issuerId, open: openIssuer(parts, rootSigner) }
    return await signing.open
  }

  const issueNow = async (nodeId: string, request?: Csr): Promise<void> => {
    const state = store.state()
    const node = nodeOf(state.membership, nodeId)
    if (node === null || (node.status !== 'pending' && node.status !== 'renew')) return
    const { clusterId, lifetimeMs } = requireFoundedAuthority(state)
    const began = performance.now()
    const issuer = issuingPartsOf(requireFoundedAuthority(state), now())
    const { csr, role, roleEpoch, zone } = node
    // Only the root signs the certificates of managers.
    const authority =
      intermediate !== null && role === 'worker' ? await intermediate.authority(issuer) : await openOnce(issuer)
    const at = now()
    // A certificate never expires after its issuers, regardless of the configured lifetime and the age of the root. A
    // cross-signed root that has already expired does not limit the lifetime.
    const above = [issuer.certificate, ...authority.intermediates.filter(({ notAfter }) => notAfter > at)]
    const endsAt = Math.min(...above.map(({ notAfter }) => notAfter))
    const temporaryMs =
      joinRuleNodeOf(state.joinRules, nodeId) === null
        ? TEMPORARY_CERTIFICATE_LIFETIME_MS
        : JOIN_RULE_CERTIFICATE_LIFETIME_MS
    const longestMs = node.removeAfterMs === undefined ? Infinity : temporaryMs
    const grantedMs = Math.max(MIN_LIFETIME_MS, Math.min(lifetimeMs, longestMs, endsAt - at))
    const grant = {
      nodeId: node.nodeId,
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
      named ? { ...grant, spiffeId: spiffeIdOfNode(spiffe, node.nodeId) } : grant,
      { now: at, signal },
    )
    await store.commit((latest) => {
      // The signed certificate is dropped if the node has a newer request or another role by now.
      const current = nodeOf(latest.membership, nodeId)
      if (current?.csr !== csr || current.roleEpoch !== roleEpoch || current.certificate !== null) return []
      // A certificate of the previous root must not be given to a node after a new root has begun to issue.
      if (issuingPartsOf(requireFoundedAuthority(latest), now()).issuerId !== issuer.issuerId) return []
      // A certificate must not be given to a node if its intermediate was revoked in the meantime.
      if (authority.intermediates.some(createRevokedIssuerCheck(() => latest, now))) return []
      const { serial, notAfter } = certificate
      const pem = formatCertificateChain([certificate, ...authority.intermediates])
      const fingerprint = certificateFingerprint(certificate)
      const record = {
        nodeId: node.nodeId,
        csr,
        certificate: pem,
        serial,
        notAfter,
        roleEpoch,
        fingerprint,
        now: now(),
      }
      return [{ part: 'membership', command: { type: 'record-certificate', ...record }, now: now() }]
    })
    issueLatencyMs = Math.max(performance.now() - began, issueLatencyMs * SIGNING_LATENCY_DECAY_FACTOR)
    // If the root or the node's role changed during the signing, the request is still pending. This call then signs it
    // again with the current values.
    await issueNow(nodeId)
  }

  /**
   * If this manager lacks the signing key, the request stays in the log. Another manager, which has the signing key,
   * then signs the request.
   */
  const issueOrLeave = async (nodeId: string, request?: Csr): Promise<void> => {
    try {
      await issueNow(nodeId, request)
    } catch (error) {
      if (errorCodeOf(error) !== 'ROOT_KEY_OUTSIDE') throw error
    }
  }
  const waiting = createSigningRetryQueue({ issueNow: issueOrLeave, sleep, onPutOff })
  return {
    issueNow,
    issueOrRetry: async (nodeId, request) => {
      try {
        await issueOrLeave(nodeId, request)
      } catch (error) {
        if (waiting.add(nodeId, error)?.retryable !== true) throw error
      }
    },
    load: () => ({ issueLatencyMs, queueDepth: listNodeIdsAwaitingSigning(store).length }),
    issueAll: waiting.all,
    putOff: waiting.state,
    run: waiting.run,
  }
}
