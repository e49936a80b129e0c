import type { NodeLabels } from '../nodes/node-labels.ts'

/** A join rule, with the values that a worker needs to join by the rule. */
export interface JoinRuleAnswer {
  readonly name: string
  readonly issuer: string
  /**
   * The claims that a JWT must have. This includes the claims that follow from the rule's options `kubernetes`,
   * `githubRepositoryId` and `gitlabProjectId`.
   */
  readonly claims: Readonly<Record<string, string>>
  readonly zone?: string
  /** The labels of the nodes that join by the rule. Absent if there are none. */
  readonly labels?: NodeLabels
  readonly maxNodes: number
  /** Set if one JWT may join many times. */
  readonly reusableJwts?: true
  /** The number of cluster nodes that have joined by the rule. */
  readonly nodes: number
  /** True if the rule contains the issuer's public keys, so that managers do not fetch keys. */
  readonly hasKeys: boolean
  readonly caFile?: string
  readonly tokenFile?: string
  readonly createdAt: number
  /** The name of the operator or user that has made it. Absent if the caller had no name. */
  readonly createdBy?: string
  /** Present if the rule admits operators, and no workers. */
  readonly operator?: true
  readonly readOnly?: true
  readonly ownZoneOnly?: true
  readonly publishOnly?: true
  /** The audience that a JWT must have. It never changes. */
  readonly audience: string
  /**
   * The digest of the cluster's root, with which a worker verifies its manager. The digest is public, and changes with
   * each root rotation.
   */
  readonly cluster: string
  /**
   * Problems that need attention, such as a file that this manager cannot read. Absent if there are none. Only the
   * answer of `create` has the problems with files, and the options that the call has reset.
   */
  readonly warnings?: readonly string[]
}

/** Why a manager has refused a JWT or a join token. Only operators learn the reason. */
export type JoinRefusalReason =
  | 'algorithm'
  | 'audience'
  | 'banned'
  | 'claims'
  | 'cluster-full'
  | 'event'
  | 'expired'
  | 'instance-has-node'
  | 'instance-missing'
  | 'issuer'
  | 'key-unknown'
  | 'keys-unavailable'
  | 'lifetime'
  | 'malformed'
  | 'not-yet-valid'
  | 'other-instance'
  | 'reused'
  | 'rule-full'
  | 'rule-unknown'
  | 'signature'
  | 'token-expired'
  | 'token-revoked'
  | 'token-role'
  | 'token-unknown'
  | 'token-used-up'
  | 'too-large'
  | 'too-soon'
