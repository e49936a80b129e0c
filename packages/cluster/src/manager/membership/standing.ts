import {
  type Authorizer,
  allOf,
  type ClusterId,
  inCluster,
  type Membership,
  mayRenew,
  member,
  nodeOf,
  type PeerIdentity,
} from '@leastwise/identity'
import { systemDigest } from '@leastwise/identity/node'
import { codeOf } from '../../errors.ts'

/** Who may call, and whose connections stay open. */
export interface Standing {
  readonly authorize: Authorizer
  /** For the calls by which a node learns that it must renew, and renews. */
  readonly authorizeRenewal: Authorizer
  /** Told of each peer when its connection opens. @returns false for one who has no business here, not even to renew. */
  readonly arrived: (peer: PeerIdentity) => boolean
  /**
   * For connections that are judged anew. One that opened in good standing goes when that is lost, with its streams. One that opened with a
   * stale certificate was never good for more than a renewal, which must not be cut in the middle.
   */
  readonly authorizeConnection: Authorizer
  /** Notes a peer whose certificate counted in `state`, the membership of the moment when its connection began. */
  readonly noteMember: (peer: PeerIdentity, state: Membership) => void
  /**
   * As `authorize`, but a peer that was in good standing is `superseded` when its node merely uses a newer certificate.
   * An eviction, a change of role and a withdrawn key or issuer throw.
   */
  readonly judgeOpen: (peer: PeerIdentity) => 'current' | 'superseded'
  /**
   * `authorizeConnection` spares superseded peers. This starts the grace period of those that it has spared since the last
   * call, and returns a function that ends the period.
   */
  readonly beginGrace: () => () => void
}

/** @param issuerCounts - What else a certificate needs that is good for more than a renewal. */
export function createStanding(
  clusterId: ClusterId,
  members: () => Membership,
  issuerCounts: Authorizer = () => undefined,
): Standing {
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
  /** The role epoch in which each peer was in good standing. */
  const epochs = new WeakMap<PeerIdentity, number>()
  const noteEpoch = (peer: PeerIdentity, state: Membership): void => {
    const node = nodeOf(state, peer.nodeId)
    if (node !== null) epochs.set(peer, node.roleEpoch)
  }
  const judgeOpen: Standing['judgeOpen'] = (peer) => {
    try {
      authorize(peer)
      if (!epochs.has(peer)) noteEpoch(peer, members())
      return 'current'
    } catch (error) {
      const node = nodeOf(members(), peer.nodeId)
      // A certificate whose key was withdrawn leaves this list.
      const isLive = node?.certificates.some(({ serial }) => serial === peer.serial) === true
      if (!isLive || epochs.get(peer) !== node.roleEpoch || codeOf(error) !== 'PEER_UNKNOWN') throw error
      issuerCounts(peer)
      return 'superseded'
    }
  }
  const graces = new WeakMap<PeerIdentity, { readonly isOver: boolean }>()
  let nextGrace = { isOver: false }
  return {
    authorize,
    authorizeRenewal,
    judgeOpen,
    noteMember: (peer, state) => {
      if (
        passes(
          member(() => state, known),
          peer,
        )
      )
        noteEpoch(peer, state)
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
      return passes(authorizeRenewal, peer)
    },
    authorizeConnection: (peer) => {
      if (renewing.has(peer)) authorizeRenewal(peer)
      else if (graces.get(peer)?.isOver === true) authorize(peer)
      else if (judgeOpen(peer) === 'superseded' && !graces.has(peer)) graces.set(peer, nextGrace)
    },
  }
}
