import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import * as identity from 'leastwise/identity/parts'
import { mintJoinToken, parseJoinToken, redeemJoinToken, tokenRegistry, verifyTrustBundle } from 'leastwise/tokens'
import { expect, it } from 'vitest'
import { heldOf, recoveryScene } from '../../membership/support/recovery-support.ts'
import { verifyEvictionList } from '../../membership/support/verify-eviction-list.ts'

const bufferOf = (bytes: Uint8Array) => Uint8Array.from(bytes).buffer

/** Some decoders of MessagePack let the key `__proto__` of a message set the prototype. */
const inheriting = (parent: object, shown: Uint8Array, fields: object): never =>
  Object.setPrototypeOf(
    Object.fromEntries(shown.entries()),
    Object.setPrototypeOf({ length: shown.length, ...fields }, parent) as object,
  ) as never

/** A false `Buffer` that shows one content, and whose `subarray` returns another. */
const falseBuffer = (shown: Uint8Array, hidden: Uint8Array) =>
  inheriting(Buffer.alloc(0), shown, { subarray: hidden.subarray.bind(hidden) })

const ports = { ...systemPorts, now: Date.now() }
const [key, otherKey] = [createNodeKey('ed25519'), createNodeKey('ed25519')]
const [root, otherRoot] = [await identity.selfSignedRoot(key, ports), await identity.selfSignedRoot(otherKey, ports)]
const [first, other] = [await identity.createCsr(key), await identity.createCsr(otherKey)]
const cluster = { ...ports, trustBundle: root.pem }
const { token, events } = mintJoinToken(tokenRegistry.initial, { role: 'manager' }, cluster)

it.each([
  ['Buffer', falseBuffer(other.der, first.der)],
  ['ArrayBuffer', inheriting(new ArrayBuffer(0), first.der, { der: other.der })],
])('a used token gives no id to a request whose der only inherits from %s', (_what, der) => {
  const minted = events.reduce(tokenRegistry.evolve, tokenRegistry.initial)
  const used = redeemJoinToken(minted, token, { ...cluster, csr: first }).events.reduce(tokenRegistry.evolve, minted)
  const csr = { publicKey: first.publicKey, der }
  expect(() => redeemJoinToken(used, token, { ...cluster, csr })).toThrowCode('TOKEN_EXHAUSTED')
})

it.each([
  ['a false Buffer', { publicKey: falseBuffer(first.publicKey, other.publicKey) }],
  ['wider numbers', { publicKey: Uint16Array.from(first.publicKey) as never }],
])('verifyCsr refuses %s as the key', async (_what, fields) => {
  await expect(identity.verifyCsr({ ...first, ...fields })).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
})

it('verifyCsr accepts no object that states a class of its own', async () => {
  const forged: object = falseBuffer(first.der, other.der)
  Object.assign(forged, { constructor: { prototype: Object.getPrototypeOf(forged) as object } })
  await expect(identity.verifyCsr(forged as never)).rejects.toThrow(TypeError)
})

it('the roots that a token has vouched for are those that the parser reads', () => {
  const [pem, hidden] = [Buffer.from(root.pem), { rawData: bufferOf(Buffer.from(otherRoot.pem)) }]
  const trust = (bundle: never) => {
    verifyTrustBundle(parseJoinToken(token), bundle, ports.digest)
    return identity.parseTrustBundle(bundle).roots[0]?.pem
  }
  expect(trust(structuredClone(Object.assign([...pem], hidden)) as never)).toBe(root.pem)
  expect(() => trust(inheriting(new ArrayBuffer(0), pem, hidden))).toThrow(TypeError)
})

it("a node does not recover another one with a false Buffer of that node's key", async () => {
  const scene = await recoveryScene()
  const [victim, own] = [await scene.join(), heldOf(await scene.cluster.issue())]
  const { keyType, publicKey } = victim.signer
  const certificate = { keyType, publicKey: falseBuffer(publicKey, own.signer.publicKey) } as never
  const linked = { certificate, keyLinks: new Uint8Array() }
  const request = await scene.request({ ...own, nodeId: victim.nodeId }, { linked })
  await expect(scene.prove(request, scene.cluster.now)).rejects.toThrow(TypeError)
})

it('an eviction list that only states a length is not copied', async () => {
  const trust = { ...ports, roots: [root], clusterId: identity.parseClusterId('c'.repeat(25)) }
  await expect(
    verifyEvictionList({ length: 2 ** 53 } as never, { ...trust, view: identity.noEvictions }),
  ).rejects.toThrowCode('EVICTION_LIST_MALFORMED')
})
