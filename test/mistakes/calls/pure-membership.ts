import { addKeyLink } from '../../../blocks/membership/src/recovery/key-links.ts'
import { pure } from '../support/catalogue.ts'
import { clusterId, delegated, digest, manager, now, ports, trust, worker } from '../support/cluster.ts'
import {
  ADMISSION,
  applyAll,
  operator,
  operatorGrant,
  STATES,
  lateVerifier as verifier,
} from '../support/pure-fixtures.ts'

const { nodeId, serial, notAfter } = worker.peer

pure(
  'membership',
  ({ identity }) => {
    const { membership } = identity
    const state = applyAll(membership, membership.initial, ...ADMISSION)
    const shown = { serial, notAfter }
    const renewal = { type: 'renew', nodeId, csr: manager.csr.pem, publicKeyHash: 'next', by: shown } as const
    identity.unsignedNodes(
      applyAll(membership, state, { type: 'use-certificate', nodeId, certificate: shown }, renewal),
    )
    identity.member(() => state, { digest })(worker.peer)
    identity.mayRenew(() => state, { digest })(worker.peer)
    identity.ofEvictedManager(() => state)(delegated.chain[1]!)
    const shorter = { lifetimeMs: 1000, now }
    identity.isOverlong(identity.nodeOf(state, nodeId)!, shorter)
    identity.overlongNodes(state, shorter)
    identity.nextToShorten(state, { ...shorter, window: 1, isReachable: () => true })
    const [event] = membership.decide(state, { type: 'evict', nodeId, reason: 'lost', now })
    identity.evictionsFrom(state, event!, now)
    const after = membership.evolve(state, event!)
    identity.isEvicted(after, nodeId)
    identity.evictionOf(after, nodeId)
    identity.listEvictions(after)
    identity.listNodes(state)
    return [identity.listNodes(state), ...identity.changedNodes(state, after), ...identity.membershipEvents(state)]
  },
  { reused: STATES },
)

pure(
  'operators',
  ({ identity }) => {
    const { operators } = identity
    const { operatorId } = operatorGrant
    const shown = identity.verifyOperator([operator], trust)
    const state = applyAll(
      operators,
      operators.initial,
      { type: 'admit', operatorId, name: 'ann', now },
      { type: 'record-certificate', ...shown },
    )
    identity.activeOperator(() => state)(shown)
    identity.evictionFromOperator(operators.decide(state, { type: 'evict', operatorId, reason: 'left', now })[0]!)
    return [
      identity.operatorWithId(state, operatorId),
      identity.listOperators(state),
      ...identity.operatorEvents(state),
    ]
  },
  { reused: STATES },
)

const linking = { clusterId, nodeId, former: worker.key, nextKey: delegated.key.publicKey }
const linked = { certificate: delegated.leaf, keyLinks: await addKeyLink(new Uint8Array(), linking) }

pure(
  'recovery',
  async ({ identity }) => {
    const membership = applyAll(identity.membership, identity.membership.initial, ...ADMISSION)
    const recoveries = applyAll(identity.recoveries, identity.recoveries.initial, {
      type: 'claim-recovery',
      nodeId,
      serial,
      now,
    })
    const challenges = identity.createRecoveryChallenges(ports)
    const statement = {
      clusterId,
      nodeId,
      serial: delegated.leaf.serial,
      challenge: challenges.create(now),
      csr: manager.csr,
    }
    challenges.check(statement.challenge, now)
    const signature = await identity.signRecovery(statement, { signer: delegated.key, digest })
    const { keyType, publicKey } = delegated.key
    await identity.verifyRecovery(statement, signature, { key: { keyType, publicKey }, verifier, digest })
    const request = { ...statement, csr: manager.csr.pem, signature, linked }
    const proven = await identity.proveRecovery(request, { membership, clusterId, challenges, verifier, digest, now })
    identity.planRecovery(proven, { membership, recoveries, publicKeyHash: 'next', now })
    identity.recoveryClaimOf(recoveries, nodeId)
    return [identity.listRecoveryClaims(recoveries), ...identity.recoveryEvents(recoveries)]
  },
  { reused: STATES },
)
