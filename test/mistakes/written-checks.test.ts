// A check that a program has written is enforced, or the call throws.
import * as identity from 'leastwise/identity/parts'
import * as tokens from 'leastwise/tokens/parts'
import { describe, expect, it } from 'vitest'
import { encodeCfsslRequest } from '../../blocks/external/src/ca/cfssl-request.ts'
import { verifyVouched } from '../../blocks/external/src/ca/vouched.ts'
import { importAuthority } from '../../blocks/membership/src/rotation/import-authority.ts'
import { isRootVouchedFor } from '../../blocks/membership/src/rotation/vouched-root.ts'
import { verifyingSigner } from '../../packages/identity/src/issuing/signer-check.ts'
import { verifyEvictionList } from '../blocks/membership/support/verify-eviction-list.ts'
import {
  ca,
  clusterId,
  delegated,
  domains,
  HOUR_MS,
  manager,
  now,
  ports,
  root,
  rootKey,
  trust,
  viewWith,
  worker,
} from './support/cluster.ts'
import { callWith } from './support/decision.ts'
import { crossSigned, nextKey, nextRoot, operator } from './support/pure-fixtures.ts'

describe('an authorizer in allOf', () => {
  const authorize = (result: unknown) => () => identity.allOf(() => result)(worker.peer)

  it.each([true, undefined])('admits with %s', (result) => {
    expect(authorize(result)).not.toThrow()
  })

  it('refuses with false, and with an error', () => {
    expect(authorize(false)).toThrowCode('PEER_UNTRUSTED')
    expect(authorize(false)).toThrow(identity.IdentityError)
    expect(authorize(new RangeError('refused'))).toThrow(RangeError)
  })

  it.each([[null], [0], [1], [''], ['pay'], [{ allowed: true }], [[]], [() => true], [Promise.resolve(true)]])(
    'refuses with a TypeError for %o',
    (result) => {
      expect(authorize(result)).toThrow(TypeError)
    },
  )

  it('must be a function', () => {
    expect(() => callWith(identity.allOf, () => true, undefined)).toThrow('each authorizer must be a function')
  })

  it('does not end the process with a promise that rejects', () => {
    expect(authorize(Promise.reject(new Error('refused')))).toThrow('promise')
  })
})

const list = { clusterId, sequence: 9, base: 0, issuedAt: now, validUntil: now + HOUR_MS, evictions: [] }
const listOfRoot = await identity.signEvictionList(list, { signer: rootKey, chain: [] })
const listOfManager = await identity.signEvictionList(list, { signer: manager.key, chain: manager.chain })
const rotating = { roots: [{ certificate: root.pem }] } as never
const started = { type: 'rotation-started', root: { certificate: nextRoot.pem }, crossSigned: crossSigned.pem } as never
const pathTrust = { roots: [root], now, purposes: ['1.3.6.1.5.5.7.3.2'] }
const imported = { chain: [root.pem], signer: rootKey, privateKey: null, now, lifetimeMs: HOUR_MS }

const VERIFICATIONS: Record<string, (verifier: identity.SyncSignatureVerifier) => unknown> = {
  verifyPeer: (verifier) => identity.verifyPeer(worker.chain, { ...trust, verifier }),
  verifyPeerSync: (verifier) => identity.verifyPeerSync(worker.chain, { ...trust, verifier }),
  verifyPath: (verifier) => identity.verifyPath(worker.chain, { ...pathTrust, verifier }),
  verifySvid: (verifier) => identity.verifySvid(worker.chain, { domains, now, verifier }),
  verifyOperator: (verifier) => identity.verifyOperator([operator], { ...trust, verifier }),
  verifyCsr: (verifier) => identity.verifyCsr(worker.csr.pem, verifier),
  selfSignedRoot: (verifier) => identity.selfSignedRoot(nextKey, { ...ports, verifier }),
  openAuthority: (verifier) => identity.openAuthority({ certificate: root, signer: rootKey }, { verifier }),
  importAuthority: (verifier) => importAuthority({ ...imported, verifier }),
  issueCertificate: (verifier) => identity.issueCertificate(ca, worker.csr.pem, worker.grant, { ...ports, verifier }),
  verifyTrustBundleRoots: (verifier) =>
    identity.verifyTrustBundleRoots(identity.parseTrustBundle(root.pem), { now, verifier }),
  'the list of a root': (verifier) => verifyEvictionList(listOfRoot, { ...trust, verifier, view: viewWith() }),
  'the list of a manager': (verifier) => verifyEvictionList(listOfManager, { ...trust, verifier, view: viewWith() }),
  isRootVouchedFor: (verifier) => isRootVouchedFor(rotating, started, verifier),
  'the answer of an external CA': (verifier) => verifyVouched(worker.leaf, { roots: [root], now, verifier }),
  'the signature of a KMS': (verifier) => verifyingSigner(rootKey, verifier).sign(new Uint8Array(1)),
}

