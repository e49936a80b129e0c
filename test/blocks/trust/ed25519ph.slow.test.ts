import { createPublicKey, generateKeyPairSync } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { verifyEd25519ph } from '../../../blocks/trust/src/node/images/cosign.ts'

// The test vector of RFC 8032 section 7.3.
const KEY = createPublicKey({
  key: Buffer.from('302a300506032b6570032100ec172b93ad5e563bf4932c70e1245034c35467ef2efd4d64ebf819683467e2bf', 'hex'),
  format: 'der',
  type: 'spki',
})
const MESSAGE = Buffer.from('abc')
const R = '98a70222f0b8121aa9d30f813d683f809e462b469c7ff87639499bb94e6dae41'
const S = '31f85042463c2a355a2003d062adf5aaa10b8c61e636062aaad11c2a26083406'
const SIGNATURE = Buffer.from(R + S, 'hex')

describe('Ed25519ph', () => {
  it('accepts a signature for its message and its key alone', () => {
    expect(verifyEd25519ph(MESSAGE, KEY, SIGNATURE)).toBe(true)
    expect(verifyEd25519ph(Buffer.from('abd'), KEY, SIGNATURE)).toBe(false)
    expect(verifyEd25519ph(MESSAGE, generateKeyPairSync('ed25519').publicKey, SIGNATURE)).toBe(false)
  })

  it('refuses a changed, truncated or empty signature, and a scalar that is not reduced', () => {
    const order = 2n ** 252n + 27742317777372353535851937790883648493n
    const larger = BigInt(`0x${Buffer.from(S, 'hex').reverse().toString('hex')}`) + order
    const unreduced = Buffer.concat([Buffer.from(R, 'hex'), Buffer.from(larger.toString(16), 'hex').reverse()])
    const changed = [0, 13, 31, 32, 47, 63].map((at) => SIGNATURE.map((byte, each) => (each === at ? byte ^ 1 : byte)))
    for (const signature of [...changed, unreduced, SIGNATURE.subarray(1), Buffer.alloc(0), Buffer.alloc(64)])
      expect(verifyEd25519ph(MESSAGE, KEY, signature)).toBe(false)
  })
})
