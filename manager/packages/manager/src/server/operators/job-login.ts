import { lookUpEntry, valuesOfMap } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  decodeRequest,
  JOB_LOGIN_PATHS,
  type OperationDefinition,
  type OperatorIdentityAnswer,
  type RequestResponder,
} from '@leastwise/contract'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { type NodeId, parseNodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { evictionOf } from '@leastwise/membership/membership/membership-state.ts'
import { listOperators, MAX_OPERATOR_NAME_LENGTH } from '@leastwise/membership/operator/operators.ts'
import { joinBundlesOf } from '@leastwise/membership/rotation/bundles.ts'
import { SwarmError } from '@leastwise/swarm'
import { createId } from '@leastwise/tokens/id.ts'
import { JoinRefusal } from '../../nodes/join-rules/refusal.ts'
import { jwtBanIdOf } from '../../nodes/join-rules/reusable-jwts.ts'
import {
  checkRuleUnchanged,
  createRuleCheck,
  type RuleCheckOptions,
  requireJoinRule,
} from '../../nodes/join-rules/rule-check.ts'
import type { OperationContext } from '../../operations/operation-context.ts'
import { listValidCertificates } from '../../operations/rights/made-credentials.ts'
import { buildIssueCommands, signOperatorRequest, toIdentityAnswer } from '../../operations/rights/operator-identity.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { REMOVAL_REASONS } from '../../state/nodes/removal-kinds.ts'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import { type JoinRule, rightsOfRule } from '../../state/parts/identity/join-rules.ts'
import { jobOf } from '../../state/parts/identity/rights.ts'
import { listJobs } from '../../state/rights/follow-credentials.ts'

// Limit: lifetime of the identity of a CI job. Beyond it: `OPERATOR_REFUSED`.
const JOB_LIFETIME_MS = 3_600_000
// Limit: CI jobs that are operators at once, by all rules. Beyond it: the oldest job of the same rule goes.
const MAX_JOBS = 512

type LoginRequest = Readonly<Record<'csr' | 'jwt' | 'rule', string>>

const LOGIN: OperationDefinition<LoginRequest, OperatorIdentityAnswer> = {
  path: JOB_LOGIN_PATHS.identity,
  form: 'call',
  needs: 'read',
  method: 'connectManager',
  fields: { csr: { kind: 'string' }, jwt: { kind: 'string' }, rule: { kind: 'string' } },
}

/** The requests that need no certificate. */
export interface JobLogin {
  /** Whether a join rule admits operators. */
  readonly isOpen: () => boolean
  readonly find: (path: string) => RequestResponder | undefined
}

/** Returns the operator that has used this JWT before. Each command of a job sends its JWT again. */
function findSameJob({ operators, rights }: ClusterState, rule: string, instance: string): NodeId | undefined {
  const same = listOperators(operators).filter(({ operatorId }) => jobOf(rights, operatorId)?.instance === instance)
  if (same.some(({ eviction }) => eviction !== null))
    throw new JoinRefusal('banned', 'an operator has removed this job')
  return same.find(({ operatorId }) => jobOf(rights, operatorId)?.rule === rule)?.operatorId
}

/** Refuses a JWT or pod whose node an operator has removed. The ban of a pod ends with its rule. */
function checkNodeNotBanned({ joinRules, membership }: ClusterState, instance: string, isPod: boolean): void {
  const used = lookUpEntry(joinRules.instances, jwtBanIdOf(instance)) ?? lookUpEntry(joinRules.instances, instance)
  if (used === null) return
  if (isPod ? used.bannedBy !== undefined : evictionOf(membership, used.nodeId)?.reason === REMOVAL_REASONS.byOperator)
    throw new JoinRefusal('banned', 'an operator has removed the node of this JWT or pod')
}

/** Returns the jobs that make room for a new one: the expired ones, and the oldest ones of a full rule. */
function listJobsToForget(state: ClusterState, rule: JoinRule, now: number): readonly NodeId[] {
  const all = listJobs(state)
  const expired = new Set(all.filter((job) => listValidCertificates(state, job, now).length === 0))
  const own = listJobs(state, rule.name).filter((job) => !expired.has(job))
  const surplus = Math.max(own.length + 1 - rule.maxNodes, all.length - expired.size >= MAX_JOBS ? 1 : 0)
  return [...expired, ...own.slice(0, surplus)].map(({ operatorId }) => operatorId)
}

/** Gives the identity of an operator to a CI job whose JWT fits a join rule. */
export function createJobLogin(context: Pick<OperationContext, 'rootSigner'> & RuleCheckOptions): JobLogin {
  const { store, now } = context
  const { verify, announcingRefusal } = createRuleCheck(context)
  const logIn = async (request: LoginRequest): Promise<OperatorIdentityAnswer> => {
    const csr = parseCsr(request.csr)
    await store.upToDate()
    const rule = requireJoinRule(store.state(), request.rule, 'operator')
    const { subject, instance, isPod, run, details } = await verify(request.jwt, rule)
    const name = subject.slice(0, MAX_OPERATOR_NAME_LENGTH)
    const operatorId = findSameJob(store.state(), rule.name, instance) ?? parseNodeId(createId(systemRandom))
    const certificate = await signOperatorRequest(context, csr, { operatorId, lifetimeMs: JOB_LIFETIME_MS })
    const rights = rightsOfRule(rule)
    const limit = { operatorId, rights, job: { rule: rule.name, instance, ...run } }
    const by = { kind: 'operator', name, id: operatorId, serial: certificate.serial, ...run } as const
    const outcome = { isOvertaken: false }
    const after = await store.commit((state) => {
      checkRuleUnchanged(state, rule)
      const same = findSameJob(state, rule.name, instance)
      // A job that is an operator already may remove its own node, and go on.
      if (same === undefined) checkNodeNotBanned(state, instance, isPod)
      // One JWT must give one operator, or the removal of a job would leave a second one.
      outcome.isOvertaken = (same ?? operatorId) !== operatorId
      if (outcome.isOvertaken) return []
      const operatorIds = same === undefined ? listJobsToForget(state, rule, now()) : []
      return [
        { part: 'operators', command: { type: 'forget', operatorIds } },
        ...buildIssueCommands({ operatorId, name, rights }, certificate, now()),
        { part: 'rights', command: { type: 'operator-limited', ...limit } },
        // Each command of a job logs in again. Records of all these logins would push the changes out of the trail.
        ...(same === undefined
          ? [buildAuditCommand(by, 'operator/join', now(), [{ kind: 'operator', id: operatorId, ...details }])]
          : []),
      ]
    })
    return outcome.isOvertaken ? await logIn(request) : toIdentityAnswer(after, operatorId, certificate)
  }
  const answerCluster: RequestResponder = () => {
    const founded = requireFoundedAuthority(store.state())
    return { clusterId: founded.clusterId, bundles: joinBundlesOf(founded, now()) }
  }
  const answerLogin: RequestResponder = async (sent) => {
    const request = decodeRequest(LOGIN, sent)
    return await announcingRefusal(request.rule, async () => await logIn(request)).catch((error: unknown) => {
      // The reason would show the claims of the rule to a stranger.
      if (!(error instanceof JoinRefusal)) throw error
      throw new SwarmError(
        'JOIN_JWT_REJECTED',
        "the manager has refused the JWT; the manager's event join-refused has the reason",
      )
    })
  }
  return {
    isOpen: () => [...valuesOfMap(store.state().joinRules.rules)].some(({ operator }) => operator),
    find: (path) => (path === LOGIN.path ? answerLogin : path === JOB_LOGIN_PATHS.cluster ? answerCluster : undefined),
  }
}
