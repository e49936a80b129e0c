import { webcrypto } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { openKeyFile, systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { describe, expect, it, vi } from 'vitest'
import { encodeCfsslRequest } from '../../../../blocks/external/src/ca/cfssl-request.ts'
import { crossSignRoot } from '../../../../blocks/external/src/ca/cross-sign.ts'
import { createCrl } from '../../../../blocks/membership/src/eviction/crl-from-evictions.ts'
import {
  emptyEvictionSet,
  isNodeEvicted,
  withEvictions,
} from '../../../../blocks/membership/src/eviction/eviction-set.ts'
import { isEvicted, listNodes } from '../../../../blocks/membership/src/membership/membership-state.ts'
import { issueOperatorCertificate } from '../../../../blocks/membership/src/operator/issue-operator.ts'
import { createRecoveryChallenges } from '../../../../blocks/membership/src/recovery/recovery-challenge.ts'
import { signRecovery } from '../../../../blocks/membership/src/recovery/recovery-statement.ts'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster } from '../../../support/test-authority.ts'

/** Passes a value that the compiler would refuse, as plain JavaScript can. */
const wrong = (value: unknown): never => value as never

const HOUR_MS = 3_600_000
const now = Date.UTC(2026, 10, 21)
const cluster = await testCluster({ now })
const { clusterId, root, rootKey } = cluster
const node = await cluster.issue({ role: 'manager' })
const { nodeId, csr } = node
const needs = { now, random: systemRandom, digest: systemDigest, verifier: systemVerifier }
const sign = vi.fn(cluster.authority.signer.sign)
const signer = { ...cluster.authority.signer, sign }
const authority = await identity.openAuthority({ certificate: root, signer }, needs)

const grant = { nodeId, clusterId, role: 'worker', lifetimeMs: HOUR_MS } as const
const eviction = { kind: 'node', nodeId, reason: 'unspecified', at: now, until: now + HOUR_MS } as const
const evicted = withEvictions(emptyEvictionSet, [eviction])
const list = { clusterId, sequence: 1, base: 0, issuedAt: now, validUntil: now + HOUR_MS, evictions: [] }
const admit = { type: 'admit', nodeId, role: 'worker', csr: csr.pem, publicKeyHash: 'a', now } as const
const members = identity.membership
  .decide(identity.membership.initial, admit)
  .reduce(identity.membership.evolve, identity.membership.initial)
const found = {
  type: 'found',
  clusterId,
  certificate: root.pem,
  privateKey: rootKey,
  lifetimeMs: HOUR_MS,
  now,
} as const
const svid = { spiffeId: identity.parseSpiffeId('spiffe://a/b'), commonName: 'b', lifetimeMs: HOUR_MS }
const statement = { clusterId, nodeId, serial: '01', challenge: new Uint8Array(40), csr }
const challenges = createRecoveryChallenges(needs)

const issue = async (changes: object, options: object = {}) =>
  await identity.issueCertificate(authority, csr, { ...grant, ...changes }, { ...needs, ...options })
const issueOperator = async (changes: object) =>
  await issueOperatorCertificate(authority, csr, { clusterId, operatorId: nodeId, ...changes }, needs)
const signList = async (changes: object) =>
  await identity.signEvictionList({ ...list, ...changes }, { signer, chain: [] })
const decideOn = <State>(decider: identity.Decider<State, never, never>, state: State, command: object) =>
  decider.decide(state, wrong(command))
const first = (decider: { readonly initial: unknown }, command: object) =>
  decideOn(wrong(decider), decider.initial, command)
const onMembers = (command: object) => decideOn(wrong(identity.membership), members, command)

