import { readFileSync } from 'node:fs'
import { inspect } from 'node:util'
import { createNodeKey, hmacAuthenticator } from 'leastwise/identity/node/parts'
import { createCsr, IdentityError, parseCertificate, parseCfsslUrl, parseCsr } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { decodeCfsslAnswer, MAX_CFSSL_ANSWER_BYTES } from '../../../../blocks/external/src/ca/cfssl-answer.ts'
import {
  encodeAuthenticatedRequest,
  encodeCfsslRequest,
  encodeCrossSignRequest,
  encodeOperatorRequest,
} from '../../../../blocks/external/src/ca/cfssl-request.ts'
import { MAX_URL_LENGTH } from '../../../../blocks/external/src/ca/cfssl-url.ts'
import { createCrossSignCsr } from '../../../../blocks/external/src/ca/external-authority.ts'
import { MIN_HMAC_KEY_BYTES } from '../../../../blocks/external/src/ca/node/hmac-authenticator.ts'
import { MIN_LIFETIME_MS } from '../../../../packages/identity/src/issuing/lifetime.ts'
import {
  basicConstraints,
  CN,
  forge,
  forgeName,
  keyUsage,
  O,
  OU,
  subjectKeyId,
} from '../../../packages/identity/support/forge.ts'
import { testClusterId, testNodeId } from '../../../support/test-authority.ts'
import { answerOf, askedOf, DAY_MS, fakeRoot, grantOf, NOW, rsaSigner } from '../support/external-support.ts'

interface Recorded {
  readonly endpoint: string
  readonly request: Readonly<Record<string, unknown>> | string | null
  readonly status: number
  readonly answer: string
}

const read = (name: string): string =>
  readFileSync(new URL(`../../../vectors/identity/cfssl/${name}`, import.meta.url), 'utf8')
const RECORDED = JSON.parse(read('answers.json')) as Readonly<Record<string, Recorded>>
const recorded = (name: string): Recorded => RECORDED[name]!
const decode = (name: string) => decodeCfsslAnswer(answerOf(recorded(name).answer, recorded(name).status))
const TOKEN_KEY = Uint8Array.from(Buffer.from('0123456789ABCDEF0123456789ABCDEF', 'hex'))

const caught = (act: () => unknown): IdentityError => {
  try {
    act()
  } catch (error) {
    if (error instanceof IdentityError) return error
  }
  throw new Error('no refusal')
}

describe('the address of an external CA', () => {
  it.each([
    'https://127.0.0.1:8888/api/v1/cfssl/sign',
    'https://ca.example/api/v1/cfssl/authsign',
    'https://[::1]:8888/sign',
    'https://ca.example:65535',
    'https://localhost:8888',
    'https://[fd00::10.0.0.1]/sign',
    'https://ca-1.zone.example/a%20b/~x/',
  ])('may be %s', (text) => {
    expect(parseCfsslUrl(text)).toBe(text)
  })

  it.each([
    '',
    'http://ca.example/sign',
    'HTTPS://ca.example/sign',
    'https://',
    'https:///sign',
    'https://CA.example/sign',
    'https://user:password@ca.example/sign',
    'https://ca.example/sign?key=1',
    'https://ca.example/sign#top',
    'https://ca.example:0/sign',
    'https://ca.example:65536/sign',
    'https://ca..example/sign',
    'https://ca.example/sign\n',
    'https://[:4:1]/sign',
    'https://[::1%eth0]/sign',
    'https://[127.0.0.1]/sign',
    'https://[1::2::3]/sign',
    'https://256.0.0.1/sign',
    'https://127.1/sign',
    'https://2130706433/sign',
    'https://0x7f.1/sign',
    'https://ca.0x1/sign',
    'https://-ca.example/sign',
    'https://ca.example./sign',
    `https://${'a'.repeat(64)}.example/sign`,
    'https://ca.example\\sign',
    ' https://ca.example/sign',
    `https://ca.example/${'a'.repeat(MAX_URL_LENGTH)}`,
  ])('may not be %j', (text) => {
    expect(() => parseCfsslUrl(text)).toThrowCode('EXTERNAL_CA_URL_INVALID')
  })

  it('is not repeated in an error, because it may contain a password', () => {
    const error = caught(() => parseCfsslUrl('https://user:marked-secret@ca.example/sign'))
    expect(inspect(error)).not.toContain('marked-secret')
  })
})

