import {
  type Certificate,
  type NodeId,
  parseSpiffeId,
  type SpiffeId,
  spiffeIdOf,
  type TrustDomain,
} from '@leastwise/identity'
import { ClusterError } from '../../../errors.ts'

/** The cluster's trust domain; null for a cluster that is none. */
export type ClusterTrustDomain = TrustDomain | null

export interface TrustDomainCommand {
  readonly type: 'set-trust-domain'
  readonly trustDomain: TrustDomain
}
export interface TrustDomainEvent {
  readonly type: 'trust-domain-set'
  readonly trustDomain: TrustDomain
}

/** Set once: whoever trusts the cluster's workloads does so by that name. */
export const clusterTrustDomain = {
  initial: null as ClusterTrustDomain,

  decide(state: ClusterTrustDomain, { trustDomain }: TrustDomainCommand): readonly TrustDomainEvent[] {
    if (state === trustDomain) return []
    if (state !== null)
      throw new ClusterError(
        'TRUST_DOMAIN_DIFFERS',
        'this cluster is another trust domain already; leave the option out, or name that one',
      )
    return [{ type: 'trust-domain-set', trustDomain }]
  },

  evolve: (_state: ClusterTrustDomain, { trustDomain }: TrustDomainEvent): ClusterTrustDomain => trustDomain,
}

export const trustDomainEvents = (trustDomain: ClusterTrustDomain): readonly TrustDomainEvent[] =>
  trustDomain === null ? [] : [{ type: 'trust-domain-set', trustDomain }]

/** The ID of a node: it says which one, and no more. */
export const spiffeIdOfNode = (trustDomain: TrustDomain, nodeId: NodeId): SpiffeId =>
  parseSpiffeId(`${spiffeIdOf(trustDomain)}/node/${nodeId}`)

/** Whether an issuer may give IDs of the trust domain. */
export const mayGiveIdsOf = (trustDomain: TrustDomain, { nameConstraints }: Certificate): boolean =>
  nameConstraints === null ||
  nameConstraints.permitted.some((subtree) => subtree.kind === 'uri' && subtree.value === trustDomain)
