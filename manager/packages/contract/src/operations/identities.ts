import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import { type CallOperation, defineListOperation, type ListOperation, type NoFields } from '../calls/operation.ts'

/** The right of each node in a zone to prove that it is a service. */
export interface IdentityGrant {
  /** The name of the service: 1 to 40 characters of `a-z`, `0-9` and hyphen, with a letter first. */
  readonly service: string
  readonly zone: string
  /** The audiences for which the nodes get JWTs. Without any, they get only certificates. */
  readonly audiences?: readonly string[]
  /** From one minute to one day. The default is ten minutes for a JWT, and one hour for a certificate. */
  readonly lifetimeMs?: number
}

/** A grant of an identity, as a manager lists it. */
export interface IdentityGrantAnswer extends IdentityGrant {
  readonly audiences: readonly string[]
  /** The `sub` of the JWTs, and the URI in the certificates. */
  readonly spiffeId: string
  readonly createdAt: number
  /** Present if the zone's operator keeps control of the grant when another zone takes the service's name. */
  readonly isOwned?: true
}

type GrantName = Pick<IdentityGrant, 'service' | 'zone'>

const NAME_FIELDS = {
  service: { kind: 'string', argument: 'SERVICE' },
  zone: { kind: 'string', flag: '--zone NAME', help: 'the zone of the nodes' },
} as const

export const grantIdentity: CallOperation<IdentityGrant, IdentityGrantAnswer> = {
  path: 'identity/grant',
  form: 'call',
  method: 'identities.grant',
  needs: 'zone',
  fields: {
    ...NAME_FIELDS,
    audiences: {
      kind: 'strings',
      optional: true,
      flag: '--audience AUDIENCE',
      help: 'allow JWTs for this audience; may be repeated',
    },
    lifetimeMs: {
      kind: 'duration',
      optional: true,
      flag: '--lifetime DURATION',
      help: '10m for a JWT and 1h for a certificate unless given',
    },
  },
}

export const revokeIdentity: CallOperation<GrantName, GrantName & { readonly revoked: boolean }> = {
  path: 'identity/revoke',
  form: 'call',
  method: 'identities.revoke',
  needs: 'zone',
  fields: NAME_FIELDS,
}

export const listIdentityGrants: ListOperation<NoFields, IdentityGrantAnswer> = defineListOperation({
  path: 'identity/ls',
  method: 'identities.list',
  needs: 'read',
  filters: [],
})

/** The calls that decide which nodes get the identity of a service from `agent.identity`. */
export interface IdentityMethods<Where extends Place = 'here'> {
  /**
   * Lets each node of a zone get the certificates and JWTs of a service. A second call for the same service and zone
   * replaces the audiences and the lifetime. The cluster needs a `trustDomain`, and for JWTs an `issuer`.
   *
   * @throws ClusterError `USAGE`, `IDENTITY_NOT_CONFIGURED`
   */
  readonly grant: (grant: IdentityGrant) => Promise<IdentityGrantAnswer>
  /**
   * Ends a grant. Copies of its certificates and JWTs stay valid until they expire. `revoked` is false if there was no
   * such grant.
   */
  readonly revoke: (grant: Pick<IdentityGrant, 'service' | 'zone'>) => Promise<{ readonly revoked: boolean }>
  readonly list: () => Reading<Where, readonly IdentityGrantAnswer[]>
}

export const createIdentityMethods = <Where extends Place>({
  call,
  list,
}: OperationCaller<Where>): IdentityMethods<Where> => ({
  grant: async (grant) => await call(grantIdentity, {}, grant),
  revoke: async (grant) => await call(revokeIdentity, {}, grant),
  list: (...filter) => list(listIdentityGrants, ...filter),
})
