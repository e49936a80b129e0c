import { lookUpEntry, valuesOfMap } from '@leastwise/base'
import {
  JOIN_RULE_CERTIFICATE_LIFETIME_MS,
  type NodeAnswer,
  type OverviewAnswer,
  type Warning,
} from '@leastwise/contract'
import { VERSION } from '@leastwise/contract/version'
import { listNodes, listRecoveryClaims, type NodeRecord } from '@leastwise/identity'
import { listSecrets, secretVersions } from '@leastwise/secrets'
import { hasDuplicatedIdentity } from '../../nodes/duplicated-identity.ts'
import { admitsJobsOfStrangers } from '../../nodes/join-rules/github-events.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { currentRootCertificate, requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { joinRuleNodeOf } from '../../state/parts/identity/join-rules.ts'
import { TASK_STATES } from '../../state/parts/task-list.ts'
import { listUnlockedKeyWarnings } from '../../state/unlocked-keys.ts'
import { nodeStateOf, toNodeAnswer } from '../node-answer.ts'
import type { OperationContext } from '../operation-context.ts'
import { buildRootRotationStatus } from '../root-operations.ts'

/**
 * A certificate's renewal is overdue when less than this fraction of its lifetime is left. Nodes normally renew before
 * four fifths of the lifetime have passed.
 */
const LIFETIME_FRACTION_LEFT_WHEN_OVERDUE = 0.2
/**
 * A warning is given when the root's remaining validity is less than this many lifetimes of a node certificate. A
 * certificate cannot be valid longer than its root, so new certificates will soon get shorter lifetimes.
 */
const ROOT_EXPIRY_WARNING_NODE_LIFETIMES = 2
const MAX_ITEMS_LISTED_PER_WARNING = 3

/** Returns one warning about these items, or none if there are no items. */
function createWarningIfAny(kind: Warning['kind'], all: readonly string[], at?: number): readonly Warning[] {
  if (all.length === 0) return []
  return [
    { kind, count: all.length, some: all.slice(0, MAX_ITEMS_LISTED_PER_WARNING), ...(at === undefined ? {} : { at }) },
  ]
}

/**
 * Returns the names of the secrets that are not in use. A secret counts as used as long as one of its tasks is in the
 * task history, even if the task has ended. So the secret of a nightly job is not reported as unused.
 */
function findUnusedSecrets({ secrets, tasks, grants, services }: ClusterState): readonly string[] {
  const used = new Set<string>()
  for (const task of valuesOfMap(tasks.byId)) for (const { secretId } of task.secrets) used.add(secretId)
  return listSecrets(secrets).flatMap(({ id, name }) =>
    used.has(id) || (lookUpEntry(grants.grants, id) ?? lookUpEntry(services.bySecret, id)) !== null ? [] : [name],
  )
}

const isSecretRotating = (secrets: ClusterState['secrets'], id: string): boolean =>
  secretVersions(secrets, id).some(({ state }) => state === 'next' || state === 'previous')

function collectWarnings(context: OperationContext, nodes: readonly NodeRecord[], now: number): readonly Warning[] {
  const state = context.store.state()
  const { lifetimeMs } = requireFoundedAuthority(state)
  const root = currentRootCertificate(state)
  const renewalLifetimeOf = ({ nodeId, removeAfterMs }: NodeRecord): number | null => {
    if (removeAfterMs === undefined) return lifetimeMs
    // Temporary nodes are expected to disappear. But a connected node of a join rule is late if it gets no valid JWT.
    const isWatched = joinRuleNodeOf(state.joinRules, nodeId) !== null && context.presence.get(nodeId) === 'ready'
    return isWatched ? Math.min(lifetimeMs, JOIN_RULE_CERTIFICATE_LIFETIME_MS) : null
  }
  const ending = nodes
    .flatMap((node) => {
      const [{ nodeId, notAfter }, ms] = [node, renewalLifetimeOf(node)]
      const isLate = ms !== null && notAfter !== null && notAfter < now + ms * LIFETIME_FRACTION_LEFT_WHEN_OVERDUE
      return isLate ? [{ nodeId, notAfter }] : []
    })
    .sort((a, b) => a.notAfter - b.notAfter)
  const undecided = listRecoveryClaims(state.recoveries).filter(({ approvedUntil }) => approvedUntil === null)
  const [duplicated, late] = [true, false].map((wanted) =>
    undecided.flatMap(({ nodeId }) => (hasDuplicatedIdentity(state, nodeId) === wanted ? [nodeId] : [])),
  )
  return [
    ...createWarningIfAny('nodes-duplicated', duplicated ?? []),
    ...listUnlockedKeyWarnings(state),
    ...(root.notAfter < now + lifetimeMs * ROOT_EXPIRY_WARNING_NODE_LIFETIMES
      ? createWarningIfAny('root-ending', [''], root.notAfter)
      : []),
    ...createWarningIfAny(
      'certificates-ending',
      ending.map(({ nodeId }) => nodeId),
      ending[0]?.notAfter,
    ),
    ...createWarningIfAny(
      'join-rules-open',
      [...valuesOfMap(state.joinRules.rules)].filter(admitsJobsOfStrangers).map(({ name }) => name),
    ),
    ...createWarningIfAny('nodes-waiting', late ?? []),
    ...createWarningIfAny(
      'secrets-rotating',
      listSecrets(state.secrets).flatMap(({ id, name }) => (isSecretRotating(state.secrets, id) ? [name] : [])),
    ),
    ...createWarningIfAny('secrets-unused', findUnusedSecrets(state)),
  ]
}

