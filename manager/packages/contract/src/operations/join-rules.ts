import type { JoinRuleAnswer } from '../answers/join-rules.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import { type CallOperation, defineListOperation, type ListOperation, type NoFields } from '../calls/operation.ts'
import { JOIN_LABELS_FIELD, type NodeLabels } from '../nodes/node-labels.ts'
import { warnOnce } from '../system/warn-once.ts'
import { describeLeftByJobs, type LeftByJobs } from './operators.ts'

/**
 * A rule that lets workers join with a JWT from their platform, such as Kubernetes. The rule must name an account, a
 * repository or a project.
 */
export interface NewJoinRule {
  /** The name of the rule: 1 to 40 lower-case letters, digits and hyphens. */
  readonly name: string
  /**
   * The exact `iss` claim of the JWTs. For GitHub Actions it is `https://token.actions.githubusercontent.com`, and for
   * GitLab it is the URL of the server. With `keys` it can be any string. Otherwise it is an `https` URL, or an `http`
   * URL on a loopback address.
   *
   * Managers fetch the issuer's keys by OIDC discovery at this URL, without a proxy and without following redirects.
   * Managers use fetched keys for an hour at most.
   */
  readonly issuer: string
  /** A Kubernetes service account, as `NAMESPACE/NAME`. The account's token must be bound to a pod. */
  readonly kubernetes?: string
  /**
   * The claim `repository_id` of GitHub Actions. Unlike a repository name, an id is never reused for another
   * repository.
   */
  readonly githubRepositoryId?: string
  /** The claim `project_id` of GitLab. */
  readonly gitlabProjectId?: string
  /**
   * The claims that a JWT must have, with their exact values. `*` is not a wildcard. A claim that is a list matches by
   * one of its members, unless it names the account. Dots name a nested claim, such as
   * `google.compute_engine.project_id`.
   *
   * Unless `kubernetes`, `githubRepositoryId` or `gitlabProjectId` is set, the claims must include one that names an
   * account, such as `sub`, `client_id`, `organization_id` (Buildkite) or `repositoryUuid` (Bitbucket).
   *
   * A rule for GitHub refuses jobs that a stranger can start, such as by `pull_request_target`. To admit the jobs of
   * such an event, name it in the claim `event_name`.
   *
   * For the branch `main`, the claim `ref` is `refs/heads/main` at GitHub and `main` at GitLab. At GitLab a tag can
   * have the same `ref`, so also require `ref_type`.
   */
  readonly claims?: Readonly<Record<string, string>>
  /** The zone of the nodes or operators that join by this rule. */
  readonly zone?: string
  /**
   * Makes each job an operator for an hour, and admits no workers. This needs `zone` or `readOnly`. If more than
   * `maxNodes` jobs are operators at once, the oldest one loses its identity.
   */
  readonly operator?: boolean
  /** With `operator`: the jobs are read-only operators. */
  readonly readOnly?: boolean
  /** With `operator` and `zone`: the jobs see no other zone. */
  readonly ownZoneOnly?: boolean
  /** With `operator`: the jobs can only read and store the publication of signed metadata. */
  readonly publishOnly?: boolean
  /** The labels of the nodes that join by this rule. A change does not affect the nodes that have joined. */
  readonly labels?: NodeLabels
  /** The maximum number of nodes that have joined by this rule and are still members. The default is 100. */
  readonly maxNodes?: number
  /**
   * Lets one JWT join many times, and last up to 24 hours and 10 minutes. Azure needs this, because it gives a machine
   * the same JWT for a day. A thief of such a JWT can also join, until the JWT expires.
   */
  readonly reusableJwts?: boolean
  /**
   * The issuer's public keys as the text of a JWK Set. Use this option if managers cannot reach the issuer. Managers
   * then fetch no keys.
   */
  readonly keys?: string
  /**
   * The absolute path of a file with root certificates for HTTPS connections to the issuer. They are trusted in
   * addition to the roots of Node. The file must exist on every manager, and is read for each fetch.
   */
  readonly caFile?: string
  /**
   * The absolute path of a file with a bearer token for OIDC discovery. Kubernetes requires such a token. The file must
   * exist on every manager, and is read for each fetch. The token is sent only if it is a JWT of this issuer. The token
   * is also sent to the issuer's `jwks_uri`. If `jwks_uri` has another origin, the token is sent there only if `caFile`
   * verifies that server.
   */
  readonly tokenFile?: string
}

