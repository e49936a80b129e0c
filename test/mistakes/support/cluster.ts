// A CA and three nodes, made with the pure functions.
import * as node from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { createId } from 'leastwise/tokens/parts'
import { emptyEvictionSet, withEvictions } from '../../../blocks/membership/src/eviction/eviction-set.ts'
import { refuse } from './mistakes.ts'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS
export const now = Math.floor(Date.now() / 1000) * 1000
export const { systemRandom: random, systemDigest: digest, systemVerifier: verifier } = node
export const ports = { now, random, digest, verifier }
export const { signal } = new AbortController()

export const newId = () => identity.parseNodeId(createId(random))
export const clusterId = identity.parseClusterId(newId())
export const otherClusterId = identity.parseClusterId(newId())
export const trustDomain = identity.parseTrustDomain('shop.test')
export const spiffeId = identity.parseSpiffeId('spiffe://shop.test/web')

export const rootKey = node.createNodeKey()
export const root = await identity.selfSignedRoot(rootKey, ports)
export const otherRoot = await identity.selfSignedRoot(node.createNodeKey(), { ...ports, commonName: 'other' })
export const ca = await identity.openAuthority({ certificate: root, signer: rootKey }, ports)
export const trust = { roots: [root], clusterId, now, verifier }
export const domains = identity.federatedRoots({ trustDomain, roots: [root] }, new Map())

/** Issues the certificate of a node in the zone `web`, and verifies it. */
export async function createMember(role: identity.Role, issuer = ca) {
  const key = node.createNodeKey()
  const csr = await identity.createCsr(key)
  const grant = { clusterId, nodeId: newId(), role, zone: identity.parseZone('web'), spiffeId, lifetimeMs: HOUR_MS }
  const leaf = await identity.issueCertificate(issuer, csr, grant, ports)
  const chain = [leaf, ...issuer.intermediates]
  const certificateChain = identity.formatCertificateChain(chain)
  const tls = { privateKey: node.exportPrivateKey(key), certificateChain, trustBundle: root.pem }
  return { key, csr, grant, leaf, chain, tls, peer: await identity.verifyPeer(chain, { ...trust, trustDomain }) }
}

export const worker = await createMember('worker')
export const manager = await createMember('manager')

export async function createIntermediate(limits: Partial<identity.IntermediateGrant> = {}) {
  const signer = node.createNodeKey()
  const grant = { manager: manager.leaf, trustDomain, ...limits }
  const certificate = await identity.issueIntermediate(ca, await identity.createCsr(signer), grant, ports)
  return await identity.openAuthority({ certificate, signer, intermediates: [certificate] }, ports)
}

/** A worker whose certificate comes from the manager's intermediate. */
export const delegated = await createMember('worker', await createIntermediate())

/** Changes one bit of the signature or the tag at the end. */
export const tamper = (bytes: Uint8Array) => bytes.map((byte, at) => (at === bytes.length - 3 ? byte ^ 1 : byte))
export const forge = ({ der }: identity.Certificate) => identity.parseCertificate(tamper(der))
export const forgedCsr = identity.parseCsr(tamper(worker.csr.der))

export const evictionOf = ({ peer }: typeof worker) =>
  ({ kind: 'node', nodeId: peer.nodeId, reason: 'unspecified', at: now, until: now + 7 * DAY_MS }) as const

export const viewWith = (...evictions: identity.Eviction[]): identity.EvictionView => ({
  sequence: 5,
  validUntil: now + HOUR_MS,
  set: withEvictions(emptyEvictionSet, evictions),
})

export const hold = (view = viewWith()) => identity.holdEvictions({ clusterId, verifier, digest, view })

/** Limits and checks that none of these nodes would pass. */
export const LIMITS = { role: 'manager', roles: ['manager'], zone: 'pay', zones: ['pay'], nodeId: newId() }
export const CHECKS = { ...LIMITS, authorize: refuse, admit: refuse, evictions: hold(viewWith(evictionOf(worker))) }
