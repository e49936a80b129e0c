import { createHash } from 'node:crypto'
import { createSerialQueue } from '@leastwise/base'
import { evictNode } from '@leastwise/contract'
import {
  type Certificate,
  IdentityError,
  isEvicted,
  isNodeEvicted,
  isSerialEvicted,
  type NodeEviction,
  nodeOf,
  operatorWithId,
  parseCertificateChain,
  parseNodeSubject,
  readListedRemovals,
} from '@leastwise/identity/internal'
import { systemVerifier } from '@leastwise/identity/node/internal'
import { certificateFingerprint } from '../../ca/issuing/fingerprint.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { buildEvictionCommands, buildUnknownEvictionCommand } from '../../state/eviction-commands.ts'
import { lastRestoreTimeOf } from '../../state/last-restore.ts'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import type { PresenceTracker } from '../../state/presence-tracker.ts'
import type { DetectRollback } from '../detect-rollback.ts'
import { verifyUnrecordedChain } from './newer-certificate.ts'

/** The reason of an eviction that the manager has learnt from its nodes. */
export const LEARNT_EVICTION_REASON = 'removed after the backup, as nodes have reported'

const EVICTIONS_PER_COMMIT = 100
const RETRY_MS = 5000
/** Thousands of nodes offer the same lists. So the digests of this many verified lists are remembered. */
const MAX_REMEMBERED_LISTS = 10_000

/** Receives the signed lists that a node has kept, the newest first. It never rejects. */
export type LearnEvictions = (lists: readonly Uint8Array[]) => Promise<void>

interface LearnerParts extends Pick<ManagerComponents, 'clusterId' | 'now' | 'sleep' | 'store'> {
  readonly presence: Pick<PresenceTracker, 'fleet'>
  readonly detectRollback: DetectRollback
  readonly signal: AbortSignal
}

/** Whether a node or an operator is missing in the log's evictions. */
const isUnremoved = ({ membership, evictions }: ClusterState, id: string, now: number): boolean =>
  !isEvicted(membership, id) && !isNodeEvicted(evictions.set, id, now)

/** Lists the ids that nodes have reported as removed, and that are left for an operator. */
export const listReportedRemovals = (
  state: ClusterState,
  { fleet }: Pick<PresenceTracker, 'fleet'>,
  now: number,
): readonly string[] => [...fleet.removed()].filter((id) => isUnremoved(state, id, now))

const isKnown = (state: ClusterState, id: string): boolean =>
  (nodeOf(state.membership, id) ?? operatorWithId(state.operators, id)) !== null

/** The removal of a manager or an operator has further effects, so an operator decides on it. */
const mayRemove = (state: ClusterState, id: string): boolean =>
  nodeOf(state.membership, id)?.role === 'worker' || !isKnown(state, id)

/** Whether the log accepts this certificate for a manager. */
function isRecordedManager(state: ClusterState, signer: Certificate, now: number): boolean {
  const node = nodeOf(state.membership, parseNodeSubject(signer.subject).nodeId)
  if (node?.role !== 'manager' || isSerialEvicted(state.evictions.set, signer.serial, now)) return false
  const fingerprint = certificateFingerprint(signer)
  // A record of release 0.1 has no fingerprints.
  const recorded = node.certificate === null ? undefined : parseCertificateChain(node.certificate)[0]
  return (
    node.accepted?.some((one) => one.fingerprint === fingerprint && one.roleEpoch === node.roleEpoch) === true ||
    (recorded !== undefined && node.status === 'issued' && certificateFingerprint(recorded) === fingerprint)
  )
}

function buildLearntEvictionCommands(
  state: ClusterState,
  ids: readonly string[],
  now: number,
): readonly ClusterCommand[] {
  const commands = ids
    .filter((id) => isUnremoved(state, id, now) && mayRemove(state, id))
    .flatMap((id) =>
      isKnown(state, id)
        ? buildEvictionCommands(state, id, LEARNT_EVICTION_REASON, now)
        : buildUnknownEvictionCommand(state, id, LEARNT_EVICTION_REASON, now),
    )
  return commands.length === 0 ? [] : [...commands, buildAuditCommand({ kind: 'manager' }, evictNode.path, now)]
}

