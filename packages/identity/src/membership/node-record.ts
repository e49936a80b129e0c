import type { Zone } from '../zone.ts'
import type { NodeId, Role } from './node-identity.ts'

/**
 * Where a node's certificate stands, as Docker Swarm's issuance status:
 * `pending` admitted, first certificate not signed yet; `issued` has one; `rotate` has one and is asked to renew;
 * `renew` has sent a new CSR that is not signed yet.
 */
export type CertificateStatus = 'pending' | 'issued' | 'rotate' | 'renew'

/** Whether new work may be placed on the node. */
export type Availability = 'active' | 'pause' | 'drain'

/** A certificate that was issued and has not ended. */
export interface LiveCertificate {
  /** In lower-case hex. */
  readonly serial: string
  readonly notAfter: number
  /** SHA-256 of the certificate in lower-case hex. Where the host has not given it, serial number and end have to do. */
  readonly fingerprint?: string
  /** When it was recorded, epoch milliseconds, where the host said so. */
  readonly at?: number
}

/** A certificate that a node may use. */
export interface AcceptedCertificate extends Omit<LiveCertificate, 'at'> {
  /** The role epoch for which it was issued. */
  readonly roleEpoch: number
}

/** What the cluster knows about one of its nodes. All of it is public; instants are epoch milliseconds. */
export interface NodeRecord {
  readonly nodeId: NodeId
  readonly role: Role
  /** Grows with each change of the role, from 0. */
  readonly roleEpoch: number
  /** The part of the cluster that it belongs to; none if it is left out. */
  readonly zone?: Zone
  /** The id of the token that it joined with, if the host recorded that. */
  readonly tokenId?: string
  /** Present for a temporary node, which the host removes after this time away. In milliseconds. */
  readonly removeAfterMs?: number
  readonly availability: Availability
  readonly admittedAt: number
  readonly status: CertificateStatus
  /** When it was last asked to renew, where the host said so. */
  readonly askedAt?: number
  /** PEM of the latest CSR, exactly as received: the node accepts a certificate only beside its own CSR. */
  readonly csr: string
  /** Hash of the public key in {@link NodeRecord.csr}. */
  readonly publicKeyHash: string
  /** PEM chain that answers {@link NodeRecord.csr}; `null` while that CSR is not signed. */
  readonly certificate: string | null
  /** Serial of the last certificate that was issued, in hex; `null` before the first. */
  readonly serial: string | null
  /** End of the last certificate that was issued; `null` before the first. */
  readonly notAfter: number | null
  /**
   * What was issued to the node under its present role epoch, the newest last: at most {@link MAX_LIVE_CERTIFICATES}. A change of the role evicts
   * them by number, for peers that have no membership.
   */
  readonly certificates: readonly LiveCertificate[]
  /**
   * The certificates by which the node may come, the newest last; no other one counts. That is the one which it used last, and what was issued since: the first use
   * of a newer one ends all the others. Never empty once something was issued.
   */
  readonly accepted?: readonly AcceptedCertificate[]
  /** Latest end of anything ever issued to this node, which a shortened lifetime does not lower; `null` before the first. */
  readonly latestNotAfter: number | null
}

/**
 * Certificates of one node that are remembered. Renewal between 50 % and 80 % of a life leaves two alive; what falls off was
 * superseded many times over.
 */
// Limit (Certificates): certificates of a node that are not half over | $ | `RENEWALS_TOO_MANY`
export const MAX_LIVE_CERTIFICATES = 16

/** A removed node. */
export interface EvictionRecord {
  readonly nodeId: NodeId
  /** The operator's words. */
  readonly reason: string
  readonly at: number
  /** From here on nothing that was issued to the node is valid any more, and the record may be forgotten. */
  readonly until: number
}
