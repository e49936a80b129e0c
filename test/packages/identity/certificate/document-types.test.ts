import { parseCertificate } from 'leastwise/identity'
import { expect, it } from 'vitest'
import { testCluster } from '../../../support/test-authority.ts'

it('parseCertificate throws a TypeError for input that is neither text nor bytes, and keeps working', async () => {
  const { root: certificate } = await testCluster()
  for (const input of [7, null, undefined, {}, [], { length: 3 }])
    expect(() => parseCertificate(input as never)).toThrow(TypeError)
  const read = [certificate.der, certificate.der].map((der) => parseCertificate(der))
  expect(read[0]!.der.byteOffset).not.toBe(read[1]!.der.byteOffset)
  expect(read.map(({ pem }) => pem)).toEqual([certificate.pem, certificate.pem])
})
