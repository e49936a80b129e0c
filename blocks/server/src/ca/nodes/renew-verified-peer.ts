// Renews a peer, which is a node that has shown a valid certificate over TLS. The CA also compares that certificate
// with its record of the node:
//
// - Normally it only reports a difference, because a restore of the CA causes one too.
// - After the key of a root has leaked, its thief can forge certificates. Such a root is called exposed. The CA then
//   renews only a peer that the record proves.

import { equalBytes, formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import { checkProof } from '@leastwise/identity/cluster/node-rules.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { isSerialEvicted } from '@leastwise/membership/eviction/eviction-set.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { recordedCertificateOf } from '@leastwise/membership/membership/older-data.ts'
import { superseded } from '@leastwise/membership/recovery/returning-node.ts'
import { confirmsRoot, isConfirmation } from '@leastwise/protocol/root-confirmation.ts'
import type { Emit } from '@leastwise/storage/block/block-events.ts'
import type { CaGrant } from '../arguments/ca-types.ts'
import type { CaState, CaTimes } from '../state/events.ts'
import { distrustsOldRoot, hasCurrentIssuer, isExposed, targetOf } from '../state/rotation.ts'
import type { SignRenewal } from './certify-renewal.ts'
import { isRemembered } from './decide-nodes.ts'

type Peer = CaGrant & Partial<Pick<PeerIdentity, 'fingerprint' | 'serial'>>

export type RenewPeer = (csr: Csr, peer: Peer) => Promise<string>

/**
 * What the record of a node says about a request.
 *
 * - `ordinary`: nothing is unusual, or the CA has nothing to compare.
 * - `confirmation`: the machine only says that it uses the new root of a rotation. It ignores the response, so it gets
 *   its last certificate again. A new one would make it look like a copy.
 * - `copy`: the node has replaced the peer's certificate, and the peer asks for another key than the node has now. So
 *   an old copy of the node's disk is running.
 * - `unrecorded`: the peer's certificate was lost in a restore, or was signed elsewhere with the key of a root.
 */
type Verdict = 'ordinary' | 'confirmation' | 'copy' | 'unrecorded'

interface Findings {
  /** The peer has the node's last certificate, or asks for its key, as after a lost response. */
  readonly isProven: boolean
  readonly verdict: Verdict
}

const NOTHING_FOUND: Findings = { isProven: false, verdict: 'ordinary' }

/**
 * Whether the CA has issued this serial number before. The evictions count too: a change of role moves a node's
 * certificates there, and newer certificates push older ones there.
 */
function isEarlierCertificate(state: CaState, node: NodeRecord, serial: string, { trustedTime }: CaTimes): boolean {
  const isInRecord = node.certificates.some((certificate) => certificate.serial === serial)
  return isInRecord || isSerialEvicted(state.book.set, serial, trustedTime)
}

/** Whether the request only confirms a root, and so needs no new certificate. */
function isOnlyConfirmation(state: CaState, node: NodeRecord, csr: Csr): boolean {
  if (!isConfirmation(csr)) return false
  if (hasCurrentIssuer(state, node)) return true
  // It may be a late confirmation from an earlier rotation.
  return !confirmsRoot(csr, targetOf(state)?.rootId ?? '')
}

function compareWithRecord(state: CaState, { nodeId, serial, fingerprint }: Peer, csr: Csr, times: CaTimes): Findings {
  const node = nodeOf(state.members, nodeId)
  // A peer without a serial number is a grant that the application has written itself. It names no certificate.
  if (node === null || !isRemembered(node, times))
    return serial === undefined ? NOTHING_FOUND : { isProven: false, verdict: 'unrecorded' }
  const lastCertificate = recordedCertificateOf(node)
  if (lastCertificate === undefined) return NOTHING_FOUND

  const asksForLastKey = equalBytes(lastCertificate.publicKey, csr.publicKey)
  // A serial number is public, so only the fingerprint proves a certificate.
  const showsLastCertificate = fingerprint === formatHex(systemDigest.sha256(lastCertificate.der))
  const isProven = showsLastCertificate || asksForLastKey
  if (serial === undefined) return { isProven, verdict: 'ordinary' }

  const hasLastSerial = serial === node.serial
  // A grant that the application has put together may have the serial number without the fingerprint.
  const fitsLastCertificate = showsLastCertificate || fingerprint === undefined
  const isRecorded = hasLastSerial ? fitsLastCertificate : isEarlierCertificate(state, node, serial, times)
  if (!isRecorded) return { isProven, verdict: 'unrecorded' }
  if (isOnlyConfirmation(state, node, csr)) return { isProven, verdict: 'confirmation' }

  // If the last certificate was issued while the clocks were ahead, it is not valid yet. The node then rightly goes
  // back to its previous one.
  const hasLastCertificateBegun = lastCertificate.notBefore <= times.now
  const isCopy = !hasLastSerial && hasLastCertificateBegun && !asksForLastKey
  return { isProven, verdict: isCopy ? 'copy' : 'ordinary' }
}

/** Whether the node's last certificate may be from the root whose key has leaked. */
function hasExposedRoot(state: CaState, node: NodeRecord, { trustedTime }: CaTimes): boolean {
  if (isExposed(state) && !hasCurrentIssuer(state, node)) return true
  // The rotation has ended only when each node had a certificate of the new root, or had expired. So only an expired
  // certificate can still be from the old root.
  return (node.notAfter ?? 0) < trustedTime
}

/** Refuses each peer that may have got its certificate from the thief of the old root's key. */
function checkProven(state: CaState, nodeId: string, { isProven, verdict }: Findings, times: CaTimes): void {
  const node = nodeOf(state.members, nodeId)
  // This does not stop a server with the CA, which does not renew as a peer.
  const isExposedManager = node?.role === 'manager' && hasExposedRoot(state, node, times)
  if (!isExposedManager && verdict === 'copy') throw superseded()
  const advice = 'demote it to a worker with ca.setRole, and promote it again after it has renewed'
  checkProof({ isExposedManager, isProven }, advice)
}

/** While a root is exposed, other requests of a peer need the same proof as its renewal. */
export function checkExposedPeer(state: CaState, peer: Peer, csr: Csr, times: CaTimes): void {
  // The old root is distrusted during the rotation that replaces it, and for a day afterwards.
  if (!distrustsOldRoot(state, times)) return
  const findings = compareWithRecord(state, peer, csr, times)
  checkProven(state, peer.nodeId, findings, times)
}

/** Returns the function that renews a peer, and reports copied and unrecorded certificates. */
export function createRenewPeer(sign: SignRenewal, emit: Emit | undefined): RenewPeer {
  const warnedNodeIds = new Set<string>()
  const reportCopy = (nodeId: string): void => {
    emit?.({ event: 'identity-duplicated', nodeId })
    if (warnedNodeIds.has(nodeId)) return
    warnedNodeIds.add(nodeId)
    emitWarning(
      `the node ${nodeId} has asked to renew a certificate that it had already replaced, so an old copy of its disk is running; unless you have restored that machine, call ca.evict and let the real machine join again`,
      { code: 'LEASTWISE_NODE_COPIED' },
    )
  }
  return async (csr, peer) => {
    let findings = NOTHING_FOUND
    // `sign` runs this check several times. The last run sees the newest state, also that of other processes.
    const check = (state: CaState, times: CaTimes): boolean => {
      findings = compareWithRecord(state, peer, csr, times)
      if (distrustsOldRoot(state, times)) checkProven(state, peer.nodeId, findings, times)
      const getsLastCertificate = findings.verdict === 'confirmation'
      return getsLastCertificate
    }
    try {
      const chain = await sign(csr, peer, { check, isReturning: false })
      if (findings.verdict === 'unrecorded') emit?.({ event: 'certificate-unrecorded', nodeId: peer.nodeId })
      return chain
    } finally {
      // It is also reported after a refusal, because a copy can make the real machine's renewal fail.
      if (findings.verdict === 'copy') reportCopy(peer.nodeId)
    }
  }
}