export const createJoinRule: CallOperation<NewJoinRule, JoinRuleAnswer> = {
  path: 'join-rule/create',
  form: 'call',
  needs: 'all',
  method: 'joinRules.create',
  refusesUndefined: true,
  fields: {
    name: { kind: 'name', argument: 'NAME' },
    issuer: { kind: 'string', flag: '--issuer URL', help: 'the exact issuer of the JWTs' },
    kubernetes: {
      kind: 'string',
      optional: true,
      flag: '--kubernetes NAMESPACE/ACCOUNT',
      help: 'admit the pods of this service account',
    },
    githubRepositoryId: {
      kind: 'string',
      optional: true,
      flag: '--github-repository-id ID',
      help: 'admit the jobs of this repository',
    },
    gitlabProjectId: {
      kind: 'string',
      optional: true,
      flag: '--gitlab-project-id ID',
      help: 'admit the jobs of this project',
    },
    claims: {
      kind: 'variables',
      optional: true,
      flag: '--claim NAME=VALUE',
      help: 'a claim that a JWT must have; may be repeated',
    },
    zone: { kind: 'string', optional: true, flag: '--zone NAME', help: 'the zone of these nodes or operators' },
    operator: {
      kind: 'boolean',
      optional: true,
      flag: '--operator',
      help: 'admit CI jobs as operators for an hour; needs --zone or --read-only',
    },
    readOnly: {
      kind: 'boolean',
      optional: true,
      flag: '--read-only',
      help: 'with --operator: they can change nothing',
    },
    ownZoneOnly: {
      kind: 'boolean',
      optional: true,
      flag: '--own-zone-only',
      help: 'with --operator: they see no other zone',
    },
    publishOnly: {
      kind: 'boolean',
      optional: true,
      flag: '--publish-only',
      help: 'with --operator: they can only send signed metadata',
    },
    labels: JOIN_LABELS_FIELD,
    maxNodes: { kind: 'count', optional: true, flag: '--max-nodes N', help: 'nodes at once; 100 unless given' },
    reusableJwts: {
      kind: 'boolean',
      optional: true,
      flag: '--reusable-jwts',
      help: 'for Azure: one JWT may join many times, also for its thief, and last 24h10m',
    },
    keys: { kind: 'pem', optional: true, flag: '--keys FILE', help: "the issuer's JWK Set; managers then fetch none" },
    caFile: {
      kind: 'string',
      optional: true,
      flag: '--issuer-ca-file PATH',
      help: "on every manager: the roots for the issuer's HTTPS",
    },
    tokenFile: {
      kind: 'string',
      optional: true,
      flag: '--issuer-token-file PATH',
      help: 'on every manager: a JWT of the issuer with which to fetch its keys',
    },
  },
}

export const listJoinRules: ListOperation<NoFields, JoinRuleAnswer> = defineListOperation({
  path: 'join-rule/ls',
  needs: 'read',
  method: 'joinRules.list',
  filters: [],
})

export const removeJoinRule: CallOperation<
  { readonly name: string },
  { readonly name: string; readonly nodes: number; readonly left?: LeftByJobs }
> = {
  path: 'join-rule/rm',
  form: 'call',
  needs: 'all',
  method: 'joinRules.remove',
  fields: { name: { kind: 'name', argument: 'NAME' } },
}

/** The calls for join rules. */
export interface JoinRuleMethods<Where extends Place = 'here'> {
  /**
   * Creates a join rule. A second call with the same name, issuer, claims and zone replaces the other options, such as
   * `keys`, and keeps the rule's nodes. The answer has `warnings` for an option that the call has reset, and for a file
   * that this manager cannot use.
   *
   * A JWT must be signed with RS256 or ES256, and have a lifetime of at most a day. It must contain the rule's
   * `audience`, a `sub` and an `iat`. One temporary worker can join for each pod. For JWTs without a
   * pod, one worker can join for each JWT. The event `join-refused` has the reason for a refusal.
   *
   * @throws ClusterError `USAGE`, `JOIN_RULE_EXISTS`
   *
   * @example
   * ```ts
   * const pods = { name: 'pods', issuer: 'https://k8s.example', kubernetes: 'jobs/runner', zone: 'ci' }
   * const { audience } = await manager.joinRules.create(pods)
   * assert.match(audience, /^leastwise:/)
   * ```
   */
  readonly create: (rule: NewJoinRule) => Promise<JoinRuleAnswer>
  readonly list: () => Reading<Where, readonly JoinRuleAnswer[]>
  /**
   * Removes a join rule, and evicts the nodes that joined by the rule. This also lifts the ban on pods whose nodes an
   * operator had removed. If the call is interrupted, repeat the call. The warning
   * `LEASTWISE_OPERATOR_CREDENTIALS` names the join tokens that its CI jobs have made and that still work.
   *
   * @throws ClusterError `JOIN_RULE_UNKNOWN`
   */
  readonly remove: (name: string) => Promise<void>
}

export const createJoinRuleMethods = <Where extends Place>({
  call,
  list,
}: OperationCaller<Where>): JoinRuleMethods<Where> => ({
  create: async (rule) => await call(createJoinRule, {}, rule),
  list: (...filter) => list(listJoinRules, ...filter),
  remove: async (name) => {
    const { left } = await call(removeJoinRule, { name })
    if (left !== undefined) warnOnce('LEASTWISE_OPERATOR_CREDENTIALS', describeLeftByJobs(left))
  },
})
