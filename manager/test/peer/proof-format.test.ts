import { createPrivateKey, sign } from 'node:crypto'
import { createNodeKey, exportPrivateKey, systemRandom, systemVerifier } from 'leastwise/identity/node'
import { selfSignedRoot } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { testCluster } from '../../../test/support/test-authority.ts'
import {
  createProofSigner,
  createProofVerifier,
  readProofJwtHeader,
} from '../../packages/peer/src/proofs/proof-format.ts'
import { parseRequestUrl } from '../../packages/peer/src/proofs/proof-url.ts'
import { formatToldTime, parseToldTime } from '../../packages/peer/src/proofs/time-tickets.ts'

const { issue, now } = await testCluster()
const node = await issue()
const signProof = createProofSigner(node)
const prove = (path: string): string =>
  signProof({
    method: 'GET',
    target: parseRequestUrl('test', `https://app.example/${path}`),
    bodyDigest: undefined,
    now,
  })

describe('the size of a request proof', () => {
  it('can be 8000 characters for a verifier, and not 8001', () => {
    const proof = prove('')
    const ofLength = (length: number): string => proof.padStart(length, 'e')
    expect(() => readProofJwtHeader(ofLength(8000))).not.toThrow()
    expect(() => readProofJwtHeader(ofLength(8001))).toThrowCode('PROOF_TOO_LARGE')
  })

  it('includes the signature when a signer checks it', () => {
    // Three characters of the path take four characters of the proof.
    const fitting = 'a'.repeat(3 * Math.floor((8000 - prove('').length) / 4))
    expect(prove(fitting).length).toBeGreaterThan(7996)
    expect(() => prove(`${fitting}aaa`)).toThrowCode('PROOF_TOO_LARGE')
  })
})

it.each(['p384', 'ed25519'] as const)('a key of the type %s cannot sign request proofs', async (keyType) => {
  const key = createNodeKey(keyType)
  const { pem } = await selfSignedRoot(key, { now, random: systemRandom, verifier: systemVerifier })
  const identity = { privateKey: exportPrivateKey(key), certificateChain: pem }
  expect(() => createProofSigner(identity)).toThrowCode('PROOF_MALFORMED')
})

it('a request proof is refused if its signature is cut short or has further bytes', () => {
  const [proof, verify] = [prove(''), createProofVerifier(node.certificate)]
  expect(verify(proof).htm).toBe('GET')
  for (const changed of [proof.slice(0, -2), `${proof}AA`]) expect(() => verify(changed)).toThrowCode('PROOF_FORGED')
})

describe('the claims of a request proof with a valid signature', () => {
  const claims = { jti: 'a'.repeat(16), htm: 'GET', htu: 'https://app.example/', iat: 1, qsh: 'q', bsh: 'b' }
  const key = createPrivateKey({ key: Buffer.from(node.privateKey), format: 'der', type: 'pkcs8' })
  const verify = (value: unknown) => {
    const signed = `${readProofJwtHeader(prove(''))}.${Buffer.from(JSON.stringify(value)).toString('base64url')}`
    const signature = sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' })
    return createProofVerifier(node.certificate)(`${signed}.${signature.toString('base64url')}`)
  }

  it('are returned if they are complete', () => {
    expect(verify(claims)).toEqual(claims)
  })

  it.each<[string, unknown, string]>([
    ['are a string', JSON.stringify(claims), 'is not JSON'],
    ['are a list', [claims], 'is not JSON'],
    ['have a number as the digest of the body', { ...claims, bsh: 1 }, 'lacks a claim'],
  ])('are refused if they %s', (_, value, message) => {
    expect(() => verify(value)).toThrowCode('PROOF_MALFORMED')
    expect(() => verify(value)).toThrow(message)
  })
})

it('the time header of a verifier is ignored if it is missing, malformed, or has a malformed ticket', () => {
  const told = { isRefusal: true, saidAt: 1000, ticket: `verifier.5.${'m'.repeat(16)}` }
  expect(parseToldTime(formatToldTime(told))).toEqual(told)
  for (const header of [null, 'soon', formatToldTime({ ...told, ticket: `${told.ticket}m` })])
    expect(parseToldTime(header)).toBeNull()
})
