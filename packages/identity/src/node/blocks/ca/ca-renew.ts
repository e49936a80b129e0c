import { checkOption, equalBytes } from '@leastwise/base'
import type { Certificate } from '../../../certificate/certificate.ts'
import { IdentityError } from '../../../errors.ts'
import type { NodeRecord } from '../../../membership/node-record.ts'
import { hasOlderKeyLink, isLinked } from '../../../recovery/key-links.ts'
import { withinGrace } from '../../../recovery/plan-recovery.ts'
import { lastCertificateOf, recoverableNode, superseded } from '../../../recovery/prove-recovery.ts'
import { recoveries } from '../../../recovery/recoveries.ts'
import { type Csr, verifyCsr } from '../../../request/csr.ts'
import { systemVerifier } from '../../keys/signer.ts'
import { certifiedZone } from '../certified-zone.ts'
import { TYPES } from '../given-files.ts'
import { type ReturnClaim, returnClaimOf } from '../return-request.ts'
import { authorityOf, type CaState, type CaTimes, grantedLifetimeOf } from './ca-events.ts'
import type { CaLog } from './ca-log.ts'
import type { RestoreWarning } from './ca-restore-warning.ts'
import type { Sign } from './ca-sign.ts'
import type { Ca, CaOptions } from './ca-types.ts'
import { copyAnswer } from './copy-answer.ts'
import { copyGrant } from './grant.ts'
import { parseRequest } from './read-request.ts'
import type { RenewPeer } from './renew-peer.ts'
import type { RunningJoins } from './running-joins.ts'

/** A recorded request gives nobody a key. Without this limit, its replay would keep a dead node a member. */
// Limit (Certificates): difference between the clocks of `openCa` and of an expired node that returns | $ | `RECOVERY_CHALLENGE_EXPIRED`
const MAX_RETURN_SKEW_MS = 3_600_000

/** Returns the grace period, after the check that a manager makes too. */
export function graceOf({ graceMs = recoveries.initial.graceMs }: Pick<CaOptions, 'graceMs'>): number {
  recoveries.decide(recoveries.initial, { type: 'set-recovery-grace', graceMs })
  return graceMs
}

function lastCertified({ members, book }: CaState, nodeId: string): { node: NodeRecord; last: Certificate } {
  const node = recoverableNode(members, nodeId)
  return { node, last: lastCertificateOf(node, node.serial ?? '', book) }
}

/** The checked options of `openCa` that a renewal needs. */
interface RenewOptions extends Pick<CaOptions, 'rsa'> {
  readonly graceMs: number
  readonly lifetimeMs: number
  readonly renewPeer: RenewPeer
  readonly joins: RunningJoins
}

/** Returns `ca.renew`. */
export function createRenew(log: CaLog, sign: Sign, restored: RestoreWarning, options: RenewOptions): Ca['renew'] {
  const { clusterId } = authorityOf(log.state())

  const admitReturn = async (csr: Csr, { nodeId, at, keyLinks }: ReturnClaim): Promise<string> => {
    // The sender has no certificate, so the cheapest checks come first.
    if (Math.abs(log.times().now - at) > MAX_RETURN_SKEW_MS)
      throw new IdentityError(
        'RECOVERY_CHALLENGE_EXPIRED',
        'the time in the request of an expired node is over an hour off; check the clocks of the node and the CA',
      )
    await verifyCsr(csr, systemVerifier)
    const { node: proven, last: from } = lastCertified(await log.sync(), nodeId)
    if (!(await isLinked(keyLinks, { clusterId, nodeId, from, to: csr }, systemVerifier))) throw superseded()
    if (hasOlderKeyLink(keyLinks, from.publicKey)) restored.warn(nodeId)
    // The node's join may still be running, and may yet withhold the certificate of this key.
    const join = options.joins.find(from.publicKey, nodeId)
    await join?.syncTokens()
    join?.checkToken()

    // An eviction, a promotion or a renewal by another key may happen before the certificate is stored.
    const check = (state: CaState, { now }: CaTimes): undefined => {
      const { node, last } = lastCertified(state, nodeId)
      if (![from, csr].some(({ publicKey }) => equalBytes(publicKey, last.publicKey))) throw superseded()
      if (!withinGrace(node, options, now))
        throw new IdentityError(
          'IDENTITY_EXPIRED',
          'this node is a manager, or returns after the grace period; let it join with a new token',
        )
    }
    // The host may have granted this node less than the default.
    const lifetimeMs = Math.min(options.lifetimeMs, grantedLifetimeOf(proven))
    return await sign(csr, { nodeId, role: 'worker', lifetimeMs, ...certifiedZone(from) }, check)
  }

  return async (given, peerOf) => {
    checkOption('ca.renew', 'peerOf', peerOf, 'a function', TYPES)
    const csr = await parseRequest(given, options)
    const claim = returnClaimOf(csr)
    return claim === null
      ? await options.renewPeer(csr, await copyAnswer(peerOf(), copyGrant))
      : await admitReturn(csr, claim)
  }
}
