// What the entries of identity's pure functions need beside the cluster.
import { createNodeKey } from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { crossSignRoot } from '../../../blocks/external/src/ca/cross-sign.ts'
import { issueOperatorCertificate } from '../../../blocks/membership/src/operator/issue-operator.ts'
import { ca, clusterId, DAY_MS, newId, now, ports, random, root, rootKey, verifier, worker } from './cluster.ts'

export const nextKey = createNodeKey()
export const nextRoot = await identity.selfSignedRoot(nextKey, { ...ports, commonName: 'next' })
const crossing = { root: nextRoot, issuer: root, signer: rootKey, serial: random.bytes(20) }
export const crossSigned = await crossSignRoot({ ...ports, ...crossing })

export const operatorGrant = { clusterId, operatorId: newId() }
export const operator = await issueOperatorCertificate(ca, worker.csr, operatorGrant, ports)

export const revoked = {
  kind: 'certificate',
  serial: '4711',
  issuerKeyId: null,
  reason: 'superseded',
  at: now,
  until: now + DAY_MS,
} as const

/** Reads its arguments after an `await`, as the client of a KMS does. */
export const lateVerifier: identity.SignatureVerifier = {
  verify: async (...given) => await Promise.resolve().then(() => verifier.verify(...given)),
}

/** Decides each command, and applies its events. */
export const applyAll = <State, Command, Event>(
  { decide, evolve }: identity.Decider<State, Command, Event>,
  first: NoInfer<State>,
  ...commands: NoInfer<Command>[]
): State =>
  commands.reduce((state, command) => decide(state, command).reduce((next, event) => evolve(next, event), state), first)

const { nodeId, serial, notAfter } = worker.peer
export const ADMISSION: identity.MembershipCommand[] = [
  { type: 'admit', nodeId, role: 'worker', csr: worker.csr.pem, publicKeyHash: 'first', now },
  { type: 'record-certificate', nodeId, csr: worker.csr.pem, certificate: worker.leaf.pem, serial, notAfter },
]

export const STATES = { '*.evolve result': 'state' } as const