describe('a request to cfssl', () => {
  it.each([
    ['worker', ['swarm-worker', testNodeId(7)]],
    ['manager', ['swarm-manager', testNodeId(7), 'swarm-ca']],
  ] as const)('for a %s contains the whole grant, in the fields of Docker Swarm', async (role, hosts) => {
    const csr = await createCsr(createNodeKey())
    const body = encodeCfsslRequest(csr, grantOf({ role, lifetimeMs: DAY_MS }), {
      now: NOW,
      profile: 'node',
      label: 'one',
    })
    expect(askedOf(body)).toEqual({
      hosts,
      certificate_request: csr.pem,
      subject: { CN: testNodeId(7), names: [{ O: testClusterId(3), OU: `swarm-${role}` }], SerialNumber: '' },
      profile: 'node',
      crl_override: '',
      label: 'one',
      NotBefore: '2026-11-21T11:00:20Z',
      NotAfter: '2026-11-22T12:00:20Z',
    })
  })

  it('has an empty profile and an empty label by default', async () => {
    const asked = askedOf(encodeCfsslRequest(await createCsr(createNodeKey()), grantOf(), { now: NOW }))
    expect([asked.profile, asked.label]).toEqual(['', ''])
  })

  it('is not made for a lifetime below the minimum', async () => {
    const csr = await createCsr(createNodeKey())
    const grant = grantOf({ lifetimeMs: MIN_LIFETIME_MS - 1 })
    expect(() => encodeCfsslRequest(csr, grant, { now: NOW })).toThrowCode('LIFETIME_TOO_SHORT')
  })

  it.each(['clusterId', 'operatorId'])('is not made for an operator with a name as its %s', async (field) => {
    const csr = await createCsr(createNodeKey())
    const grant = { clusterId: testClusterId(1), operatorId: testNodeId(1), [field]: 'shop' }
    expect(() => encodeOperatorRequest(csr, grant, { now: NOW })).toThrow(`${field} must be`)
  })

  it('to cross-sign a root contains its name, its constraints and the profile for CAs', async () => {
    const signer = createNodeKey()
    const subject = forgeName(['2.5.4.6', 'NL'], [O, 'one'], [O, 'two'], [OU, 'unit'], [CN, 'next'])
    const root = parseCertificate(
      await forge({
        ...{ issuer: subject, subject, publicKey: signer.publicKey, signer },
        ...{ notBefore: NOW, notAfter: NOW + DAY_MS - 20_000 },
        extensions: [keyUsage(0x06), basicConstraints(true, 1), subjectKeyId(new Uint8Array(20))],
      }),
    )
    const csr = await createCrossSignCsr(root, signer)
    expect(askedOf(encodeCrossSignRequest(root, csr))).toEqual({
      hosts: [],
      certificate_request: csr,
      subject: { CN: 'next', names: [{ C: 'NL' }, { O: 'one' }, { O: 'two' }, { OU: 'unit' }], SerialNumber: '' },
      profile: 'CA',
      crl_override: '',
      label: '',
      extensions: [{ id: '2.5.29.19', critical: true, value: '30060101ff020101' }],
      NotBefore: '2026-11-21T12:00:20Z',
      NotAfter: '2026-11-22T12:00:00Z',
    })
    // The strict parser of this package accepts the request, and finds the key of the root in it.
    expect(parseCsr(csr).publicKey).toEqual(root.publicKey)
  })

  it('to cross-sign a root works with an RSA key too, and needs the key of that root', async () => {
    const signer = rsaSigner()
    const root = await fakeRoot(2, signer)
    expect(await createCrossSignCsr(root, signer)).toMatch(/^-----BEGIN CERTIFICATE REQUEST-----\n/)
    await expect(createCrossSignCsr(root, rsaSigner())).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
  })

  it.each([
    [
      'two common names',
      [
        [CN, 'a'],
        [CN, 'b'],
      ],
    ],
    ['no common name', [[O, 'a']]],
    [
      'a part that the protocol has no field for',
      [
        [CN, 'a'],
        ['2.5.4.65', 'b'],
      ],
    ],
  ] as const)('is not made for a root with %s', async (_, attributes) => {
    const signer = createNodeKey()
    const subject = forgeName(...attributes)
    const times = { notBefore: NOW, notAfter: NOW + DAY_MS }
    const extensions = [keyUsage(0x06), basicConstraints(true)]
    const der = await forge({ issuer: subject, subject, publicKey: signer.publicKey, signer, ...times, extensions })
    expect(() => encodeCrossSignRequest(parseCertificate(der), '')).toThrowCode('AUTHORITY_UNFIT')
  })
})