/** Each case has a title, a call, and the argument name that the error must contain. */
const CASES: readonly (readonly [string, () => unknown, string])[] = [
  ['an unknown role in a grant', () => issue({ role: 'admin' }), 'role'],
  ['no role in a grant', () => issue({ role: undefined }), 'role'],
  ['25 other characters as a node id', () => issue({ nodeId: 'N'.repeat(25) }), 'nodeId'],
  ['a name as a cluster id', () => issue({ clusterId: 'production' }), 'clusterId'],
  ['null as a zone', () => issue({ zone: null }), 'zone'],
  ['a URL as a SPIFFE ID', () => issue({ spiffeId: 'https://example.org/a/b' }), 'spiffeId'],
  ['text as a lifetime', () => issue({ lifetimeMs: '3600000' }), 'lifetimeMs'],
  ['a date as the time of issuing', () => issue({}, { now: new Date(now) }), 'now'],
  ['an object as a request', () => identity.issueCertificate(authority, wrong({}), grant, needs), 'csr'],
  ['an unknown role for cfssl', () => encodeCfsslRequest(csr, wrong({ ...grant, role: 1 }), needs), 'role'],
  [
    'a zone with upper-case letters for a new member',
    () => first(identity.membership, { ...admit, zone: 'Pay' }),
    'zone',
  ],
  ['a name as an operator id', () => issueOperator({ operatorId: 'root' }), 'operatorId'],
  ['text as the lifetime of an operator', () => issueOperator({ lifetimeMs: '3600000' }), 'lifetimeMs'],
  [
    'a number as a common name',
    () => identity.issueSvid(authority, csr, wrong({ ...svid, commonName: 7 }), needs),
    'commonName',
  ],
  [
    'text as the zones of an intermediate',
    () => identity.issueIntermediate(authority, csr, { manager: node.certificate, zones: wrong('eu') }, needs),
    'zones',
  ],
  [
    'a name as the cluster of a root',
    () => identity.selfSignedRoot(signer, { ...needs, clusterId: wrong('a') }),
    'clusterId',
  ],
  [
    'a URL as the trust domain of a root',
    () => identity.selfSignedRoot(signer, { ...needs, trustDomain: wrong('spiffe://example.org') }),
    'trustDomain',
  ],
  [
    'text as a serial number',
    () => crossSignRoot({ ...needs, root, issuer: root, signer, serial: wrong('s'.repeat(20)) }),
    'serial',
  ],
  [
    'null as the time of a CRL',
    () => createCrl(authority, [], { number: 1, thisUpdate: wrong(null), nextUpdate: now }),
    'thisUpdate',
  ],
  ['a name as the cluster of a list', () => signList({ clusterId: 'production' }), 'clusterId'],
  ['an unknown reason', () => signList({ evictions: [{ ...eviction, reason: 'stolen' }] }), 'reason of an eviction'],
  [
    'text as a challenge',
    () => signRecovery({ ...statement, challenge: wrong('c'.repeat(40)) }, { ...needs, signer }),
    'challenge',
  ],
  ['no time for a challenge', () => challenges.check(challenges.create(now), wrong(undefined)), 'now'],
  ['no time for an eviction', () => isNodeEvicted(evicted, nodeId, wrong(undefined)), 'now'],
  ['a peer as the id of an eviction', () => isNodeEvicted(evicted, wrong(grant), now), 'nodeId'],
  ['a peer as the id of a member', () => isEvicted(members, wrong(grant)), 'nodeId'],
  ['an eviction without an end', () => withEvictions(evicted, [{ ...eviction, until: wrong(undefined) }]), 'until'],
  [
    'an event of another decider',
    () => identity.evictionBook.evolve(identity.evictionBook.initial, wrong(admit)),
    'type of the event',
  ],
  [
    'an unknown policy',
    () => identity.notEvicted({ readView: () => identity.noEvictions, now: () => now, whenStale: wrong('deny') }),
    'whenStale',
  ],
  ['a list as a role', () => identity.allowRoles(wrong(['manager'])), 'role'],
  [
    'no time for a peer',
    () => identity.verifyPeer([node.certificate], { ...needs, roots: [root], clusterId, now: wrong(undefined) }),
    'now',
  ],
  [
    'dates as a validity',
    () => identity.renewalDelay(wrong({ notBefore: new Date(0), notAfter: new Date(now) }), now, 0),
    'notBefore',
  ],
  ['no signal for a schedule', () => identity.createSchedule().earlier(wrong({})), 'schedule.earlier: signal'],
  ['no zone', () => identity.parseZone(wrong(undefined)), 'zone'],
  ['a list as a node id', () => identity.parseNodeId(wrong([nodeId])), 'node id'],
  ['a buffer as a cluster id', () => identity.parseClusterId(wrong(Buffer.from(clusterId))), 'cluster id'],
  ['an unknown role of a member', () => first(identity.membership, { ...admit, role: 'admin' }), 'role'],
  ['a host name as a member', () => first(identity.membership, { ...admit, nodeId: 'web-1' }), 'nodeId'],
  ['a parsed request in a command', () => first(identity.membership, { ...admit, csr }), 'csr'],
  ['an unknown command', () => onMembers({ type: 'remove', nodeId }), 'type of the command'],
  ['a promotion to an unknown role', () => onMembers({ type: 'set-role', nodeId, role: 'Manager', now }), 'role'],
  [
    'an invalid date as the time of an eviction',
    () => onMembers({ type: 'evict', nodeId, reason: '', now: new Date(Number.NaN) }),
    'now',
  ],
  ['no time for an operator', () => first(identity.operators, { type: 'admit', operatorId: nodeId, name: 'a' }), 'now'],
  [
    'text as the time of an approval',
    () => first(identity.recoveries, { type: 'approve-recovery', nodeId, now: '1' }),
    'now',
  ],
  [
    'a URL as a trust domain',
    () => first(identity.federationOf(wrong('a')), { type: 'federate', trustDomain: 'spiffe://b', now }),
    'trustDomain',
  ],
  [
    'PEM as the key of a root',
    () => first(identity.clusterAuthority, { ...found, privateKey: '-----BEGIN' }),
    'privateKey',
  ],
  [
    'a root key that went through JSON',
    () => {
      const { initial, decide, evolve } = identity.clusterAuthority
      return evolve(initial, wrong(JSON.parse(JSON.stringify(decide(initial, found)[0]))))
    },
    'privateKey',
  ],
]

