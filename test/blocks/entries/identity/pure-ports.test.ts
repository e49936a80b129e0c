import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import * as identity from 'leastwise/identity/parts'
import { webVerifier } from 'leastwise/identity/web'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { trustedTime } from '../../../../blocks/membership/src/eviction/trusted-time.ts'
import { isOverlong } from '../../../../blocks/membership/src/renewal/overlong.ts'
import { issuingPartsOf } from '../../../../blocks/membership/src/rotation/bundles.ts'
import { comesFromRoots, isRootVouchedFor } from '../../../../blocks/membership/src/rotation/vouched-root.ts'
import { DAY, HOUR, issuingManager } from '../../membership/support/intermediate-support.ts'
import { verifyEvictionList } from '../../membership/support/verify-eviction-list.ts'

const signer = createNodeKey()
const root = await identity.selfSignedRoot(signer, systemPorts)
const ca = await identity.openAuthority({ certificate: root, signer }, systemPorts)
const csr = await identity.createCsr(createNodeKey())
const clusterId = identity.parseClusterId('c'.repeat(25))
const grant = { clusterId, nodeId: 'n'.repeat(25), role: 'manager', lifetimeMs: HOUR } as const
const leaf = await identity.issueCertificate(ca, csr, grant, systemPorts)
const trust = { ...systemPorts, clusterId, roots: [root] }
const forged = (der: Uint8Array): Uint8Array => der.with(-1, der.at(-1)! ^ 1)

it('a forged CSR is refused also without a verifier', async () => {
  const ports = { ...systemPorts, verifier: undefined as never }
  await expect(identity.verifyCsr(forged(csr.der))).rejects.toMatchObject({ code: 'CSR_SIGNATURE_INVALID' })
  await expect(identity.issueCertificate(ca, forged(csr.der), grant, ports)).rejects.toMatchObject({
    code: 'CSR_SIGNATURE_INVALID',
  })
  expect((await identity.issueCertificate(ca, csr.pem, grant, ports)).publicKey).toEqual(csr.publicKey)
})

it('selfSignedRoot blames the clock at the time 0, where mock timers and Cloudflare Workers begin', async () => {
  await expect(identity.selfSignedRoot(signer, { ...systemPorts, now: 0 })).rejects.toThrow(/^now is 0.*set the clock$/)
})

describe('an asynchronous verifier', () => {
  const options = { ...trust, now: Date.now(), verifier: webVerifier as never }

  it('does not make verifyPeerSync accept a forged manager', () => {
    expect(() => identity.verifyPeerSync([identity.parseCertificate(forged(leaf.der))], options)).toThrow('promise')
  })

  it('is reported by the checks of a cross-signed root', async () => {
    const stranger = await identity.selfSignedRoot(createNodeKey(), systemPorts)
    const state = {
      roots: [{ certificate: stranger.pem }],
      bridges: [{ certificate: root.pem, crossSigned: stranger.pem }],
    } as never
    const event = { type: 'rotation-started', root: { certificate: root.pem }, crossSigned: root.pem } as never
    expect(comesFromRoots(state, [root], systemPorts.verifier)).toBe(false)
    expect(() => comesFromRoots(state, [root], options.verifier)).toThrow('promise')
    expect(() => isRootVouchedFor(state, event, options.verifier)).toThrow('promise')
  })
})

it('isRevokedIssuer revokes with a row of a database, and may not return a promise', async () => {
  const { cluster, intermediate, issue } = await issuingManager()
  const chain = [await issue(), intermediate]
  const options = { ...systemPorts, now: cluster.now, clusterId: cluster.clusterId, roots: [cluster.root] }
  const verify = async (answer: unknown) =>
    await identity.verifyPeer(chain, { ...options, isRevokedIssuer: () => answer as boolean })
  expect((await verify(undefined)).role).toBe('worker')
  await expect(verify({ id: 7 })).rejects.toMatchObject({ code: 'PEER_ISSUER_REVOKED' })
  await expect(verify(Promise.resolve(true))).rejects.toThrow('promise')
})

describe('a function as now', () => {
  it('lets certificates expire in a server that keeps a spread of systemPorts', async () => {
    expect(identity.renewalDelay(leaf, trust.now, 0.9)).toBeGreaterThan(0)
    vi.setSystemTime(Date.now() + DAY)
    onTestFinished(() => {
      vi.useRealTimers()
    })
    expect(identity.renewalDelay(leaf, trust.now, 0.9)).toBe(0)
    await expect(identity.verifyPeer([leaf], trust)).rejects.toMatchObject({ code: 'PEER_EXPIRED' })
    expect(() => identity.verifyPeerSync([leaf], trust)).toThrowCode('PEER_EXPIRED')
    const renewed = await identity.issueCertificate(ca, csr, grant, trust)
    expect((await identity.verifyPeer([renewed], trust)).role).toBe('manager')
  })

  it('is read once in each call', async () => {
    const now = vi.fn(Date.now)
    await identity.selfSignedRoot(signer, { ...trust, now })
    await identity.verifyPeer([await identity.issueCertificate(ca, csr, grant, { ...trust, now })], { ...trust, now })
    expect(now).toHaveBeenCalledTimes(3)
  })

  it('is refused by each part that takes only a number', async () => {
    const [now, state] = [Date.now as never, { bridges: [{}], rotation: null, notAfter: 0 } as never]
    for (const call of [
      () => identity.evictionsFrom(state, state, now),
      () => trustedTime(0, now),
      () => issuingPartsOf(state, now),
      () => isOverlong(state, { lifetimeMs: HOUR, now }),
      () => identity.verifyOperator([leaf], { ...trust, now }),
    ])
      expect(call).toThrow(/\bnow\b/)
    await expect(verifyEvictionList(new Uint8Array(), { ...trust, now, view: identity.noEvictions })).rejects.toThrow(
      /\bnow\b/,
    )
  })
})

it.each([
  ['text', String],
  ['a Date', (ms: number) => new Date(ms)],
  ['an object of a date library', (ms: number) => ({ valueOf: () => ms })],
])('the parts for evictions and rotations read a time that is %s', async (_name, convert) => {
  const at = Math.ceil(Date.now() / 1000) * 1000
  const now = convert(at) as never
  const state = { rotation: null, roots: [{ certificate: root.pem }], bridges: [{ until: at - 1 }] } as never
  const event = { type: 'node-evicted', nodeId: grant.nodeId, until: at + HOUR } as never
  expect(trustedTime(at - 1, now)).toBe(now)
  expect(identity.evictionsFrom(identity.membership.initial, event, now)).toMatchObject([{ at }])
  expect(issuingPartsOf(state, now).intermediates).toEqual([])
  expect(isOverlong({ notAfter: at + 48 * HOUR } as never, { lifetimeMs: HOUR, now })).toBe(true)
  const list = { clusterId: trust.clusterId, sequence: 1, base: 0, issuedAt: at, validUntil: at + HOUR, evictions: [] }
  const bytes = await identity.signEvictionList(list, { signer, chain: [] })
  expect(await verifyEvictionList(bytes, { ...trust, now, view: identity.noEvictions })).toMatchObject(list)
})

it('webVerifier refuses a valid ECDSA signature that claims to be RSA', async () => {
  expect(await webVerifier.verify(csr, csr.signatureAlgorithm, csr.tbs, csr.signature)).toBe(true)
  expect(await webVerifier.verify(csr, 'rsa-sha256', csr.tbs, csr.signature)).toBe(false)
})
