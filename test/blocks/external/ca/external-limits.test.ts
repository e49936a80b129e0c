import { systemVerifier as verifier } from 'leastwise/identity/node'
import { createCsr, openExternalAuthority } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { decodeCfsslAnswer } from '../../../../blocks/external/src/ca/cfssl-answer.ts'
import { verifyCrossSigned } from '../../../../blocks/external/src/ca/verify-cross-signed.ts'
import { ISSUED_TOLERANCE_MS } from '../../../../blocks/external/src/ca/verify-issued.ts'
import { CLIENT, extKeyUsage, keyUsage } from '../../../packages/identity/support/forge.ts'
import { forgedCa, keyOf } from '../../../packages/identity/support/forged-ca.ts'
import { testClusterId, testNodeId } from '../../../support/test-authority.ts'
import {
  answerOf,
  askedOf,
  asking,
  DAY_MS,
  fakeCa,
  fakeServer,
  goodAnswer,
  grantOf,
  URL_1,
  withExtensions,
} from '../support/external-support.ts'

describe('an external CA', () => {
  const operator = { operatorId: testNodeId(7), clusterId: testClusterId(3) }

  async function connect() {
    const [ca, csr] = [await fakeCa({ lifetimeMs: 30 * DAY_MS }), await createCsr(keyOf(1))]
    const marksWrongly = withExtensions(keyUsage(0x80), { ...extKeyUsage(CLIENT), critical: true })
    const http = fakeServer(async ({ body }) => goodAnswer(await ca.sign(askedOf(body), csr.publicKey, marksWrongly)))
    return { csr, http, authority: openExternalAuthority({ urls: [URL_1], http, roots: [ca.root], verifier }) }
  }

  it('is not asked in a dry run for a certificate that would outlive its root', async () => {
    const { http, authority } = await connect()
    await expect(authority.dryRun(keyOf(1), grantOf(), asking())).rejects.toThrowCode('LIFETIME_EXCEEDS_ISSUER')
    expect(http.asked).toEqual([])
  })

  it.each(['clusterId', 'operatorId'])('is not asked for an operator without a %s', async (name) => {
    const { csr, http, authority } = await connect()
    await expect(authority.issueOperator(csr, { ...operator, [name]: undefined }, asking())).rejects.toThrow(name)
    expect(http.asked).toEqual([])
  })

  it('cannot give an operator a certificate that each manager would refuse', async () => {
    const { csr, authority } = await connect()
    await expect(authority.issueOperator(csr, operator, asking())).rejects.toThrow(
      'wrong critical flag on an extension',
    )
  })

  it('cannot cross-sign a root beyond the end of that root', async () => {
    const [{ certificate: old }, { certificate: root }] = [await forgedCa(1), await forgedCa(2)]
    const { certificate } = await forgedCa(2, { notAfter: root.notAfter + ISSUED_TOLERANCE_MS + 1000 }, 1)
    const verified = verifyCrossSigned(certificate, { root, roots: [old], now: asking().now, verifier })
    await expect(verified).rejects.toThrow('expires later than the new root')
  })

  it.each([
    [200, { success: true, result: {} }, 'is not a CFSSL response'],
    [500, '', 'has a server error'],
  ])('gives no certificate with the status %i and the body %j', (status, body, reason) => {
    expect(() => decodeCfsslAnswer(answerOf(body, status))).toThrow(reason)
  })
})
