// Decides by the membership what a peer with a verified certificate may do. A valid signature is not enough: the cluster
// must have recorded that very certificate.

import { DIGEST, formatHex, optional, type Rules, readField, readPureOptions } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Digest } from '@leastwise/identity/ports.ts'
import type { Authorizer } from '@leastwise/identity/verifying/authorizer.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { acceptedCertificate } from './accepted-certificates.ts'
import { isEvicted, type Membership, nodeOf } from './membership-state.ts'
import type { AcceptedCertificate, NodeRecord } from './node-record.ts'

/** Options of {@link member} and {@link mayRenew}. */
export interface MemberOptions {
  /**
   * Computes a missing fingerprint from the certificate that the membership has stored. A fingerprint is missing if the
   * application did not record it, or if the record predates that field. Without this option, such a certificate
   * is identified by its serial number and expiry.
   */
  readonly digest?: Digest
}

const MEMBER_OPTIONS: Rules<MemberOptions> = { digest: optional(DIGEST) }

/**
 * Returns the SHA-256 of the leaf certificate in a node's record. Returns `null` if the record has no readable
 * certificate.
 */
function recordedFingerprint({ certificate }: NodeRecord, digest: Digest): string | null {
  try {
    const [leaf] = parseCertificateChain(certificate ?? '')
    return leaf === undefined ? null : formatHex(digest.sha256(leaf.der))
  } catch (error) {
    if (error instanceof IdentityError) return null
    throw error
  }
}

/**
 * Returns a function that looks up a peer's record and certificate. It throws unless the peer is a member and its
 * certificate is accepted.
 */
function createMemberLookup(readState: () => Membership, { digest }: MemberOptions) {
  const computedFingerprints = new WeakMap<NodeRecord, string | null>()
  /** A forged certificate can copy the serial number and the expiry of a record that has no fingerprint. */
  const isForged = (node: NodeRecord, recordedCertificate: AcceptedCertificate, peer: PeerIdentity): boolean => {
    if (
      digest === undefined ||
      readField(recordedCertificate, 'fingerprint') !== undefined ||
      node.serial !== recordedCertificate.serial
    )
      return false
    if (!computedFingerprints.has(node)) computedFingerprints.set(node, recordedFingerprint(node, digest))
    const fingerprint = computedFingerprints.get(node) ?? null
    return fingerprint !== null && peer.fingerprint !== undefined && fingerprint !== peer.fingerprint
  }
  return (peer: PeerIdentity): { readonly node: NodeRecord; readonly certificate: AcceptedCertificate } => {
    const state = readState()
    if (isEvicted(state, peer.nodeId)) {
      throw new IdentityError('PEER_EVICTED', 'the peer was removed from the cluster; it must join again as a new node')
    }
    const node = nodeOf(state, peer.nodeId)
    const certificate = node === null ? null : acceptedCertificate(node, peer)
    if (node === null || certificate === null || isForged(node, certificate, peer)) {
      throw new IdentityError(
        'PEER_UNKNOWN',
        'the cluster has no record of this certificate, or its node already uses a newer certificate; join with a join token',
      )
    }
    return { node, certificate }
  }
}

/**
 * Returns an authorizer that accepts only current members with a recorded certificate. The certificate must be the one
 * that the node used last, or a newer one. It must have the node's current role, and have been issued after the last
 * change of role. A certificate that is not recorded is refused, even if a key of the cluster signed it.
 *
 * @param readState - Returns the current membership. It is called once for each check.
 * @returns An authorizer that throws `PEER_EVICTED`, `PEER_UNKNOWN` (the node was never admitted, or the certificate is
 *   not recorded or is superseded), `PEER_WRONG_ROLE`, or `PEER_ROLE_STALE` (the role is right, but has changed since
 *   the certificate was issued).
 */
export function member(readState: () => Membership, options: MemberOptions = {}): Authorizer {
  const checked = readPureOptions('member', options, MEMBER_OPTIONS)
  const lookUpMember = createMemberLookup(readState, checked)
  return (peer) => {
    const { node, certificate } = lookUpMember(peer)
    if (node.role !== peer.role) {
      throw new IdentityError(
        'PEER_WRONG_ROLE',
        `the peer's certificate says ${peer.role} and its record says ${node.role}; it must renew`,
      )
    }
    if (certificate.roleEpoch !== node.roleEpoch) {
      throw new IdentityError(
        'PEER_ROLE_STALE',
        "the peer's certificate is from before its role was last changed; it must renew",
      )
    }
  }
}

/**
 * Returns an authorizer like {@link member} that also accepts certificates from before the node's last change of role.
 * Use it only for the calls by which a node learns that it must renew, and by which it renews. Pass the certificate as
 * `by` in the command `renew`, which decides whether the node gets a new one.
 *
 * @param readState - Returns the current membership. It is called once for each check.
 * @returns An authorizer that throws `PEER_EVICTED` or `PEER_UNKNOWN`.
 */
export function mayRenew(readState: () => Membership, options: MemberOptions = {}): Authorizer {
  const checked = readPureOptions('mayRenew', options, MEMBER_OPTIONS)
  const lookUpMember = createMemberLookup(readState, checked)
  return (peer) => {
    lookUpMember(peer)
  }
}