it.each(Object.entries(VERIFICATIONS))('%s takes only a boolean from its verifier', async (_name, verify) => {
  expect(await verify({ verify: () => true })).not.toBe(false)
  for (const answer of [{ valid: false }, { valid: true }, 'false', 1, 0, null, undefined])
    await expect(async () => await verify({ verify: () => answer as never })).rejects.toThrow(/must be true or false/)
})

describe.each(['verifyPeer', 'verifyPeerSync'] as const)('%s', (call) => {
  const verify = async (limits: object, ...surplus: unknown[]) =>
    await callWith(identity[call], worker.chain, { ...trust, ...limits }, ...surplus)
  const { nodeId } = worker.peer

  it('accepts a peer within its limits', async () => {
    expect(await verify({ role: 'worker', zone: 'web', nodeId })).toMatchObject({ nodeId })
  })

  it.each([
    ['PEER_WRONG_ROLE', { role: 'manager' }],
    ['PEER_WRONG_ZONE', { role: 'worker', zone: 'pay' }],
    ['PEER_WRONG_NODE', { zone: 'web', nodeId: manager.peer.nodeId }],
  ])('refuses another peer with %s', async (code, limits) => {
    await expect(verify(limits)).rejects.toMatchObject({ code })
  })

  it('refuses a peer without a zone, if it wants one', async () => {
    const leaf = await identity.issueCertificate(ca, worker.csr, { ...worker.grant, zone: undefined }, ports)
    await expect(async () => await identity[call]([leaf], { ...trust, zone: 'web' })).rejects.toThrowCode(
      'PEER_WRONG_ZONE',
    )
  })

  it.each(['role', 'zone', 'nodeId', 'isRevokedIssuer'])('throws if %s is present and undefined', async (name) => {
    await expect(verify({ [name]: undefined })).rejects.toThrow(`${name} must be omitted or`)
  })

  it('throws for an unknown option', async () => {
    await expect(verify({ expectedRole: 'manager' })).rejects.toThrow('no option "expectedRole"')
  })

  it('throws for a surplus argument, except for those of map', async () => {
    for (const surplus of ['manager', { role: 'manager' }, undefined])
      await expect(verify({}, surplus)).rejects.toThrow(TypeError)
    expect(await verify({}, 0, [trust])).toMatchObject({ nodeId })
  })
})

it('a call that enforces no role refuses that option', async () => {
  const role = 'manager'
  const { initial } = tokens.tokenRegistry
  for (const [call, ...given] of [
    [identity.verifyPath, worker.chain, { ...ports, ...pathTrust, role }],
    [identity.verifySvid, delegated.chain, { ...ports, domains, role }],
    [identity.verifyOperator, [operator], { ...trust, role }],
    [tokens.redeemJoinToken, initial, '', { ...ports, trustBundle: root.pem, csr: worker.csr, role }],
  ] as const)
    await expect(async () => await callWith(call, ...given)).rejects.toThrow('no option "role"')
})

it('notEvicted needs whenStale', () => {
  const source = { readView: () => viewWith(), now: () => now }
  for (const options of [source, { ...source, whenStale: undefined }])
    expect(() => callWith(identity.notEvicted, options)).toThrow("whenStale must be 'refuse' or 'pass'")
})

it('no certificate gets a node id of digits, which peers would refuse', async () => {
  const grant = { ...worker.grant, nodeId: identity.parseNodeId('7'.padStart(25, '0')) }
  await expect(identity.issueCertificate(ca, worker.csr, grant, ports)).rejects.toThrow('at least one letter')
  expect(() => encodeCfsslRequest(worker.csr, grant, { now })).toThrow('at least one letter')
})

it.each([
  ['token', tokens.parseJoinToken, `SWMTKN-1-${'0'.repeat(50)}-${'0'.repeat(25)}`],
  ['unlock key', tokens.parseUnlockKey, `SWMKEY-1-${'A'.repeat(43)}`],
])('the error for a %s in UTF-16 names the encoding', (_kind, parse, text) => {
  expect(() => parse(text)).not.toThrow()
  expect(() => parse(Buffer.from(`\ufeff${text}`, 'utf16le').toString('utf8'))).toThrow('must be UTF-8')
})
