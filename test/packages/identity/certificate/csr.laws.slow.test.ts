import { createNodeKey, systemVerifier } from '@leastwise/identity/node/signer.ts'
import * as fc from 'fast-check'
import { type Csr, createCsr, parseCsr } from 'leastwise/identity'
import { toPkcs10 } from 'leastwise/identity/x509'
import { describe, expect, it } from 'vitest'
import { parseCsr as parseCsrStrictly } from '../../../../packages/identity/src/certificate/csr.ts'
import { codePoint } from '../../../support/code-point.ts'
import { codeOf, derOf, OPENSSL } from '../support/forge.ts'

const CODES = new Set(['CSR_MALFORMED', 'CSR_KEY_UNSUPPORTED', 'CSR_TOO_LARGE'])
const wish = OPENSSL.requests.accepted[3]!

const proves = (der: Uint8Array): boolean => {
  const csr = parseCsr(der)
  return systemVerifier.verify(csr, csr.signatureAlgorithm, csr.tbs, csr.signature)
}

const keyInOtherReader = (csr: Csr): Uint8Array | null => {
  try {
    return new Uint8Array(toPkcs10(csr).publicKey.rawData)
  } catch {
    return null
  }
}

describe('every certificate request', () => {
  it('is refused if it is truncated at any byte, or has a trailing byte', () => {
    for (const der of [derOf(wish.pem), derOf(OPENSSL.requests.accepted[2]!.pem)]) {
      for (let length = 0; length < der.length; length += 1) {
        expect(
          codeOf(() => parseCsr(der.subarray(0, length))),
          `cut at ${length}`,
        ).toBe('CSR_MALFORMED')
      }
      expect(codeOf(() => parseCsr(Uint8Array.of(...der, 0)))).toBe('CSR_MALFORMED')
    }
    for (let length = 0; length < wish.pem.length; length += 1) {
      expect(
        codeOf(() => parseCsrStrictly(wish.pem.slice(0, length))),
        `cut at ${length}`,
      ).toBe('CSR_MALFORMED')
    }
    // The public parser accepts a file that lacks only the last dashes or the line end.
    for (let length = 0; length < wish.pem.lastIndexOf('-----'); length += 1)
      expect(codeOf(() => parseCsr(wish.pem.slice(0, length)))).toBe('CSR_MALFORMED')
  })

  it('is refused, or has an invalid signature, if any bit is flipped', async () => {
    const samples = [
      derOf(wish.pem),
      (await createCsr(createNodeKey())).der,
      (await createCsr(createNodeKey('ed25519'))).der,
    ]
    for (const der of samples) {
      for (let bit = 0; bit < der.length * 8; bit += 1) {
        const flipped = Uint8Array.from(der)
        flipped[bit >> 3]! ^= 1 << (bit & 7)
        let proven = false
        const code = codeOf(() => {
          proven = proves(flipped)
        })
        expect(code === 'ok' ? !proven : CODES.has(code), `bit ${bit}: ${code}`).toBe(true)
      }
    }
  })

  it('with random changes gives a coded error, or parses and keeps the same bytes', async () => {
    const mutated = fc
      .tuple(
        fc.constantFrom(...OPENSSL.requests.accepted.map(({ pem }) => derOf(pem))),
        fc.nat(),
        fc.uint8Array({ maxLength: 6 }),
        fc.nat(3),
      )
      .map(([der, at, patch, drop]) => {
        const start = at % der.length
        return Uint8Array.of(...der.subarray(0, start), ...patch, ...der.subarray(start + drop))
      })
    await fc.assert(
      fc.property(fc.oneof(mutated, fc.uint8Array({ maxLength: 400 })), (bytes) => {
        const code = codeOf(() => {
          const csr = parseCsr(bytes)
          expect(csr.der).toEqual(bytes)
          expect(parseCsr(csr.pem).der).toEqual(bytes)
          // `parseCsr` does not interpret the subject or the requested extensions, so the other parser may refuse more
          // requests. The two parsers must never read different keys.
          const other = keyInOtherReader(csr)
          if (other !== null) expect(other).toEqual(csr.publicKey)
        })
        expect(code === 'ok' || CODES.has(code)).toBe(true)
      }),
      { numRuns: 3000 },
    )
  })

  it('that is random text is refused with a coded error', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: codePoint, maxLength: 200 }), (text) => CODES.has(codeOf(() => parseCsr(text)))),
      { numRuns: 500 },
    )
  })
})
