import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { type ClusterId, parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { isNodeEvicted, isSerialEvicted } from '@leastwise/membership/eviction/eviction-set.ts'
import { isEvicted, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { operatorWithId } from '@leastwise/membership/operator/operators.ts'
import { readListedRemovals } from '@leastwise/swarm/restored-managers/offered-list.ts'
import { certificateFingerprint } from '../../ca/issuing/fingerprint.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { TOKEN_SPARING_REASON } from '../../state/nodes/removal-kinds.ts'
import { lastRestoreTimeOf } from '../../state/restores/last-restore.ts'
import { coversAnnouncedLoss, isOwnEpoch, LIST_PRECISION_MS } from '../../state/restores/restore-marks.ts'
import type { ManagerStarts } from './manager-starts.ts'
import { verifyUnrecordedChain } from './newer-certificate.ts'

/** A removal that a node has reported, and that the log lacks. */
export interface RemovalReport {
  readonly nodeId: string
  readonly at: number
  /** The removal is no sign that a token for one use was stolen. */
  readonly sparesTokens?: boolean
  /** `watch` only names the id, until the manager's clock jumps forward. */
  readonly action: 'evict' | 'name' | 'suspend' | 'watch'
}

/** What is known about a signed list. */
export interface ListEvidence {
  /** The log accepts the signer's certificate for a manager. */
  readonly isRecorded: boolean
  /** The reporter has proven an identity of the log. */
  readonly isFromMember: boolean
  /** The list is not from a copy that was restored elsewhere. */
  readonly isOwn: boolean
}

export interface ListView {
  readonly state: ClusterState
  readonly clusterId: ClusterId
  readonly starts: Pick<ManagerStarts, 'hasMissed'>
  readonly now: number
}

/** Whether a node or an operator is missing in the log's evictions. */
export const isUnremoved = ({ membership, evictions }: ClusterState, id: string, now: number): boolean =>
  !isEvicted(membership, id) && !isNodeEvicted(evictions.set, id, now)

export const isKnownId = (state: ClusterState, id: string): boolean =>
  (nodeOf(state.membership, id) ?? operatorWithId(state.operators, id)) !== null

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

/** The thief of a root key can forge both the signer and the reporter. */
const mayAct = ({ isRecorded, isFromMember }: ListEvidence): boolean => isRecorded || isFromMember

/** An eviction is final. Any worker can cause a detected rollback, so only an announced restore may lead to one. */
const mayEvict = ({ state }: ListView, { isRecorded, isOwn }: ListEvidence, at: number): boolean =>
  isRecorded && isOwn && coversAnnouncedLoss(state, at)

/** A manager has lost nothing while it ran. After a snapshot with memory, its clock may still be before the removal. */
const maySuspend = ({ starts, now }: ListView, { isRecorded }: ListEvidence, at: number): boolean =>
  starts.hasMissed(at) || (isRecorded && at > now + LIST_PRECISION_MS)

/** Decides what follows from a removal at this time. A member can visit a test copy too, so its report proves little. */
export function chooseAction(view: ListView, evidence: ListEvidence, at: number): RemovalReport['action'] {
  if (!mayAct(evidence)) return 'name'
  if (mayEvict(view, evidence, at)) return 'evict'
  if (coversAnnouncedLoss(view.state, at)) return 'suspend'
  if (!evidence.isOwn) return 'name'
  return maySuspend(view, evidence, at) ? 'suspend' : 'watch'
}

const mayHaveSigned = ({ state, now }: ListView, { nodeId, serial }: { nodeId: string; serial: string }): boolean =>
  isUnremoved(state, nodeId, now) && !isSerialEvicted(state.evictions.set, serial, now)

/**
 * Returns the removals of a list that the log lacks, or null if no manager of this cluster has signed the list.
 *
 * @throws IdentityError for a malformed list.
 */
export async function readRemovalReports(
  view: ListView,
  list: Uint8Array,
  isFromMember: boolean,
): Promise<readonly RemovalReport[] | null> {
  const { state, now } = view
  const listed = readListedRemovals(list)
  if (listed.clusterId !== view.clusterId) return null
  const chain = await listed.provenSigner(systemVerifier)
  if (chain?.[0] === undefined) return null
  const isRecorded = isRecordedManager(state, chain[0], now)
  if (!isRecorded) {
    const signer = await verifyUnrecordedChain(state, chain, view)
    if (signer?.role !== 'manager') return null
    if (!mayHaveSigned(view, signer)) return []
  }
  const evidence = { isRecorded, isFromMember, isOwn: isOwnEpoch(state, lastRestoreTimeOf({ evictions: listed })) }
  // The log has dropped an eviction that has ended.
  return listed.removals
    .filter(({ nodeId, until }) => isUnremoved(state, nodeId, now) && (until > now || isKnownId(state, nodeId)))
    .map(({ nodeId, at, reason }) => ({
      nodeId,
      at,
      sparesTokens: reason === TOKEN_SPARING_REASON,
      action: chooseAction(view, evidence, at),
    }))
}
