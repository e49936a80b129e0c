import { createNodeKey, systemVerifier } from '@leastwise/identity/node/signer.ts'
import { parseCsr, verifyCsr } from 'leastwise/identity'
import { expect, it } from 'vitest'
import { encodeSignatureAlgorithm } from '../../../../packages/identity/src/certificate/algorithms.ts'
import { explicit, SET } from '../../../../packages/identity/src/der/tags.ts'
import {
  encodeBitString,
  encodeElement,
  encodeSequence,
  encodeUnsigned,
} from '../../../../packages/identity/src/der/writer.ts'

const key = createNodeKey()

function request({ subject = encodeSequence(), attributes = encodeElement(explicit(0)), signer = key }): Uint8Array {
  const tbs = encodeSequence(encodeUnsigned(Uint8Array.of(0)), subject, key.publicKey, attributes)
  return encodeSequence(tbs, encodeSignatureAlgorithm('ecdsa-sha256'), encodeBitString(signer.sign(tbs)))
}

it.each([
  ['subject', 'has no subject field'],
  ['attributes', 'has another element where its attributes belong'],
])('a certificate request with a set as its %s is refused with a message that names the field', (field, message) => {
  const parse = () => parseCsr(request({ [field]: encodeElement(SET) }))
  expect(parse).toThrowCode('CSR_MALFORMED')
  expect(parse).toThrow(message)
})

it('a certificate request is accepted only with a signature of the key that it carries', async () => {
  await expect(verifyCsr(parseCsr(request({})), systemVerifier)).resolves.toBeUndefined()
  const forged = parseCsr(request({ signer: createNodeKey() }))
  await expect(verifyCsr(forged, systemVerifier)).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
})