describe('a value of a wrong type', () => {
  it.each(CASES)('gets a TypeError, and nothing is signed: %s', async (_title, call, name) => {
    sign.mockClear()
    const result = Promise.resolve().then(call)
    await expect(result).rejects.toThrow(TypeError)
    await expect(result).rejects.toThrow(`${name} must be`)
    expect(sign).not.toHaveBeenCalled()
  })

  it.each([
    ['trustBundle', { trustBundle: Buffer.from(root.pem) }],
    ['certificateChain', { certificateChain: Buffer.from(node.certificateChain) }],
    ['a companion', { companion: { note: 'text' } }],
  ])('is not stored in a key file: %s', async (name, changes) => {
    const path = join(tempDir(), 'node.key')
    const file = await openKeyFile(path)
    await expect(file.save(wrong({ ...node, companion: {}, ...changes }), clearWrapper)).rejects.toThrow(
      `${name} must be`,
    )
    expect(existsSync(path)).toBe(false)
  })

  it('is not signed by a Web Crypto signer, which still accepts an ArrayBuffer as its public key', async () => {
    const { subtle } = webcrypto
    const { privateKey, publicKey } = await subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, false, ['sign'])
    const key = identity.webCryptoSigner({
      subtle,
      privateKey,
      publicKey: wrong(await subtle.exportKey('spki', publicKey)),
    })
    await expect(key.sign(wrong('1234'))).rejects.toThrow('data must be a Uint8Array')
    await identity.verifyCsr(await identity.createCsr(key), systemVerifier)
  })

  it('is refused as the signature of a certificate request', async () => {
    await expect(identity.createCsr({ ...signer, sign: () => wrong(new ArrayBuffer(64)) })).rejects.toThrow(TypeError)
  })

  it('is converted in a command: a date gives the same events as a number', () => {
    const commands = [
      [identity.membership, admit],
      [identity.operators, { type: 'admit', operatorId: nodeId, name: 'a', now }],
      [identity.recoveries, { type: 'claim-recovery', nodeId, serial: '01', now }],
      [identity.clusterAuthority, found],
    ] as const
    for (const [decider, command] of commands)
      expect(first(decider, { ...command, now: new Date(now) })).toEqual(first(decider, command))
  })

  it('does not stop the replay of a stored event: a root key in an ArrayBuffer, and a number as an id', () => {
    const { initial, evolve } = identity.clusterAuthority
    const [founded] = first(identity.clusterAuthority, { ...found, privateKey: rootKey.slice().buffer })
    expect(evolve(initial, wrong(founded)).phase).not.toBe('unfounded')
    const [admitted] = identity.membership.decide(identity.membership.initial, admit)
    expect(listNodes(identity.membership.evolve(members, wrong({ ...admitted, nodeId: 7 })))).toHaveLength(2)
  })

  it('is accepted if the result is still right: a date is compared like a number', async () => {
    const date = wrong(new Date(now))
    expect(isNodeEvicted(evicted, nodeId, date)).toBe(true)
    const peer = await identity.verifyPeer([node.certificate], { ...needs, roots: [root], clusterId, now: date })
    expect(peer.nodeId).toBe(nodeId)
  })
})
