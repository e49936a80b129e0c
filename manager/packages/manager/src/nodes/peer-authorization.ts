import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { errorCodeOf } from '@leastwise/contract'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { type Authorizer, allOf, inCluster } from '@leastwise/identity/verifying/authorizer.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { mayRenew, member } from '@leastwise/membership/membership/member-authorizer.ts'
import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'

/** Decides which peers may call, and which connections stay open. */
export interface PeerAuthorization {
  readonly authorize: Authorizer
  /**
   * Authorizes only the calls that a node needs for a certificate renewal: learning that it must renew, and renewing.
   */
  readonly authorizeRenewal: Authorizer
  /**
   * Called for each peer when its connection opens.
   *
   * @returns false for a peer that may do nothing, not even renew.
   */
  readonly arrived: (peer: PeerIdentity) => boolean
  /**
   * Authorizes an open connection again. A connection that opened with full rights is closed, with its streams, when
   * the peer loses those rights. A connection that opened with an outdated certificate may only be used to renew the
   * certificate, and that renewal must not be interrupted.
   */
  readonly authorizeConnection: Authorizer
  /** Records a peer whose certificate was accepted. `state` is the membership at the time when the peer connected. */
  readonly noteMember: (peer: PeerIdentity, state: Membership) => void
  /**
   * Like `authorize`, but for a peer that was accepted earlier. Returns `superseded` if the only change is that the
   * peer's node now uses a newer certificate. Throws after an eviction, a change of role, or the revocation of a key or
   * an issuer.
   */
  readonly judgeOpen: (peer: PeerIdentity) => 'current' | 'superseded'
  /**
   * Starts the grace period for connections that use a superseded certificate. The period applies to the connections
   * that `authorizeConnection` has left open since the last call of `beginGrace`. Returns a function that ends the
   * period.
   */
  readonly beginGrace: () => () => void
}

/**
 * @param issuerCounts - Checks that the issuer of the peer's certificate is not revoked. Calls for a certificate
 * renewal skip this check.
 */
export function createPeerAuthorization(
  clusterId: ClusterId,
  members: () => Membership,
  issuerCounts: Authorizer = () => undefined,
): PeerAuthorization {
  const known = { digest: systemDigest }
  const authorize = allOf(inCluster(clusterId), member(members, known), issuerCounts)
  const authorizeRenewal = allOf(inCluster(clusterId), mayRenew(members, known))
  const renewing = new WeakSet<PeerIdentity>()
  const passes = (judge: Authorizer, peer: PeerIdentity): boolean => {
    try {
      judge(peer)
      return true
    } catch {
      return false
    }
  }
  /** For each accepted peer, how often its node had changed roles when the peer was accepted. */
  const epochs = new WeakMap<PeerIdentity, number>()
  const noteEpoch = (peer: PeerIdentity, state: Membership): void => {
    const node = nodeOf(state, peer.nodeId)
    if (node !== null) epochs.set(peer, node.roleEpoch)
  }
  /**
   * Whether the node's record still lists this certificate. A certificate is removed from that list when its key is
   * revoked, and when the node's role changes.
   */
  const isListed = ({ nodeId, serial }: PeerIdentity): boolean =>
    nodeOf(members(), nodeId)?.certificates.some((each) => each.serial === serial) === true
  /** The peers that have connected with a certificate of an earlier role, in order to renew that certificate. */
  const ofFormerRole = new WeakSet<PeerIdentity>()
  const judgeBy = (judge: Authorizer, peer: PeerIdentity): 'current' | 'superseded' => {
    try {
      judge(peer)
      if (!epochs.has(peer)) noteEpoch(peer, members())
      return 'current'
    } catch (error) {
      const isSameRole = epochs.has(peer) && epochs.get(peer) === nodeOf(members(), peer.nodeId)?.roleEpoch
      if (errorCodeOf(error) === 'PEER_UNKNOWN' && isSameRole && (isListed(peer) || ofFormerRole.has(peer)))
        return 'superseded'
      throw error
    }
  }
  const judgeOpen: PeerAuthorization['judgeOpen'] = (peer) => {
    const standing = judgeBy(authorize, peer)
    if (standing === 'superseded') issuerCounts(peer)
    return standing
  }
  const judgeRenewing: PeerAuthorization['judgeOpen'] = (peer) => judgeBy(authorizeRenewal, peer)
  const graces = new WeakMap<PeerIdentity, { readonly isOver: boolean }>()
  let nextGrace = { isOver: false }
  return {
    authorize,
    authorizeRenewal,
    judgeOpen,
    noteMember: (peer, state) => {
      const wasMember = member(() => state, known)
      if (passes(wasMember, peer)) noteEpoch(peer, state)
    },
    beginGrace: () => {
      const grace = nextGrace
      nextGrace = { isOver: false }
      return () => {
        grace.isOver = true
      }
    },
    arrived: (peer) => {
      if (passes(judgeOpen, peer)) return true
      renewing.add(peer)
      if (!isListed(peer)) ofFormerRole.add(peer)
      return passes(judgeRenewing, peer)
    },
    authorizeConnection: (peer) => {
      const [strictly, judge] = renewing.has(peer) ? [authorizeRenewal, judgeRenewing] : [authorize, judgeOpen]
      if (graces.get(peer)?.isOver === true) strictly(peer)
      else if (judge(peer) === 'superseded' && !graces.has(peer)) graces.set(peer, nextGrace)
    },
  }
}
