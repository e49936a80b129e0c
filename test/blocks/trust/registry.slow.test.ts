import { createHash, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { inspect } from 'node:util'
import { encode } from 'cborg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { admit, type Repository, type Rule } from '../../../blocks/trust/src/index.ts'
import { type ImageSearch, imageSignatures } from '../../../blocks/trust/src/node/images/index.ts'
import { isSignedCose } from '../../../blocks/trust/src/node/images/notation.ts'
import { httpSource } from '../../../blocks/trust/src/node/index.ts'
import { NOW, repositoryWithRules } from './forge.ts'

const BUNDLE = 'application/vnd.dev.sigstore.bundle.v0.3+json'
const LOGIN = { username: 'ci', password: 'amber kettle' }
const BASIC = `Basic ${btoa('ci:amber kettle')}`
const newKey = (namedCurve = 'P-256') => generateKeyPairSync('ec', { namedCurve })
const pemOf = ({ publicKey }: { readonly publicKey: KeyObject }): string =>
  publicKey.export({ format: 'pem', type: 'spki' })
const KEY = newKey()

/** Starts a server, and returns its host and the `Authorization` header of each request. */
async function serve(answer: RequestListener) {
  const seen: (string | undefined)[] = []
  const server = createServer((request, response) => {
    seen.push(request.headers.authorization)
    answer(request, response)
  })
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return { host: `127.0.0.1:${(server.address() as AddressInfo).port}`, seen }
}

/** Starts a registry with the image `app:1`. `hooks.first` answers before it, by returning anything. */
async function openRegistry(key = KEY) {
  const stored = new Map<string, Buffer>()
  const put = (content: unknown, tag = '') => {
    const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
    const digest = `sha256:${createHash('sha256').update(bytes).digest('hex')}`
    stored.set(digest, bytes).set(tag, bytes)
    return { digest, size: bytes.length }
  }
  const { digest } = put({ schemaVersion: 2, manifests: [] }, '1')
  const hooks: { first: (request: IncomingMessage, response: ServerResponse) => unknown } = { first: () => undefined }
  const answer: RequestListener = (request, response) => {
    const found = stored.get(request.url?.split('/').at(-1) ?? '')
    response.writeHead(found === undefined || request.url?.includes('/referrers/') === true ? 404 : 200).end(found)
  }
  const { host, seen } = await serve((request, response) => {
    if (hooks.first(request, response) === undefined) answer(request, response)
  })
  const referrer = (mediaType: string, content: unknown) => put({ layers: [{ mediaType, ...put(content) }] })
  const bundle = (hash = 'sha256', predicateType = 'https://sigstore.dev/cosign/sign/v1', predicate = '') => {
    const payloadType = 'application/vnd.in-toto+json'
    const text = JSON.stringify({ subject: [{ digest: { sha256: digest.slice(7) } }], predicateType, predicate })
    const sig = sign(hash, Buffer.from(`DSSEv1 28 ${payloadType} ${text.length} ${text}`), key.privateKey)
    const dsseEnvelope = { payload: btoa(text), payloadType, signatures: [{ sig: sig.toString('base64') }] }
    const content = { mediaType: BUNDLE, verificationMaterial: { publicKey: { hint: 'a2V5' } }, dsseEnvelope }
    return { ...referrer(BUNDLE, content), artifactType: BUNDLE }
  }
  const attach = (...manifests: readonly unknown[]) => put({ manifests }, digest.replace(':', '-'))
  const trusted = await repositoryWithRules([{ names: [`${host}/*`], signers: [pemOf(key)] }])
  const ask = async (search: ImageSearch = {}, repository: Repository = trusted, end = ':1') => {
    const image = `${host}/app${end}`
    const signatures = await imageSignatures(repository, image, search)
    const verdict = admit(repository, { image, command: [], wants: {}, signatures }, { zone: null }, NOW)
    return verdict.allowed ? 'allowed' : verdict.reasons[0]?.code
  }
  const onReferrers = (respond: typeof hooks.first): void => {
    hooks.first = (request, response) =>
      request.url?.includes('/referrers/') === true ? respond(request, response) : undefined
  }
  return { host, seen, digest, hooks, answer, put, referrer, bundle, attach, ask, onReferrers }
}

describe('a signature in a registry', () => {
  it('is found on a later page of referrers, and other artifacts are not fetched', async () => {
    const { ask, bundle, onReferrers, put, seen } = await openRegistry()
    const scans = Array.from({ length: 200 }, (_, day) => ({ ...put({ day }), artifactType: 'application/sarif+json' }))
    const last = JSON.stringify({ manifests: [...scans, bundle()] })
    onReferrers(({ url = '' }, response) =>
      url.endsWith('?page=2')
        ? response.end(last)
        : response.writeHead(200, { link: '<?page=0>; rel="prev", <?page=2>; rel=next' }).end('{"manifests":null}'),
    )
    expect(await ask()).toBe('allowed')
    expect(seen.length).toBeLessThan(10)
  })

  it('is missing when the pages of referrers form a loop', async () => {
    const { ask, onReferrers } = await openRegistry()
    onReferrers((_, response) => response.writeHead(200, { link: '<?page=2>; rel="next"' }).end('{}'))
    expect(await ask()).toBe('NOT_SIGNED')
  })

  it.each([
    [406, ''],
    [500, ''],
    [200, '<html></html>'],
    [200, '{"manifests":[]}'],
  ])('is found under the fallback tag when the referrers are answered with %i %s', async (status, body) => {
    const { ask, attach, bundle, onReferrers } = await openRegistry()
    attach(bundle())
    onReferrers((_, response) => response.writeHead(status).end(body))
    expect(await ask()).toBe('allowed')
  })

  it('is not reported as missing when the registry fails', async () => {
    const { ask, onReferrers } = await openRegistry()
    onReferrers((_, response) => response.writeHead(503).end())
    await expect(ask()).rejects.toThrowCode('SOURCE_UNREACHABLE')
  })

  it('is found beside a large attestation and broken entries', async () => {
    const { ask, attach, bundle, put, referrer } = await openRegistry()
    const parts = bundle('sha256', 'https://spdx.dev/Document', 'p'.repeat(3_500_000))
    const broken = [null, {}, { digest: '../../x' }, put({ layers: [{}] }), referrer('application/cose', 1)]
    attach(parts, ...broken)
    expect(await ask()).toBe('NOT_SIGNED')
    attach(parts, ...broken, bundle())
    expect(await ask()).toBe('allowed')
  })

  it.each([
    ['P-384', 'sha384'],
    ['P-521', 'sha512'],
    ['P-384', 'sha256'],
  ])('counts with a key of %s and the hash %s', async (curve, hash) => {
    const { ask, attach, bundle } = await openRegistry(newKey(curve))
    attach(bundle(hash))
    expect(await ask()).toBe('allowed')
  })

  it('counts for a pinned tag by the rule of that tag only while the registry confirms it', async () => {
    const { ask, attach, bundle, digest, host } = await openRegistry()
    attach(bundle())
    const strict: Rule = { names: [`${host}/app:prod`], signers: [pemOf(KEY), 'targets'] }
    const repository = await repositoryWithRules([strict, { signers: [pemOf(KEY)] }])
    expect(await ask({}, repository, `:1@${digest}`)).toBe('allowed')
    expect(await ask({}, repository, `:2@${digest}`)).toBe('SIGNERS_MISSING')
  })

  it('counts in the COSE envelope of Notation until it expires, and not after a change', async () => {
    const { ask, attach, digest, referrer } = await openRegistry()
    const [scheme, expiry] = [encode('io.cncf.notary.signingScheme'), encode('io.cncf.notary.expiry')]
    const hex = (digits: string): Buffer => Buffer.from(digits, 'hex')
    const head = encode(
      Buffer.concat([
        ...[hex('a501260282'), scheme, expiry, hex('03'), encode('application/vnd.cncf.notary.payload.v1+json')],
        ...[scheme, encode('notary.x509'), expiry, hex('c11a70000000')],
      ]),
    )
    const payload = encode(Buffer.from(JSON.stringify({ targetArtifact: { digest } })))
    const signed = Buffer.concat([hex('84'), encode('Signature1'), head, hex('40'), payload])
    const signature = encode(sign('sha256', signed, { key: KEY.privateKey, dsaEncoding: 'ieee-p1363' }))
    const envelope = Buffer.concat([hex('d284'), head, hex('a0'), payload, signature])
    attach(referrer('application/cose', envelope))
    expect(await ask({ now: () => NOW })).toBe('allowed')
    expect(await ask({ now: () => 0x70000000 * 1000 })).toBe('NOT_SIGNED')
    attach(referrer('application/cose', Buffer.from(envelope.toString('hex').replace('c11a70', 'c11a71'), 'hex')))
    expect(await ask({ now: () => NOW })).toBe('NOT_SIGNED')

    const truncated = Array.from(envelope, (_, length) => envelope.subarray(0, length))
    const invalid = [
      '9b7fffffffffffffff',
      '81'.repeat(99_999),
      'a201010102',
      '0000',
      '9fff',
      'f97e00',
      'f97c00',
      'f7',
    ].map(hex)
    for (const bytes of [...truncated, ...invalid])
      expect(() => isSignedCose(bytes, digest, KEY.publicKey, NOW)).toThrow(/CBOR decode error|call stack/)
  })
})

describe('the credentials for a registry', () => {
  const challenge = (response: ServerResponse, header: string) =>
    response.writeHead(401, { 'www-authenticate': header }).end()

  it('do not go to another registry that a task names', async () => {
    const { ask, attach, bundle, hooks, host, seen } = await openRegistry()
    attach(bundle())
    hooks.first = ({ headers }, response) =>
      headers.authorization === BASIC ? undefined : challenge(response, 'Basic')
    const forAll = await repositoryWithRules([{ signers: [pemOf(KEY)] }])
    for (const credentials of [LOGIN, { ...LOGIN, host: 'registry.example' }])
      await expect(ask({ credentials }, forAll)).rejects.toThrowCode('SOURCE_UNREACHABLE')
    expect(seen).not.toContain(BASIC)
    expect(await ask({ credentials: [{ ...LOGIN, host }] }, forAll)).toBe('allowed')
    expect(await ask({ credentials: LOGIN })).toBe('allowed')
  })

  it('do not go to a server that a redirect or a link leads to, nor to its token service', async () => {
    const { answer, ask, bundle, hooks } = await openRegistry()
    const page = JSON.stringify({ manifests: [bundle()] })
    const other = await serve((request, response) => {
      if (request.url === '/token') response.end('{"token":"anonymous"}')
      else if (request.headers.authorization !== 'Bearer anonymous')
        challenge(response, `Bearer realm="http://${request.headers.host}/token"`)
      else if (request.url === '/page') response.end(page)
      else answer(request, response)
    })
    hooks.first = ({ headers, url = '' }, response) => {
      if (headers.authorization !== BASIC) return challenge(response, 'Basic realm="registry"')
      if (url.includes('/referrers/'))
        return response.writeHead(200, { link: `<http://${other.host}/page>; rel="next"` }).end()
      return url.includes('/blobs/')
        ? response.writeHead(307, { location: `http://${other.host}${url}` }).end()
        : undefined
    }
    expect(await ask({ credentials: LOGIN })).toBe('allowed')
    expect(other.seen).not.toContain(BASIC)
  })

  it('go to a token service on another host only if they name it', async () => {
    const { ask, attach, bundle, hooks } = await openRegistry()
    attach(bundle())
    const service = await serve(({ headers, url }, response) => {
      const isKnown = headers.authorization === BASIC && url === '/?service=registry&scope=a&scope=b'
      response.writeHead(isKnown ? 200 : 401).end('{"token":"","access_token":"known","expires_in":299.5}')
    })
    const realm = `http://${service.host.replace('127.0.0.1', 'localhost')}/`
    hooks.first = ({ headers }, response) =>
      headers.authorization === 'Bearer known'
        ? undefined
        : challenge(response, `Negotiate, bearer Realm="${realm}", service=registry, scope="a b"`)
    await expect(ask({ credentials: LOGIN })).rejects.toThrowCode('SOURCE_UNREACHABLE')
    expect(service.seen).toEqual([undefined])
    expect(await ask({ credentials: { ...LOGIN, tokenHost: 'localhost' } })).toBe('allowed')
  })

  it('are taken from the URL of a source, and stand in no error', async () => {
    const { host } = await serve(({ headers, url }, response) => {
      if (url === '/token') response.end('{"token":"amber\\nkettle"}')
      else if (url === '/odd.json') challenge(response, `Bearer realm="http://${headers.host}/token"`)
      else if (headers.authorization === BASIC) response.writeHead(url === '/root.json' ? 200 : 500).end(BASIC)
      else challenge(response, 'Basic')
    })
    const source = httpSource(`http://ci:amber%20kettle@${host}/`)
    expect(await source.fetch('root.json', 100)).toHaveLength(BASIC.length)
    for (const call of [
      async () => await source.fetch('other.json', 100),
      async () => await source.fetch('odd.json', 100),
      async () => httpSource('http://ci:amber@:1/'),
      async () => await imageSignatures(null, `ci:amber@${host}/app`),
    ]) {
      const error: unknown = await call().catch((failure: unknown) => failure)
      expect(error).toBeInstanceOf(Error)
      expect(inspect(error, { depth: null })).not.toMatch(/amber|Basic /)
    }
  })
})
