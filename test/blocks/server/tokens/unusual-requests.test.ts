import { rootCertificates } from 'node:tls'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { mintJoinToken, redeemJoinToken, tokenRegistry } from 'leastwise/tokens'
import { expect, it } from 'vitest'
import { encodeSequence } from '../../../../packages/identity/src/der/writer.ts'

const cluster = { ...systemPorts, trustBundle: rootCertificates[0]! }
const csr = await createCsr(createNodeKey())
const { token, events } = mintJoinToken(tokenRegistry.initial, { role: 'worker' }, cluster)
const minted = events.reduce(tokenRegistry.evolve, tokenRegistry.initial)
const joined = redeemJoinToken(minted, token, { ...cluster, csr })
const used = joined.events.reduce(tokenRegistry.evolve, minted)

const repeatWith = (pem: string): string => {
  const copy = { publicKey: csr.publicKey, pem }
  return redeemJoinToken(used, token, { ...cluster, csr: copy }).nodeId
}
const blockOf = (bytes: Uint8Array): string =>
  `-----BEGIN CERTIFICATE REQUEST-----\n${bytes.toBase64()}\n-----END CERTIFICATE REQUEST-----\n`
const subject = encodeSequence()
/** The signature is not valid. `redeemJoinToken` leaves that check to `verifyCsr`. */
const requestOf = (...attributes: readonly Uint8Array[]): Uint8Array => {
  const signed = encodeSequence(Uint8Array.of(2, 1, 0), subject, csr.publicKey, ...attributes)
  return encodeSequence(signed, encodeSequence(), Uint8Array.of(3, 1, 0))
}

it('a request without the field for attributes repeats the join of its key', () => {
  expect(repeatWith(blockOf(requestOf()))).toBe(joined.nodeId)
})

it.each([
  ['is encoded twice', blockOf(Buffer.from(csr.pem))],
  ['follows a block of indefinite length', blockOf(encodeSequence(Uint8Array.of(0x30, 0x80, 0, 0))) + csr.pem],
  ['has the marker of a block in a field', blockOf(requestOf(Uint8Array.of(0xa0, 5, ...Buffer.from('-----'))))],
])('a request that %s counts as a new join', (_what, pem) => {
  expect(() => repeatWith(pem)).toThrowCode('TOKEN_EXHAUSTED')
})
