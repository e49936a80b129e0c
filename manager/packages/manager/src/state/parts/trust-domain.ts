import { ClusterError } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { NodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import {
  parseSpiffeId,
  type SpiffeId,
  spiffeIdOf,
  type TrustDomain,
} from '@leastwise/identity/certificate/names/spiffe-id.ts'
import type { StatePart } from '../state-part.ts'

/** The cluster's trust domain; null if it has none. */
export type ClusterTrustDomain = TrustDomain | null

export interface TrustDomainCommand {
  readonly type: 'set-trust-domain'
  readonly trustDomain: TrustDomain
}
export interface TrustDomainEvent {
  readonly type: 'trust-domain-set'
  readonly trustDomain: TrustDomain
}

/** The trust domain is set only once, because peers trust the cluster's workloads by that name. */
export const trustDomainStatePart: StatePart<ClusterTrustDomain, TrustDomainCommand, TrustDomainEvent> = {
  initial: null,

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

  history: (trustDomain) => (trustDomain === null ? [] : [{ type: 'trust-domain-set', trustDomain }]),

  readers: { none: 'A name gives no access.' },
  incidents: {
    breakIn: { unaffected: 'The name is public and gives no right.' },
    restore: { unaffected: 'A manager with the option sets the name again at its start.' },
    retirement: { unaffected: 'The name is public.' },
  },

  kinds: {
    'trust-domain-set': { effect: 'gives' },
  },
}

/** The SPIFFE ID of a node. The ID identifies the node and carries no other information. */
export const spiffeIdOfNode = (trustDomain: TrustDomain, nodeId: NodeId): SpiffeId =>
  parseSpiffeId(`${spiffeIdOf(trustDomain)}/node/${nodeId}`)

/** Whether the issuer's name constraints allow SPIFFE IDs of the trust domain. */
export const allowsSpiffeIdsOf = (trustDomain: TrustDomain, { nameConstraints }: Certificate): boolean =>
  nameConstraints === null ||
  nameConstraints.permitted.some((subtree) => subtree.kind === 'uri' && subtree.value === trustDomain)
