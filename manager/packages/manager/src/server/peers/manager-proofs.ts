import { type Clock } from '@leastwise/base'
import { type AnnounceManagerEvent, errorCodeOf } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { changedNodes, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import {
  type CurrentTrustProvider,
  createRequestVerifier,
  type InternalRequestVerifier,
  type LastUseRecord,
  MAX_UPLOAD_AGE_MS,
} from '@leastwise/peer'
import { createStepDetector } from '@leastwise/swarm/step-detector.ts'
import type { LogLagMonitor } from '../../nodes/eviction/log-lag.ts'
import type { PeerIdentifier } from '../../nodes/identify.ts'
import type { PeerAuthorization } from '../../nodes/peer-authorization.ts'
import { watchMembers } from '../../nodes/watch-members.ts'
import { SUPERSEDED_CERTIFICATE_GRACE_MS } from '../../nodes/watch-membership.ts'
import { createRevokedIssuerCheck } from '../../state/nodes/revoked-issuers.ts'
import type { ClusterStore } from '../../state/store.ts'
import { checkServicePeer } from './service-peer-check.ts'

export interface ManagerProofVerifierOptions {
  readonly origins: readonly string[]
  readonly store: ClusterStore
  readonly identifying: PeerIdentifier
  readonly standing: PeerAuthorization
  readonly logLag: Pick<LogLagMonitor, 'check'>
  readonly roots: CurrentTrustProvider<readonly Certificate[]>
  readonly clock: Clock
  readonly lastUse: LastUseRecord | undefined
  readonly announce: AnnounceManagerEvent
  /** Fires when the manager stops. */
  readonly signal: AbortSignal
}

/**
 * Records the time at which each certificate stopped being accepted, by fingerprint. An entry is kept for as long as a
 * request proof may need it.
 */
async function recordSupersededCertificates(
  times: Map<string, number>,
  { store, clock, signal }: ManagerProofVerifierOptions,
) {
  let before = store.state().membership
  for await (const { membership: after } of watchMembers(store, signal)) {
    const now = clock.now()
    for (const [fingerprint, at] of times) {
      if (now - at <= SUPERSEDED_CERTIFICATE_GRACE_MS + MAX_UPLOAD_AGE_MS) break
      times.delete(fingerprint)
    }
    for (const nodeId of changedNodes(before, after)) {
      const kept = nodeOf(after, nodeId)?.accepted ?? []
      for (const { fingerprint, serial } of nodeOf(before, nodeId)?.accepted ?? [])
        if (fingerprint !== undefined && !kept.some((each) => each.serial === serial)) times.set(fingerprint, now)
    }
    before = after
  }
}

/**
 * Creates a verifier that checks request proofs against the members in the log. A proof stays valid if the sending node
 * renews its certificate while the request is in transit.
 */
export function createManagerProofVerifier(options: ManagerProofVerifierOptions): InternalRequestVerifier {
  const { origins, store, identifying, standing, roots, clock, announce } = options
  const detectStep = createStepDetector(clock)
  let startedAt = clock.now()
  const isRevokedIssuer = createRevokedIssuerCheck(store.state, clock.now)
  const supersededAt = new Map<string, number>()
  recordSupersededCertificates(supersededAt, options).catch(() => undefined)

  /**
   * Whether a proof's certificate is still acceptable because it was only superseded by a renewal. The certificate must
   * still be in the node's list of certificates. It is removed from that list when its key is revoked, and when the
   * node's role changes.
   */
  const isOnlyRenewed = ({ nodeId, serial, fingerprint = '' }: PeerIdentity, madeAt: number | null): boolean =>
    nodeOf(store.state().membership, nodeId)?.certificates.some((each) => each.serial === serial) === true &&
    (madeAt === null || madeAt <= (supersededAt.get(fingerprint) ?? -Infinity) + SUPERSEDED_CERTIFICATE_GRACE_MS)

  return createRequestVerifier({
    origins,
    roots,
    clock,
    announce,
    lastUse: options.lastUse,
    // The start moves with each step of the clock.
    startedAt: async () => await Promise.resolve((startedAt += detectStep())),
    catchUp: async () => {
      await store.upToDate()
    },
    identify: identifying.verifyChain,
    judge: ({ peer, chain }, madeAt) => {
      checkServicePeer(options, peer)
      try {
        standing.authorize(peer)
      } catch (error) {
        if (errorCodeOf(error) !== 'PEER_UNKNOWN' || !isOnlyRenewed(peer, madeAt)) throw error
      }
      if (chain.slice(1).some(isRevokedIssuer))
        throw new IdentityError(
          'PEER_ISSUER_REVOKED',
          "the issuer of the peer's certificate was withdrawn; it must renew",
        )
    },
  })
}
