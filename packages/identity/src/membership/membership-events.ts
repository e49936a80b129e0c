import type { Zone } from '../zone.ts'
import type { NodeId, Role } from './node-identity.ts'
import type { Availability, LiveCertificate, NodeRecord } from './node-record.ts'

/** A certificate as a peer shows it; a {@link PeerIdentity} has these. */
export type ShownCertificate = Pick<LiveCertificate, 'fingerprint' | 'notAfter' | 'serial'>

/** Commands of {@link membership}. Instants are epoch milliseconds. */
export type MembershipCommand =
  /** A node with a valid join token (or the first manager) becomes a member; its CSR waits to be signed. */
  | {
      readonly type: 'admit'
      readonly nodeId: NodeId
      readonly role: Role
      /** PEM of the CSR, as received. */
      readonly csr: string
      readonly publicKeyHash: string
      /** `active` unless said otherwise. */
      readonly availability?: Availability
      /** The part of the cluster that it belongs to; none unless given. Its certificates name it. */
      readonly zone?: Zone
      /** The id of its join token. */
      readonly tokenId?: string
      /** Makes it a temporary node; see {@link NodeRecord.removeAfterMs}. */
      readonly removeAfterMs?: number
      readonly now: number
    }
  /** An operator, or a rotation, wants the node to get a new certificate: it is told so in its session. */
  | { readonly type: 'request-renewal'; readonly nodeId: NodeId; readonly now?: number }
  /** The node itself, proven by its certificate, sends the CSR of a new key. */
  | {
      readonly type: 'renew'
      readonly nodeId: NodeId
      readonly csr: string
      readonly publicKeyHash: string
      /** The certificate by which it asks, which ends the others. Without it the host answers for who may renew. */
      readonly by?: ShownCertificate
      /** The present, for the limit on how often a node renews; no limit without it. */
      readonly now?: number
      /** Others know the node by its key, which therefore stays. A new one is needed unless given. */
      readonly keepsKey?: true
    }
  /** The pending CSR was signed. Hand the certificate out only after the resulting event is durable. */
  | {
      readonly type: 'record-certificate'
      readonly nodeId: NodeId
      /** The CSR that was signed. */
      readonly csr: string
      /** PEM chain, leaf first. */
      readonly certificate: string
      /** In hex. */
      readonly serial: string
      readonly notAfter: number
      /** The role epoch that the node had when this was signed; 0 unless said otherwise. */
      readonly roleEpoch?: number
      /** SHA-256 of the leaf in lower-case hex. With it no other certificate passes that bears the same number. */
      readonly fingerprint?: string
      readonly now?: number
    }
  /** The node came with its newest certificate, and so has it for certain: the ones before count for nothing from here on. */
  | {
      readonly type: 'use-certificate'
      readonly nodeId: NodeId
      readonly certificate: ShownCertificate
      /** The keys of the ones before have lain open: they are evicted by number, too, for peers that have no membership. */
      readonly exposed?: boolean
    }
  /** Promotes or demotes. Every certificate of the node is stale from here on, and it is asked to renew. */
  | { readonly type: 'set-role'; readonly nodeId: NodeId; readonly role: Role; readonly now: number }
  /** Throws the node out. `until` may only lengthen the time for which this is remembered. */
  | {
      readonly type: 'evict'
      readonly nodeId: NodeId
      readonly reason: string
      readonly now: number
      readonly until?: number
    }
  /** Forgets evictions that no certificate needs any more; looks at each of them, so ask hourly rather than each second. */
  | { readonly type: 'prune'; readonly now: number }

/** Events of {@link membership}: JSON-safe, and what a host keeps in its log. */
export type MembershipEvent =
  | {
      readonly type: 'node-admitted'
      readonly nodeId: NodeId
      readonly role: Role
      readonly csr: string
      readonly publicKeyHash: string
      readonly availability: Availability
      readonly zone?: Zone
      readonly tokenId?: string
      readonly removeAfterMs?: number
      readonly at: number
    }
  | { readonly type: 'renewal-requested'; readonly nodeId: NodeId; readonly at?: number }
  | {
      readonly type: 'renewal-received'
      readonly nodeId: NodeId
      readonly csr: string
      readonly publicKeyHash: string
      readonly by?: ShownCertificate
    }
  | {
      readonly type: 'certificate-recorded'
      readonly nodeId: NodeId
      readonly csr: string
      readonly certificate: string
      readonly serial: string
      readonly notAfter: number
      readonly fingerprint?: string
      readonly at?: number
      /** Once more, for the certificate that the record holds: it is in use, and no earlier one counts. */
      readonly inUse?: true
      /** With `inUse`: the earlier ones are evicted by number. */
      readonly exposed?: true
    }
  | {
      readonly type: 'role-changed'
      readonly nodeId: NodeId
      readonly role: Role
      /** One more than before. */
      readonly roleEpoch: number
      readonly at: number
    }
  | {
      readonly type: 'node-evicted'
      readonly nodeId: NodeId
      readonly reason: string
      readonly at: number
      readonly until: number
    }
  | { readonly type: 'evictions-pruned'; readonly nodeIds: readonly string[] }
  /** A whole record, from a snapshot. */
  | { readonly type: 'node-restored'; readonly node: NodeRecord }