describe('the token of a request', () => {
  it.each(['authsign-ok', 'authsign-badkey', 'authsign-tampered'])(
    'matches the recorded token only if the real server accepted it: %s',
    async (name) => {
      const { request, status } = recorded(name)
      const { token, request: inner } = request as { readonly token: string; readonly request: string }
      const bytes = Uint8Array.from(Buffer.from(inner, 'base64'))
      const made = await hmacAuthenticator(TOKEN_KEY).authenticate(bytes)
      expect(Buffer.from(made).toString('base64') === token).toBe(status === 200)
      const body = JSON.parse(Buffer.from(encodeAuthenticatedRequest(bytes, made)).toString()) as unknown
      expect(body).toEqual({ token: Buffer.from(made).toString('base64'), request: inner })
    },
  )

  it('needs a key of at least 16 bytes, which is copied and never printed', async () => {
    expect(() => hmacAuthenticator(new Uint8Array(MIN_HMAC_KEY_BYTES - 1))).toThrow(RangeError)
    const key = TOKEN_KEY.slice()
    const authenticator = hmacAuthenticator(key)
    const before = await authenticator.authenticate(new Uint8Array(3))
    key.fill(0)
    expect(await authenticator.authenticate(new Uint8Array(3))).toEqual(before)
    expect(inspect(authenticator, { depth: 9, showHidden: true })).not.toMatch(/0123456789abcdef|01 23 45 67/i)
  })
})

