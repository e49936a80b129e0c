import { createNodeKey, systemVerifier as verifier } from 'leastwise/identity/node'
import {
  type Certificate,
  type Csr,
  createCsr,
  type ExternalAuthorityOptions,
  type HttpRequest,
  openExternalAuthority,
  parseCsr,
  verifyOperator,
  verifyPeer,
} from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it } from 'vitest'
import { OPERATOR_PROFILE } from '../../../../blocks/external/src/ca/external-authority.ts'
import {
  DEFAULT_OPERATOR_LIFETIME_MS,
  MAX_OPERATOR_LIFETIME_MS,
} from '../../../../blocks/membership/src/operator/issue-operator.ts'
import { OPERATOR_UNIT } from '../../../../blocks/membership/src/operator/operator-identity.ts'
import {
  basicConstraints,
  CLIENT,
  CN,
  extKeyUsage,
  forgeName,
  keyUsage,
  O,
  OU,
  SERVER,
} from '../../../packages/identity/support/forge.ts'
import { altNames } from '../../../packages/identity/support/forged-names.ts'
import { testClusterId, testNodeId } from '../../../support/test-authority.ts'
import {
  askedOf,
  asking,
  type Bend,
  DAY_MS,
  type FakeCa,
  fakeCa,
  fakeServer,
  goodAnswer,
  HOUR_MS,
  MINUTE_MS,
  NOW,
  URL_1,
  withExtensions,
} from '../support/external-support.ts'

const grant = { operatorId: testNodeId(7), clusterId: testClusterId(3) }

/** Changes a certificate as the cfssl profile for operators does. */
const narrow: Bend = (forgery, asked) => ({
  ...withExtensions(keyUsage(0x80), extKeyUsage(CLIENT))(forgery, asked),
  notAfter: forgery.notBefore + 5 * MINUTE_MS + 8 * HOUR_MS,
})
const then =
  (next: Bend): Bend =>
  (forgery, asked) =>
    next(narrow(forgery, asked), asked)

