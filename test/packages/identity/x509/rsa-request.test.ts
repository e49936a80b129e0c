import { expect, it } from 'vitest'
import { readRsaRequest } from '../../../../packages/identity/src/x509/rsa-request.ts'
import { derOf, OPENSSL } from '../support/forge.ts'

it('a request with an RSA key is read only if that key has signed it', async () => {
  const der = derOf(OPENSSL.requests.unsupported.find(({ what }) => what === 'rsa2048')!.pem)
  expect(await readRsaRequest(der, crypto)).toMatchObject({ keyType: 'rsa' })
  await expect(readRsaRequest(der.fill(0, -8), crypto)).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
})
