import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { createNodeKey } from '@leastwise/identity/node/signer.ts'
import { expect, it } from 'vitest'
import { MAX_CERTIFICATE_BYTES } from '../../../../packages/identity/src/certificate/certificate.ts'
import { MAX_CHAIN_CERTIFICATES } from '../../../../packages/identity/src/certificate/chain.ts'
import { pemSizeOf } from '../../../../packages/identity/src/certificate/document.ts'
import { formatPem } from '../../../../packages/identity/src/certificate/pem.ts'
import { encodeOctets } from '../../../../packages/identity/src/der/writer.ts'
import { CA, CN, forge, forgeName, VECTOR_NOW } from '../support/forge.ts'

/** Returns the PEM of a root that has exactly this size in DER. */
async function rootOfSize(bytes: number): Promise<string> {
  // All signatures of Ed25519 have the same length.
  const signer = createNodeKey('ed25519')
  const name = forgeName([CN, 'root'])
  const fields = {
    issuer: name,
    subject: name,
    publicKey: signer.publicKey,
    notBefore: VECTOR_NOW,
    notAfter: VECTOR_NOW,
  }
  const padded = async (padding: number) =>
    await forge({
      ...fields,
      signer,
      extensions: [...CA, { type: '1.2.3', value: encodeOctets(new Uint8Array(padding)) }],
    })
  const overhead = (await padded(1000)).length - 1000
  return formatPem('CERTIFICATE', await padded(bytes - overhead))
}

it.each([
  ['chain', parseCertificateChain],
  ['trust bundle', (pem: string) => parseTrustBundle(pem).roots],
])('a %s can have a certificate of the maximum size, and none with one more byte', async (_, parse) => {
  const [largest, tooLarge] = [await rootOfSize(MAX_CERTIFICATE_BYTES), await rootOfSize(MAX_CERTIFICATE_BYTES + 1)]
  expect(parse(largest)[0]?.der.length).toBe(MAX_CERTIFICATE_BYTES)
  expect(() => parse(tooLarge)).toThrowCode('CERTIFICATE_TOO_LARGE')
})

it('the longest chain of the largest certificates is accepted, and a text above the limit is not parsed', async () => {
  const longest = (await rootOfSize(MAX_CERTIFICATE_BYTES)).repeat(MAX_CHAIN_CERTIFICATES)
  const limit = MAX_CHAIN_CERTIFICATES * pemSizeOf(MAX_CERTIFICATE_BYTES)
  expect(parseCertificateChain(longest)).toHaveLength(MAX_CHAIN_CERTIFICATES)
  expect(() => parseCertificateChain(longest.padEnd(limit, 'x'))).toThrowCode('CERTIFICATE_MALFORMED')
  expect(() => parseCertificateChain(longest.padEnd(limit + 1, 'x'))).toThrowCode('CERTIFICATE_TOO_LARGE')
})
