// Renews a node that has shown a valid certificate, and compares that certificate with the CA's record of the node.
// A difference is normally only reported, because a restore causes it too. After the key of a root has leaked, its thief
// can forge certificates. Such a root is called exposed. The CA then renews only a peer that its record proves.
//
// A confirmation is a request by which a machine only says that it uses the new root of a rotation.

import { equalBytes, formatHex } from '@leastwise/base'
import { type Emit, emitWarning, systemDigest } from '@leastwise/base/node'
import { IdentityError } from '../../../errors.ts'
import { isSerialEvicted } from '../../../eviction/eviction-set.ts'
import { nodeOf } from '../../../membership/membership-state.ts'
import type { NodeRecord } from '../../../membership/node-record.ts'
import { superseded } from '../../../recovery/returning-node.ts'
import type { Csr } from '../../../request/csr.ts'
import { parseCertificateChain } from '../../../verifying/chain.ts'
import type { PeerIdentity } from '../../../verifying/verify.ts'
import { confirmsRoot, isConfirmation } from '../root-confirmation.ts'
import type { CaState, CaTimes } from './ca-events.ts'
import { isRemembered } from './ca-nodes.ts'
import { distrustsOldRoot, hasCurrentIssuer, isExposed, targetOf } from './ca-rotation.ts'
import type { Sign } from './ca-sign.ts'
import type { CaGrant } from './ca-types.ts'

type Peer = CaGrant & Partial<Pick<PeerIdentity, 'fingerprint' | 'serial'>>

export type RenewPeer = (csr: Csr, peer: Peer) => Promise<string>

/** What the record of a node says about a peer. */
interface Findings {
  /** The peer has the node's last certificate, or asks for its key, as after a lost response. */
  readonly isProven: boolean
  /** The certificate was lost in a restore, or was signed elsewhere with the key of a root. */
  readonly isUnrecorded?: boolean
  /** The node has replaced this certificate, and the peer asks for another key than the last one. */
  readonly isCopy?: boolean
  /** A machine ignores the response to a confirmation. A new certificate there would make it look like a copy. */
  readonly getsLastCertificate?: boolean
}

/** A change of role moves a node's certificates into the evictions, and newer certificates push older ones there. */
function isEarlierCertificate(state: CaState, node: NodeRecord, serial: string, { past }: CaTimes): boolean {
  const isInRecord = node.certificates.some((certificate) => certificate.serial === serial)
  return isInRecord || isSerialEvicted(state.book.set, serial, past)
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
  if (node === null || !isRemembered(node, times)) return { isProven: false, isUnrecorded: serial !== undefined }
  // Release 0.4 has stored no chain.
  const chain = node.certificate ?? ''
  const [lastCertificate] = chain === '' ? [] : parseCertificateChain(chain)
  if (lastCertificate === undefined) return { isProven: false }
  const asksForLastKey = equalBytes(lastCertificate.publicKey, csr.publicKey)
  // A serial number is public, so it proves nothing.
  const showsLastCertificate = fingerprint === formatHex(systemDigest.sha256(lastCertificate.der))
  const isProven = showsLastCertificate || asksForLastKey
  // A grant that the host has written itself names no certificate.
  if (serial === undefined) return { isProven }

  const hasLastSerial = serial === node.serial
  const fitsLastCertificate = showsLastCertificate || fingerprint === undefined
  const isRecorded = hasLastSerial ? fitsLastCertificate : isEarlierCertificate(state, node, serial, times)
  if (!isRecorded) return { isProven, isUnrecorded: true }

  const getsLastCertificate = isOnlyConfirmation(state, node, csr)
  // A node goes back to its previous certificate if the last one is from a time at which the clocks were ahead.
  const showsReplacedCertificate = !hasLastSerial && lastCertificate.notBefore <= times.now
  const isCopy = showsReplacedCertificate && !asksForLastKey && !getsLastCertificate
  return { isProven, getsLastCertificate, isCopy }
}

/** Whether the node's last certificate may be from the root whose key has leaked. */
function hasExposedRoot(state: CaState, node: NodeRecord, { past }: CaTimes): boolean {
  if (isExposed(state) && !hasCurrentIssuer(state, node)) return true
  // The rotation ends only when each node has a certificate of the new root, or has expired.
  return (node.notAfter ?? 0) < past
}

/** Refuses each peer that may have got its certificate from the thief of the old root's key. */
function checkProven(state: CaState, nodeId: string, { isProven, isCopy }: Findings, times: CaTimes): void {
  const node = nodeOf(state.members, nodeId)
  // The thief of a server has the key of its identity too. A process with the CA does not renew as a peer.
  if (node?.role === 'manager' && hasExposedRoot(state, node, times))
    throw new IdentityError(
      'PEER_WRONG_ROLE',
      'a manager cannot renew a certificate from a compromised root; demote it to a worker with ca.setRole, and promote it again after it has renewed',
    )
  if (isCopy === true) throw superseded()
  if (!isProven)
    throw new IdentityError(
      'NODE_UNKNOWN',
      'the root is compromised, and the CA has no record of this certificate; join with a token',
    )
}

/** Applies the check of a renewal under an exposed root to another request. */
export function checkExposedPeer(state: CaState, peer: Peer, csr: Csr, times: CaTimes): void {
  if (!distrustsOldRoot(state, times)) return
  const findings = compareWithRecord(state, peer, csr, times)
  checkProven(state, peer.nodeId, findings, times)
}

/** Returns the function that renews a peer, and reports copied and unrecorded certificates. */
export function createRenewPeer(sign: Sign, emit: Emit | undefined): RenewPeer {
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
    let findings: Findings = { isProven: false }
    try {
      // The last check sees the newest state, also the certificates of other processes.
      const chain = await sign(csr, peer, (state, times) => {
        findings = compareWithRecord(state, peer, csr, times)
        if (distrustsOldRoot(state, times)) checkProven(state, peer.nodeId, findings, times)
        return findings.getsLastCertificate
      })
      if (findings.isUnrecorded === true) emit?.({ event: 'certificate-unrecorded', nodeId: peer.nodeId })
      return chain
    } finally {
      // A copy can make the real machine's renewal fail.
      if (findings.isCopy === true) reportCopy(peer.nodeId)
    }
  }
}
