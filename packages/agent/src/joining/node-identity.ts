import { createHash } from 'node:crypto'
import { ClusterError, certificateSerialOf, errorCodeOf, formatAddress } from '@leastwise/contract'
import { systemRandom } from '@leastwise/identity/node'
import { createJoinTokenWithZeroSecret, jwtOwnerOf, restrictLinksToSignedManagers } from '@leastwise/peer'
import type { NodeCredentials } from '@leastwise/swarm'
import { createPendingKey, type JoinOptions, joinCluster, type PendingKey } from '@leastwise/swarm/node'
import { TokenError } from '@leastwise/tokens'
import type { NodeSettings, RejoinTarget } from '../settings/node-settings.ts'
import { createRuleJoin, type RuleJoinOptions } from '../settings/rule-join.ts'
import { type MatchContext, matchIdentity, type RuleJoinRecord } from './identity-match.ts'

/** The place in which a node keeps its identity: its data directory, or the memory of a testbed. */
export interface IdentityStore {
  readonly load: () => Promise<NodeCredentials | null>
  readonly save: (credentials: NodeCredentials) => Promise<void>
  /** The key of a join that a manager may have granted. */
  readonly loadJoiningKey: () => Promise<PendingKey | null>
  /** Null deletes the key. */
  readonly saveJoiningKey: (key: PendingKey | null) => Promise<void>
  readonly loadRecord: () => RuleJoinRecord | null
  readonly saveRecord: (record: RuleJoinRecord) => Promise<void>
  /** Deletes the state that belongs to the stored identity, such as the history of its tasks. */
  readonly deleteState: () => Promise<void>
}

export interface IdentityContext extends MatchContext {
  readonly store: IdentityStore
}

export const formatManagerAddresses = ([first, ...others]: NodeSettings['managers']): readonly [
  string,
  ...string[],
] => [formatAddress(first), ...others.map(formatAddress)]

interface JoinRequest extends Pick<JoinOptions, 'addresses' | 'signal' | 'token'> {
  /** If set, a JWT is sent only if it has this owner. */
  readonly owner?: string | undefined
  /** Called after the manager has granted the join, and before the new identity is saved. */
  readonly beforeSave?: () => Promise<void>
}

/** Prepares a join by a rule. `record` returns what to remember after that join. */
function prepareRuleJoin({ store, clock }: IdentityContext, join: RuleJoinOptions, key: PendingKey, wanted?: string) {
  const earlier = store.loadRecord()
  // The first secret is derived from the joining key. So the secret stays the same if a crash repeats that join.
  const secret =
    earlier?.secret ?? createHash('sha256').update('leastwise rejoin secret').update(key.privateKey).digest('base64url')
  const { rule, jwt: obtain } = createRuleJoin(join, clock)
  let owner = ''
  const jwt: typeof obtain = async (...given) => {
    const text = await obtain(...given)
    owner = jwtOwnerOf(text)
    if ((wanted ?? owner) === owner) return text
    throw new ClusterError('JOIN_RULE_MISMATCH', 'the JWT now has another subject or pod; start the node again')
  }
  return {
    byRule: { rule, jwt, rejoinSecret: secret, formerNodeId: earlier?.nodeId ?? '' },
    record: (nodeId: string): RuleJoinRecord => ({ nodeId, rule, owner, secret }),
  }
}

/** The usual message of `CA_DIGEST_MISMATCH` assumes a join token. */
const explainForRule = (cause: unknown): unknown =>
  errorCodeOf(cause) === 'CA_DIGEST_MISMATCH'
    ? new TokenError(
        'CA_DIGEST_MISMATCH',
        'the digest is that of another cluster, or the root was replaced; check the address, or copy the digest from join-rule ls',
        { cause },
      )
    : cause

/** Joins, and saves the new identity. An earlier identity stays in the store if the join fails. */
async function joinAndSave(context: IdentityContext, request: JoinRequest): Promise<NodeCredentials> {
  const { store, settings, clock, policy } = context
  const { announce, findManagers, join, openLink, waitForManagerMs } = settings
  const { addresses, token, signal } = request
  // The key is saved so that the manager recognizes the node at the next attempt. The request may be waiting for a CA
  // that is unavailable, and a retry must not use a single-use token a second time.
  const earlierKey = await store.loadJoiningKey()
  const key = earlierKey ?? (await createPendingKey())
  const ruleJoin = join === undefined ? null : prepareRuleJoin(context, join, key, request.owner)
  await store.saveJoiningKey(key)
  let isSent = false
  const pendingKey = {
    ...key,
    get csr() {
      isSent = true
      return key.csr
    },
  }
  const credentials = await joinCluster({
    addresses,
    waitForManagerMs,
    findManagers,
    token,
    ...(ruleJoin === null ? {} : { byRule: ruleJoin.byRule }),
    pendingKey,
    clock,
    random: systemRandom,
    onFailed: (failure) => {
      announce({ event: 'join-failed', ...failure })
    },
    signal,
    ...restrictLinksToSignedManagers(policy, openLink),
  }).catch(async (error: unknown) => {
    const mayWait = isSent && (signal.aborted || errorCodeOf(error) === 'MANAGER_REFUSED')
    // The key is kept if the manager may have granted a join by rule. Each pod can have only one node. After a granted
    // request, the pod can join only with this key until that node is removed.
    const mayBeGranted =
      ruleJoin !== null && (earlierKey !== null || (isSent && errorCodeOf(error) !== 'JOIN_JWT_REJECTED'))
    if (!mayWait && !mayBeGranted) await store.saveJoiningKey(null)
    throw ruleJoin === null ? error : explainForRule(error)
  })
  const { nodeId, clusterId, role, notBefore, notAfter } = credentials
  await request.beforeSave?.()
  if (ruleJoin !== null) await store.saveRecord(ruleJoin.record(nodeId))
  await store.save(credentials)
  await store.saveJoiningKey(null)
  announce({ event: 'joined', nodeId, clusterId, role, serial: certificateSerialOf(credentials), notBefore, notAfter })
  return credentials
}

async function mayUseIdentity(context: IdentityContext, kept: NodeCredentials): Promise<boolean> {
  const { store, settings, clock } = context
  // A node of a join rule cannot recover an expired certificate.
  if (settings.join !== undefined && kept.temporary === true && clock.now() > kept.notAfter) return false
  const match = await matchIdentity(context, kept, store.loadRecord())
  if (match === 'unknown') settings.onIdentityUnchecked?.()
  return match !== 'differs'
}

/** Returns the stored identity. Joins if there is none, or if the stored one does not match the node's options. */
export async function loadIdentityOrJoin(context: IdentityContext): Promise<NodeCredentials> {
  const { store, settings } = context
  const kept = await store.load()
  if (kept !== null && (await mayUseIdentity(context, kept))) return kept
  return await joinAndSave(context, {
    addresses: formatManagerAddresses(settings.managers),
    token: await settings.token.obtain(settings.signal),
    signal: settings.signal,
    ...(kept === null ? {} : { beforeSave: store.deleteState }),
  })
}

/** Gets a new identity for a running node of a join rule. The JWT must have the same owner as before. */
export const joinAgain = async (
  context: IdentityContext,
  { address, cluster, signal }: RejoinTarget,
): Promise<NodeCredentials> =>
  await joinAndSave(context, {
    addresses: [address],
    token: createJoinTokenWithZeroSecret(cluster),
    signal,
    owner: context.store.loadRecord()?.owner,
  })