describe('an operator with an external CA', () => {
  let ca: FakeCa
  let other: FakeCa
  let csr: Csr
  beforeAll(async () => {
    ca = await fakeCa()
    other = await fakeCa({ number: 2 })
    csr = await createCsr(createNodeKey())
  })
  const server = (bend: Bend = narrow, by = ca, key?: Uint8Array) =>
    fakeServer(async ({ body }: HttpRequest) => {
      const asked = askedOf(body)
      return goodAnswer(await by.sign(asked, key ?? parseCsr(asked.certificate_request).publicKey, bend))
    })
  const open = (http = server(), more: Partial<ExternalAuthorityOptions> = {}) =>
    openExternalAuthority({ urls: [URL_1], http, roots: [ca.root], verifier, ...more })
  const issued = async (bend?: Bend): Promise<Certificate> =>
    await open(server(bend)).issueOperator(csr, grant, asking())

  it('gets a certificate that is accepted as an operator’s and refused as a node’s', async () => {
    const certificate = await issued()
    const against = { roots: [ca.root], now: NOW, clusterId: grant.clusterId, verifier }
    expect(verifyOperator([certificate], against)).toMatchObject(grant)
    await expect(verifyPeer([certificate], against)).rejects.toThrowCode('PEER_PROFILE_INVALID')
  })

  it('has its certificate requested without DNS names, with the operator profile, for eight hours', async () => {
    const http = server()
    await open(http).issueOperator(csr, grant, asking())
    const asked = askedOf(http.asked[0]!.body)
    expect(asked).toMatchObject({
      hosts: [],
      profile: 'leastwise-operator',
      subject: { CN: grant.operatorId, names: [{ O: grant.clusterId, OU: OPERATOR_UNIT }] },
    })
    expect(OPERATOR_PROFILE).toBe('leastwise-operator')
    expect(Date.parse(asked.NotAfter)).toBe(NOW + DEFAULT_OPERATOR_LIFETIME_MS)
    const named = server()
    await open(named, { operatorProfile: 'people', profile: 'nodes', label: 'second' }).issueOperator(
      csr,
      grant,
      asking(),
    )
    expect(askedOf(named.asked[0]!.body)).toMatchObject({ profile: 'people', label: 'second' })
  })

  it.each<[string, string, Bend]>([
    ['the default profile, which is for nodes', 'ISSUED_USAGE_MISMATCH', (forgery) => forgery],
    ['serverAuth in addition', 'ISSUED_USAGE_MISMATCH', then(withExtensions(extKeyUsage(SERVER, CLIENT)))],
    ['another use of the key', 'ISSUED_USAGE_MISMATCH', then(withExtensions(keyUsage(0xa0)))],
    ['a name', 'ISSUED_NAMES_MISMATCH', then(withExtensions(altNames('swarm-manager')))],
    ['the rights of a ca', 'ISSUED_CONSTRAINTS_MISMATCH', then(withExtensions(basicConstraints(true)))],
    [
      'one more extension',
      'ISSUED_EXTENSION_UNEXPECTED',
      then(withExtensions({ type: '1.2.3.4', value: Uint8Array.of(5, 0) })),
    ],
    [
      'the subject of a manager',
      'ISSUED_SUBJECT_MISMATCH',
      then((forgery) => ({
        ...forgery,
        subject: forgeName([O, grant.clusterId], [OU, 'swarm-manager'], [CN, grant.operatorId]),
      })),
    ],
    [
      'another operator’s id',
      'ISSUED_SUBJECT_MISMATCH',
      then((forgery) => ({
        ...forgery,
        subject: forgeName([O, grant.clusterId], [OU, OPERATOR_UNIT], [CN, testNodeId(8)]),
      })),
    ],
    ['a longer life', 'ISSUED_LIFETIME_MISMATCH', then((forgery) => ({ ...forgery, notAfter: NOW + 9 * HOUR_MS }))],
    [
      'a life that has ended',
      'ISSUED_LIFETIME_MISMATCH',
      then((forgery) => ({ ...forgery, notAfter: NOW - MINUTE_MS })),
    ],
  ])('gets no certificate that has %s: %s', async (_what, code, bend) => {
    await expect(issued(bend)).rejects.toThrowCode(code)
  })

  it('gets no certificate that is for another key, or under another root', async () => {
    const key = createNodeKey().publicKey
    await expect(open(server(narrow, ca, key)).issueOperator(csr, grant, asking())).rejects.toThrowCode(
      'ISSUED_KEY_MISMATCH',
    )
    await expect(open(server(narrow, other)).issueOperator(csr, grant, asking())).rejects.toThrowCode(
      'ISSUED_ISSUER_UNTRUSTED',
    )
  })

  it('sends no request with an intermediate, an invalid lifetime, one beyond the root, or a forged CSR', async () => {
    const http = server()
    const under = open(http, { intermediates: [other.root] })
    await expect(under.issueOperator(csr, grant, asking())).rejects.toThrowCode('AUTHORITY_UNFIT')
    for (const lifetimeMs of [0, 999, MAX_OPERATOR_LIFETIME_MS + 1, Number.NaN])
      await expect(open(http).issueOperator(csr, { ...grant, lifetimeMs }, asking())).rejects.toThrow(RangeError)
    const ending = asking({ now: NOW + 20 * 365 * DAY_MS - HOUR_MS })
    await expect(open(http).issueOperator(csr, grant, ending)).rejects.toThrowCode('LIFETIME_EXCEEDS_ISSUER')
    const forged = { ...csr, publicKey: (await createCsr(createNodeKey())).publicKey }
    await expect(open(http).issueOperator(forged, grant, asking())).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
    const unsigned = parseCsr(csr.der.with(-1, csr.der.at(-1)! ^ 1))
    await expect(open(http).issueOperator(unsigned, grant, asking())).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
    const gone = AbortSignal.abort(new Error('gave up'))
    await expect(open(http).issueOperator(csr, grant, asking({ signal: gone }))).rejects.toThrow('gave up')
    expect(http.asked).toEqual([])
  })
})
