// `ca.renew` has two kinds of caller. A peer has a valid certificate, which TLS has verified. A returning worker has none,
// usually because it has expired. It proves by signatures that it holds the key of its last recorded certificate.
// A manager never returns that way, and a worker only within the grace period.
//
// The signatures are key links: with each, a former key of the node has named its next key.

import { checkArgument, equalBytes, FUNCTION } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { type Csr, verifyCsr } from '@leastwise/identity/certificate/csr.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { hasOlderKeyLink, isLinked } from '@leastwise/membership/recovery/key-links.ts'
import {
  lastCertificateOf,
  recoverableNode,
  superseded,
  withinGrace,
} from '@leastwise/membership/recovery/returning-node.ts'
import { certifiedZone } from '@leastwise/protocol/certified-zone.ts'
import { type ReturnClaim, returnClaimOf } from '@leastwise/protocol/return-request.ts'
import type { Ca, CaOptions } from '../arguments/ca-types.ts'
import { copyAnswer } from '../arguments/copy-answer.ts'
import { copyGrant } from '../arguments/grant.ts'
import { parseRequest } from '../arguments/read-request.ts'
import { authorityOf, type CaState, type CaTimes } from '../state/events.ts'
import type { CaLog } from '../state/log.ts'
import { lastRequestOf } from '../state/placeholder-fields.ts'
import type { RestoreWarning } from '../state/restore-warning.ts'
import type { SignRenewal } from './certify-renewal.ts'
import type { RenewPeer } from './renew-verified-peer.ts'
import type { RunningJoins } from './running-joins.ts'

/** A captured request gives its thief no key. But without this limit, a replay would keep a dead node a member. */
// Limit: difference between the clocks of `openCa` and of an expired node that returns.
// Beyond it: `RECOVERY_CHALLENGE_EXPIRED`.
const MAX_RETURN_SKEW_MS = 3_600_000

/** Returns a node with its last certificate. It throws if the node is unknown, or if either of them is evicted. */
function findReturningNode({ members, book }: CaState, nodeId: string): { node: NodeRecord; certificate: Certificate } {
  const node = recoverableNode(members, nodeId)
  return { node, certificate: lastCertificateOf(node, node.serial ?? '', book) }
}

/** The checked options of `openCa` that a renewal needs. */
interface RenewOptions extends Pick<CaOptions, 'rsa'> {
  readonly graceMs: number
  readonly lifetimeMs: number
  readonly renewPeer: RenewPeer
  readonly joins: RunningJoins
}

/** Returns `ca.renew`. */
export function createRenew(
  log: CaLog,
  sign: SignRenewal,
  restored: RestoreWarning,
  options: RenewOptions,
): Ca['renew'] {
  const { clusterId } = authorityOf(log.state())

  /** Signs for a returning worker, if its key links lead from its last recorded key to the key of the request. */
  const admitReturn = async (csr: Csr, { nodeId, at, keyLinks }: ReturnClaim): Promise<string> => {
    // The sender has no certificate, so the cheapest checks come first.
    if (Math.abs(log.times().now - at) > MAX_RETURN_SKEW_MS)
      throw new IdentityError(
        'RECOVERY_CHALLENGE_EXPIRED',
        'the time in the request of an expired node is wrong by more than an hour; check the clocks of the node and the CA',
      )
    await verifyCsr(csr, systemVerifier)
    const { node: provenNode, certificate: provenCertificate } = findReturningNode(await log.sync(), nodeId)
    const keyPath = { clusterId, nodeId, from: provenCertificate, to: csr }
    if (!(await isLinked(keyLinks, keyPath, systemVerifier))) throw superseded()
    // The node has renewed more often than the CA knows, so the CA was restored.
    if (hasOlderKeyLink(keyLinks, provenCertificate.publicKey)) restored.warn(nodeId)
    // The node's join may still be running, and may yet withhold the certificate of this key.
    const join = options.joins.find(provenCertificate.publicKey, nodeId)
    await join?.syncTokens()
    join?.checkToken()

    // An eviction, a promotion or a renewal by another key may happen before the certificate is stored.
    const checkStillAllowed = (state: CaState, { now }: CaTimes): undefined => {
      const { node, certificate: lastCertificate } = findReturningNode(state, nodeId)
      const provenKeys = [provenCertificate.publicKey, csr.publicKey]
      if (!provenKeys.some((key) => equalBytes(key, lastCertificate.publicKey))) throw superseded()
      if (!withinGrace(node, options, now))
        throw new IdentityError(
          'IDENTITY_EXPIRED',
          'only a worker can renew an expired certificate, and only within the grace period (graceMs); let this machine join with a new token',
        )
    }
    // The application may have granted this node less than the default.
    const lifetimeMs = Math.min(options.lifetimeMs, lastRequestOf(provenNode).lifetimeMs)
    const grant = { nodeId, role: 'worker', lifetimeMs, ...certifiedZone(provenCertificate) } as const
    return await sign(csr, grant, { check: checkStillAllowed, isReturning: true })
  }

  return async (givenCsr, peerOf) => {
    checkArgument('ca.renew', 'peerOf', peerOf, FUNCTION)
    const csr = await parseRequest(givenCsr, options)
    // A returning worker names itself in the subject of its request. Any other caller must be a peer.
    const claim = returnClaimOf(csr)
    if (claim !== null) return await admitReturn(csr, claim)
    const peer = await copyAnswer(peerOf(), copyGrant)
    return await options.renewPeer(csr, peer)
  }
}