/**
 * Lets a restored manager learn the evictions that it has lost. Evictions only add, so a list counts whatever its
 * number or expiry. It counts only if the log accepts its signer as a manager, because a stolen root key must not
 * remove the fleet. A list of a manager with an unrecorded certificate is only reported to the operator.
 */
export function createEvictionLearner(parts: LearnerParts): LearnEvictions {
  const { store, clusterId, presence, now, sleep, detectRollback, signal } = parts
  const seen = new Set<string>()
  const inTurn = createSerialQueue()

  /** Returns null for a list that no manager of this cluster has signed. */
  const verify = async (list: Uint8Array) => {
    const listed = readListedRemovals(list)
    const chain = listed.clusterId === clusterId ? await listed.provenSigner(systemVerifier) : null
    if (chain?.[0] === undefined) return null
    const [state, at] = [store.state(), now()]
    // The log has dropped an eviction that has ended.
    const isNews = ({ nodeId, until }: NodeEviction): boolean =>
      isUnremoved(state, nodeId, at) && (until > at || isKnown(state, nodeId))
    const news = listed.removals.filter(isNews)
    if (isRecordedManager(state, chain[0], at)) return { news, isTrusted: true }
    const signer = await verifyUnrecordedChain(state, chain, { clusterId, now: at })
    if (signer?.role !== 'manager') return null
    const isRetired = !isUnremoved(state, signer.nodeId, at) || isSerialEvicted(state.evictions.set, signer.serial, at)
    return { news: isRetired ? [] : news, isTrusted: false }
  }

  const evict = async (ids: readonly string[]): Promise<void> => {
    for (let at = 0; at < ids.length; at += EVICTIONS_PER_COMMIT)
      await store.commit((state) => buildLearntEvictionCommands(state, ids.slice(at, at + EVICTIONS_PER_COMMIT), now()))
  }
  /** While the log takes no writes, `status` names the nodes, and they cannot return. */
  const evictLater = async (ids: readonly string[]): Promise<void> => {
    presence.fleet.addRemoved(ids)
    for (let isDone = false; !isDone; ) {
      await sleep(RETRY_MS, { signal })
      isDone = await evict(ids).then(
        () => true,
        () => false,
      )
    }
  }

  const learn: LearnEvictions = async (lists) => {
    const trusted: NodeEviction[] = []
    for (const list of lists) {
      const digest = createHash('sha256').update(list).digest('base64')
      if (seen.has(digest)) continue
      const result = await verify(list).catch((error: unknown) => {
        if (error instanceof IdentityError) return null
        throw error
      })
      // So a request with forged lists costs one verification. An honest node has only older lists behind this one.
      if (result === null) break
      if (seen.size >= MAX_REMEMBERED_LISTS) seen.clear()
      seen.add(digest)
      const { news, isTrusted } = result
      const counts = ({ nodeId }: NodeEviction): boolean => isTrusted && mayRemove(store.state(), nodeId)
      presence.fleet.addRemoved(news.filter((one) => !counts(one)).map(({ nodeId }) => nodeId))
      for (const one of news) if (counts(one)) trusted.push(one)
    }
    if (trusted.length === 0) return
    await detectRollback((state) =>
      trusted.some(({ nodeId, at }) => at > lastRestoreTimeOf(state) && isUnremoved(state, nodeId, now())),
    )
    const ids = [...new Set(trusted.map(({ nodeId }) => nodeId))]
    await evict(ids).catch(() => void evictLater(ids).catch(() => undefined))
  }
  return async (lists) => {
    if (lists.length > 0) await inTurn(async () => await learn(lists)).catch(() => undefined)
  }
}