/**
 * Returns a warning if the log is unreachable. The command line of release 0.2 can show this problem only as a warning,
 * and cannot show other health conditions.
 */
async function buildUnreachableLogWarnings({
  conditions,
}: Pick<OperationContext, 'conditions'>): Promise<readonly Warning[]> {
  if (await conditions.checkLog()) return []
  const log = conditions.list().filter(({ kind }) => kind === 'log-unreachable')
  return createWarningIfAny(
    'log-unreachable',
    log.map(({ code, reason }) => code ?? reason ?? ''),
  )
}

/** The current overview, with warnings if the log is unreachable or certificates cannot be signed. */
export async function buildOverviewWithLiveWarnings(context: OperationContext): Promise<OverviewAnswer> {
  const log = await buildUnreachableLogWarnings(context)
  const { requests: count, code } = context.issuing.putOff()
  const signing: readonly Warning[] =
    count === 0 ? [] : [{ kind: 'signing-delayed', count, some: code === null ? [] : [code] }]
  const overview = buildOverview(context)
  return { ...overview, warnings: [...log, ...signing, ...overview.warnings] }
}

function countTasks({ tasks }: ClusterState): NonNullable<OverviewAnswer['tasks']> {
  const counts = new Map(TASK_STATES.map((state) => [state, 0]))
  for (const { state } of valuesOfMap(tasks.byId)) counts.set(state, (counts.get(state) ?? 0) + 1)
  return [...counts].flatMap(([state, count]) => (count === 0 ? [] : [{ state, count }]))
}

function describeManager(context: OperationContext, node: NodeRecord): OverviewAnswer['managers'][number] {
  const version = node.nodeId === context.nodeId ? VERSION : context.presence.versionOf(node.nodeId)
  return {
    ...toNodeAnswer(context, node),
    address: context.store.state().managers.get(node.nodeId)?.address ?? null,
    ...(version === null ? {} : { version }),
  }
}

/** An overview of the whole cluster, according to this manager's state. */
export function buildOverview(context: OperationContext): OverviewAnswer {
  const state = context.store.state()
  const now = context.now()
  const nodes = listNodes(state.membership)
  const workers = new Map<string, { zone: string | null; state: NodeAnswer['state']; count: number }>()
  for (const { nodeId, role, zone = null } of nodes) {
    if (role !== 'worker') continue
    const nodeState = nodeStateOf(context, nodeId)
    // Workers without a zone sort last.
    const key = `${zone ?? '~'} ${nodeState}`
    const group = workers.get(key)
    if (group === undefined) workers.set(key, { zone, state: nodeState, count: 1 })
    else group.count += 1
  }
  const rotation = buildRootRotationStatus(context)
  return {
    at: now,
    warnings: collectWarnings(context, nodes, now),
    rotation: rotation.phase === 'idle' ? null : rotation,
    managers: nodes.filter(({ role }) => role === 'manager').map((node) => describeManager(context, node)),
    tasks: countTasks(state),
    workers: [...workers].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, group]) => group),
  }
}
