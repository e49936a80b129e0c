// TLS cannot identify a node whose certificate has expired. This file decides whether its request proves the node by a
// signature instead. The proof starts at the key in the cluster's own record, and never at one that the request brings.

import { copyArgument, DIGEST, having, limit, OBJECT, type Rules, readPureOptions, VERIFIER } from '@leastwise/base'
import { type Certificate, withFields } from '@leastwise/identity/certificate/certificate.ts'
import { parseCsr, verifyCsr } from '@leastwise/identity/certificate/csr.ts'
import type { ClusterId, NodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { CLUSTER_ID, TIME } from '@leastwise/identity/certificate/option-rules.ts'
import type { Digest, SignatureVerifier } from '@leastwise/identity/ports.ts'
import type { EvictionBook } from '../eviction/eviction-book.ts'
import type { Membership } from '../membership/membership-state.ts'
import type { NodeRecord } from '../membership/node-record.ts'
import { isLinked } from './key-links.ts'
import type { RecoveryChallenges } from './recovery-challenge.ts'
import { verifyRecovery } from './recovery-statement.ts'
import { lastCertificateOf, recoverableNode, superseded } from './returning-node.ts'

declare const proven: unique symbol

/** The request by which a node with an expired certificate asks for a new one. All fields are untrusted. */
export interface RecoveryRequest {
  readonly nodeId: string
  /** The serial number of the node's last certificate in lower-case hex. */
  readonly serial: string
  /** The CSR for the node's new key in PEM, as received. */
  readonly csr: string
  readonly challenge: Uint8Array
  /** The signature by the key of the node's last certificate; see {@link signRecovery}. */
  readonly signature: Uint8Array
  /**
   * For a node whose renewals the manager has lost: the node's last certificate, and the links from
   * {@link addKeyLink}. They count only if they lead from the newest recorded key to the key of that certificate.
   */
  readonly linked?: { readonly certificate: Certificate; readonly keyLinks: Uint8Array }
}

/**
 * A recovery request that {@link proveRecovery} has verified. Its sender has the key of the node's last certificate.
 */
export interface ProvenRecovery {
  readonly [proven]: true
  readonly nodeId: NodeId
  /** The serial number of the last certificate in the node's record. */
  readonly serial: string
  /** Present if the node has a newer certificate than its record, and has proven that by its key links. */
  readonly isLinked?: true
  readonly csr: string
  /** DER SubjectPublicKeyInfo of the new key. */
  readonly publicKey: Uint8Array<ArrayBuffer>
}

/** Options of {@link proveRecovery}. */
export interface ProveRecoveryOptions {
  readonly membership: Membership
  readonly clusterId: ClusterId
  readonly challenges: RecoveryChallenges
  readonly verifier: SignatureVerifier
  readonly digest: Digest
  readonly now: number
  /**
   * The eviction book, if the application has one. A certificate that is evicted by its serial number cannot be used
   * for a recovery.
   */
  readonly evictions?: EvictionBook
}

const PROVE_OPTIONS: Rules<ProveRecoveryOptions> = {
  membership: OBJECT,
  clusterId: CLUSTER_ID,
  challenges: having('check', 'a result of createRecoveryChallenges'),
  verifier: VERIFIER,
  digest: DIGEST,
  now: TIME,
  evictions: limit(OBJECT),
}

/** Whether this CSR was already accepted for the node, and its certificate is pending or still valid. */
export const isRepeated = (node: NodeRecord, csr: string, now: number): boolean =>
  node.csr === csr && (node.certificate === null || now <= (node.notAfter ?? 0))

/**
 * Verifies the recovery request of a node whose certificate has expired. The key of the node's last certificate must
 * have signed it with a recent challenge, and the sender must have the new key.
 *
 * The verifying key comes from the membership, or from key links that begin there. A request that was already granted passes
 * again, because its answer may have been lost. It then yields only the same certificate.
 *
 * @throws {@link IdentityError} `RECOVERY_CHALLENGE_EXPIRED`, `RECOVERY_PROOF_INVALID`, `RECOVERY_KEY_SUPERSEDED` if
 *   the certificate is not the node's last one, `NODE_EVICTED` if the node or that certificate is evicted,
 *   `NODE_UNKNOWN`, and the codes of {@link parseCsr} and {@link verifyCsr}.
 */
export async function proveRecovery(request: RecoveryRequest, options: ProveRecoveryOptions): Promise<ProvenRecovery> {
  request = copyArgument(request)
  const { nodeId, serial, csr: pem, challenge, signature } = request
  const checked = readPureOptions('proveRecovery', options, PROVE_OPTIONS)
  const { membership, clusterId, challenges, verifier, digest, now, evictions } = checked
  // The cheapest checks come first, so that an unauthorized request costs little.
  challenges.check(challenge, now)
  const node = recoverableNode(membership, nodeId)
  const csr = parseCsr(pem)
  const isNew = !isRepeated(node, pem, now)
  // Managers and temporary nodes return only by their recorded key.
  const mayLink = isNew && node.serial !== serial && node.role === 'worker' && node.removeAfterMs === undefined
  const linked = mayLink ? request.linked : undefined
  const recordedSerial = linked === undefined ? serial : (node.serial ?? '')
  if (isNew) {
    const from = lastCertificateOf(node, recordedSerial, evictions)
    const key = linked === undefined ? from : withFields(linked.certificate)
    if (linked !== undefined && !(await isLinked(linked.keyLinks, { clusterId, nodeId, from, to: key }, verifier)))
      throw superseded()
    await verifyRecovery({ clusterId, nodeId, serial, challenge, csr }, signature, { key, verifier, digest })
  }
  await verifyCsr(csr, verifier)
  const facts = { nodeId: node.nodeId, serial: recordedSerial, csr: pem, publicKey: csr.publicKey.slice() }
  return (linked === undefined ? facts : { ...facts, isLinked: true }) as ProvenRecovery
}