describe('an answer of cfssl', () => {
  const root = parseCertificate(read('root.pem'))

  it.each(['sign-ok', 'sign-unknown-profile', 'sign-profile-CA', 'authsign-ok'])(
    'that was recorded for %s decodes to its certificate',
    (name) => {
      const certificate = decode(name)
      expect(certificate.issuer.der).toEqual(root.subject.der)
      expect(certificate.isCa).toBe(name === 'sign-profile-CA')
    },
  )

  it('from the info endpoint, which returns the root, is refused', () => {
    expect(() => decode('info')).toThrowCode('EXTERNAL_CA_ANSWER_MALFORMED')
  })

  it.each([
    ['sign-empty', 'HTTP status 400, code 400'],
    ['sign-bad-csr', 'HTTP status 400, code 9002'],
    ['sign-notjson', 'HTTP status 400, code 400'],
    ['sign-GET', 'HTTP status 405, code 405'],
    [
      'sign-on-authserver',
      'HTTP status 404); check the path of the address, and whether the server wants authenticated requests',
    ],
    ['sign-authed-profile-on-sign', 'HTTP status 400, code 400'],
    ['authsign-badkey', 'HTTP status 400, code 400'],
    ['authsign-notoken', 'HTTP status 400, code 400'],
    ['authsign-tampered', 'HTTP status 400, code 400'],
  ])('that was recorded for %s is a final refusal, with its status and code', (name, facts) => {
    const error = caught(() => decode(name))
    expect(error.code).toBe('EXTERNAL_CA_REFUSED')
    expect(error.retryable).toBe(false)
    expect(error.message).toContain(facts)
  })

  it.each([408, 425, 429, 500, 502, 503, 599])('with status %i is retryable', (status) => {
    const error = caught(() => decodeCfsslAnswer(answerOf('<html>', status)))
    expect([error.code, error.retryable]).toEqual(['EXTERNAL_CA_BUSY', true])
  })

  it.each([
    ['its database', 400, 11_000],
    ['inserting into its database', 400, 11_100],
    ['the signer behind it', 400, 7400],
    ['a connection that it dials', 200, 6000],
    ['a transparency log', 400, 10_100],
  ])('that blames %s is retryable, whatever its status', (_what, status, code) => {
    const answer = { success: false, result: null, errors: [{ code, message: 'no' }], messages: [] }
    const error = caught(() => decodeCfsslAnswer(answerOf(answer, status)))
    expect([error.code, error.retryable]).toEqual(['EXTERNAL_CA_BUSY', true])
    expect(error.message).toContain(`code ${code}`)
  })

  it.each([0, 101, 201, 204, 301, 302, 307, 400, 401, 403, 404, 410, 418])(
    'with status %i is a refusal, even if it contains a certificate',
    (status) => {
      const error = caught(() => decodeCfsslAnswer(answerOf(recorded('sign-ok').answer, status)))
      expect([error.code, error.retryable]).toEqual(['EXTERNAL_CA_REFUSED', false])
    },
  )

  it('with status 200 and without success is a refusal', () => {
    const answer = { success: false, result: { certificate: root.pem }, errors: [{ code: 5100, message: 'no' }] }
    const error = caught(() => decodeCfsslAnswer(answerOf(answer)))
    expect([error.code, error.message.includes('code 5100')]).toEqual(['EXTERNAL_CA_REFUSED', true])
  })

  it.each([
    ['nothing', ''],
    ['a page', '<html></html>'],
    ['null', null],
    ['a list', []],
    ['a number', 7],
    ['no result', { success: true }],
    ['an empty result', { success: true, result: {} }],
    ['a result of null', { success: true, result: null }],
    ['a list as result', { success: true, result: ['x'] }],
    ['another kind of success', { success: 'true', result: { certificate: root.pem } }],
    ['no success', { result: { certificate: root.pem } }],
    ['a number for a certificate', { success: true, result: { certificate: 1 } }],
    ['an inherited certificate', '{"success":true,"result":{"__proto__":{"certificate":"x"}}}'],
    ['no certificate at all', { success: true, result: { certificate: '' } }],
    ['two certificates', { success: true, result: { certificate: root.pem + root.pem } }],
    ['text around a certificate', { success: true, result: { certificate: `x\n${root.pem}` } }],
    [
      'a request',
      { success: true, result: { certificate: root.pem.replaceAll('CERTIFICATE', 'CERTIFICATE REQUEST') } },
    ],
    ['too large a certificate', { success: true, result: { certificate: 'A'.repeat(30_000) } }],
  ])('that holds %s is malformed', (_, answer) => {
    const error = caught(() => decodeCfsslAnswer(answerOf(answer)))
    expect([error.code, error.retryable]).toEqual(['EXTERNAL_CA_ANSWER_MALFORMED', false])
  })

  it('that is not valid UTF-8 is malformed, even if the invalid byte is in an unused field', () => {
    const good = Buffer.from(recorded('sign-ok').answer.replace('"messages":[]', '"messages":["x"]'))
    expect(decodeCfsslAnswer({ status: 200, body: good }).dnsNames).toContain('swarm-worker')
    const body = good.map((byte, at) => (at === good.indexOf('"x"') + 1 ? 0xff : byte))
    expect(() => decodeCfsslAnswer({ status: 200, body })).toThrowCode('EXTERNAL_CA_ANSWER_MALFORMED')
  })

  it('is read up to MAX_CFSSL_ANSWER_BYTES, and refused above that size', () => {
    const good = recorded('sign-ok').answer
    const fit = good + ' '.repeat(MAX_CFSSL_ANSWER_BYTES - good.length)
    expect(decodeCfsslAnswer(answerOf(fit)).dnsNames).toContain('swarm-worker')
    expect(() => decodeCfsslAnswer(answerOf(`${fit} `))).toThrowCode('EXTERNAL_CA_ANSWER_TOO_LARGE')
  })

  it('is not repeated in any error', () => {
    const marked = 'marked-secret-7f3a'
    const answers = [
      answerOf(`{"${marked}`),
      answerOf({ success: false, errors: [{ code: marked, message: marked }] }, 400),
      answerOf({ success: true, result: { certificate: marked } }),
      answerOf(marked, 503),
    ]
    for (const answer of answers)
      expect(
        inspect(
          caught(() => decodeCfsslAnswer(answer)),
          { depth: 9 },
        ),
      ).not.toContain(marked)
  })
})
