import type { JoinRuleAnswer } from '../answers/join-rules.ts'
import type { OperationCaller, Place, Reading } from '../caller.ts'
import { type CallOperation, defineListOperation, type ListOperation, type NoFields } from '../operation.ts'

/**
 * A rule that lets workers join with a JWT from their platform, such as Kubernetes. The rule must name an account, a
 * repository or a project.
 */
export interface NewJoinRule {
  /** 1 to 40 lower-case letters, digits and hyphens. */
  readonly name: string
  /**
   * The exact `iss` of the JWTs: an `https` URL, or `http` on loopback. GitHub Actions has
   * `https://token.actions.githubusercontent.com`, and GitLab has the URL of its server. Managers find the keys by OIDC
   * discovery there, without a proxy. They follow no redirect, and use fetched keys for an hour at most.
   * They fetch at most every 30 seconds, so a JWT with a new `kid` can be refused for that long.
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
   * Top-level claims that must be equal. Values are compared literally, so `*` is no wildcard, and a dot is part of a
   * name. Without one of the three options above, they must include `sub`, `client_id`, `repository_id`, `repository`,
   * `repository_owner_id`, `project_id`, `project_path` or `namespace_id`. `ref` is `refs/heads/main` at GitHub, and
   * `main` at GitLab, where a tag can have that name too: add `ref_type`.
   */
  readonly claims?: Readonly<Record<string, string>>
  /** The zone of the rule's nodes. */
  readonly zone?: string
  /** How many nodes the rule may have at once. The default is 100. */
  readonly maxNodes?: number
  /**
   * The issuer's public keys as the text of a JWK Set. Use this option if managers cannot reach the issuer. Managers
   * then fetch no keys.
   */
  readonly keys?: string
  /**
   * The absolute path of a file with the root certificates for HTTPS connections to the issuer. The file must exist on
   * every manager, and is read for each fetch.
   */
  readonly caFile?: string
  /**
   * The absolute path, on every manager, of a bearer token for the discovery, which Kubernetes needs. It is read for
   * each fetch, and sent only if it is a JWT of this issuer. It also goes to the issuer's `jwks_uri`. With `caFile`,
   * that holds even if `jwks_uri` has another origin.
   */
  readonly tokenFile?: string
}

export const createJoinRule: CallOperation<NewJoinRule, JoinRuleAnswer> = {
  path: 'join-rule/create',
  form: 'call',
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
    zone: { kind: 'string', optional: true, flag: '--zone NAME', help: 'the zone of these nodes' },
    maxNodes: { kind: 'count', optional: true, flag: '--max-nodes N', help: 'nodes at once; 100 unless given' },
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
  method: 'joinRules.list',
  filters: [],
})

export const removeJoinRule: CallOperation<
  { readonly name: string },
  { readonly name: string; readonly nodes: number }
> = {
  path: 'join-rule/rm',
  form: 'call',
  method: 'joinRules.remove',
  fields: { name: { kind: 'name', argument: 'NAME' } },
}

/** The calls for join rules. */
export interface JoinRuleMethods<Where extends Place = 'here'> {
  /**
   * Creates a rule. A second call with the same name, issuer, claims and zone replaces the other options, such as
   * `keys`, and keeps the nodes.
   *
   * A JWT needs RS256 or ES256, the rule's `audience`, `sub`, `iat`, a lifetime of at most a day, and a pod or a `jti`.
   * One temporary worker can join for each pod. For JWTs without a pod, one can join for each `jti`. The event
   * `join-refused` has the reason for a refusal.
   *
   * @throws ClusterError `USAGE`, `JOIN_RULE_EXISTS`, `MANAGER_TOO_OLD`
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
   * Removes a rule, and evicts the nodes that joined by the rule. Pods that were banned under the rule are no longer
   * banned. If the call is interrupted, repeat the call.
   *
   * @throws ClusterError `JOIN_RULE_UNKNOWN`
   */
  readonly remove: (name: string) => Promise<void>
}

export const createJoinRuleCalls = <Where extends Place>({
  call,
  list,
}: OperationCaller<Where>): JoinRuleMethods<Where> => ({
  create: async (rule) => await call(createJoinRule, {}, rule),
  list: (...filter) => list(listJoinRules, ...filter),
  remove: async (name) => {
    await call(removeJoinRule, { name })
  },
})
