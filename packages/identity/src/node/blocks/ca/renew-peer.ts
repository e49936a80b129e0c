// A renewal by a peer, which the CA compares with its record of that node.

import { equalBytes, formatHex } from '@leastwise/base'
import { type Emit, emitWarning, systemDigest } from '@leastwise/base/node'
import { IdentityError } from '../../../errors.ts'
import { isSerialEvicted } from '../../../eviction/eviction-set.ts'
import { nodeOf } from '../../../membership/membership-state.ts'
import { superseded } from '../../../recovery/prove-recovery.ts'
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
  readonly repeats?: boolean
}

function examine(state: CaState, { nodeId, serial, fingerprint }: Peer, csr: Csr, times: CaTimes): Findings {
  const node = nodeOf(state.members, nodeId)
  if (node === null || !isRemembered(node, times)) return { isProven: false, isUnrecorded: serial !== undefined }
  // Release 0.4 has stored no chain.
  const chain = node.certificate ?? ''
  const [last] = chain === '' ? [] : parseCertificateChain(chain)
  if (last === undefined) return { isProven: false }
  const hasLastKey = equalBytes(last.publicKey, csr.publicKey)
  // A serial number is public, so it proves nothing.
  const isLast = fingerprint === formatHex(systemDigest.sha256(last.der))
  const isProven = isLast || hasLastKey
  if (serial === undefined) return { isProven }
  // A change of role moves a node's certificates into the evictions, and newer certificates push older ones there.
  const isRecorded =
    serial === node.serial
      ? isLast || fingerprint === undefined
      : node.certificates.some((each) => each.serial === serial) || isSerialEvicted(state.book.set, serial, times.past)
  if (!isRecorded) return { isProven, isUnrecorded: true }
  const repeats =
    isConfirmation(csr) && (hasCurrentIssuer(state, node) || !confirmsRoot(csr, targetOf(state)?.rootId ?? ''))
  // A node goes back to its previous certificate if the last one is from a time at which the clocks were ahead.
  return { isProven, repeats, isCopy: serial !== node.serial && !hasLastKey && !repeats && last.notBefore <= times.now }
}

/** Refuses each peer that may have got its certificate from the thief of the old root's key. */
function checkProven(state: CaState, nodeId: string, { isProven, isCopy }: Findings, { past }: CaTimes): void {
  const node = nodeOf(state.members, nodeId)
  // The rotation ends only when each node has a certificate of the new root, or has expired.
  const hasExposedRoot =
    node !== null && ((isExposed(state) && !hasCurrentIssuer(state, node)) || (node.notAfter ?? 0) < past)
  // The thief of a server has the key of its identity too. A process with the CA does not renew as a peer.
  if (hasExposedRoot && node.role === 'manager')
    throw new IdentityError(
      'PEER_WRONG_ROLE',
      'a manager cannot renew a certificate from a compromised root; demote it until it has renewed',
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
  if (distrustsOldRoot(state, times)) checkProven(state, peer.nodeId, examine(state, peer, csr, times), times)
}

/** Returns the function that renews a peer, and reports copied and unrecorded certificates. */
export function createRenewPeer(sign: Sign, emit: Emit | undefined): RenewPeer {
  const warned = new Set<string>()
  const reportCopy = (nodeId: string): void => {
    emit?.({ event: 'identity-duplicated', nodeId })
    if (warned.has(nodeId)) return
    warned.add(nodeId)
    emitWarning(
      `the node ${nodeId} has asked to renew a certificate that it had already replaced, so an old copy of its disk is running; unless you have restored that machine, call ca.evict and let the real machine join again`,
      { code: 'LEASTWISE_NODE_COPIED' },
    )
  }
  return async (csr, peer) => {
    let found: Findings = { isProven: false }
    try {
      // The last check sees the newest state, also the certificates of other processes.
      const chain = await sign(csr, peer, (state, times) => {
        found = examine(state, peer, csr, times)
        if (distrustsOldRoot(state, times)) checkProven(state, peer.nodeId, found, times)
        return found.repeats
      })
      if (found.isUnrecorded === true) emit?.({ event: 'certificate-unrecorded', nodeId: peer.nodeId })
      return chain
    } finally {
      // A copy can make the real machine's renewal fail.
      if (found.isCopy === true) reportCopy(peer.nodeId)
    }
  }
}
