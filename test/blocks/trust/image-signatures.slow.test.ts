import { createHash, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { clearWrapper } from '../../../blocks/mtls/src/key-file/key-file.ts'
import { admit, createTrust, type Repository, type Rule, type Task } from '../../../blocks/trust/src/index.ts'
import { imageSignatures, resolveImage } from '../../../blocks/trust/src/node/images/index.ts'
import { createPublisher, directorySource, systemTrust } from '../../../blocks/trust/src/node/index.ts'
import { heldBytes } from '../../support/garbage.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { repositoryWithRules } from './forge.ts'

interface Content {
  readonly manifests: Readonly<Record<string, string>>
  readonly blobs: Readonly<Record<string, string>>
}
const cosign = JSON.parse(
  readFileSync(new URL('../../vectors/trust/cosign.json', import.meta.url), 'utf8'),
) as Content & {
  readonly keys: { readonly p256: string; readonly rsa: string }
}
const { p256, rsa } = cosign.keys

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex')
const pemOf = (key: KeyObject): string => key.export({ format: 'pem', type: 'spki' })

/** A registry that has this of the image `shop/app`, and the name of that. `wants` is how the user `ci` with the password `secret` has to show himself. */
async function serve({ manifests, blobs }: Content, wants?: 'Basic' | 'Bearer'): Promise<string> {
  const basic = `Basic ${Buffer.from('ci:secret').toString('base64')}`
  const server = createServer((request, response) => {
    const url = new URL(request.url ?? '', 'http://registry')
    const said = request.headers.authorization
    const scope = 'repository:shop/app:pull'
    if (url.pathname === '/token') {
      const isKnown = said === basic && url.search === `?${new URLSearchParams({ service: 'registry', scope })}`
      return response.writeHead(isKnown ? 200 : 401).end('{"token":"known","expires_in":300}')
    }
    if (wants !== undefined && said !== (wants === 'Basic' ? basic : 'Bearer known')) {
      const realm = `http://${request.headers.host}/token`
      const challenge = `${wants} realm="${realm}",service="registry",scope="${scope}"`
      return response.writeHead(401, { 'www-authenticate': challenge }).end()
    }
    const [, kind, name = ''] = /^\/v2\/shop\/app\/(manifests|blobs)\/(.+)$/.exec(url.pathname) ?? []
    if (kind === undefined) return response.writeHead(405).end()
    const text = kind === 'blobs' ? blobs[name] : (manifests[name] ?? find(manifests, name))
    return response.writeHead(text === undefined ? 404 : 200).end(text)
  })
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}/shop/app`
}
const find = (manifests: Content['manifests'], digest: string): string | undefined =>
  Object.values(manifests).find((text) => `sha256:${sha256(text)}` === digest)

async function repositoryWith(rule: Rule): Promise<Repository> {
  const directory = tempDir()
  const publisher = await createPublisher({ directory, wrapper: clearWrapper })
  await publisher.setPolicy({ rules: [rule] })
  const source = directorySource(join(directory, 'public'))
  const root = readFileSync(join(directory, 'public/root.json'))
  return await (await createTrust(root, systemTrust({ file: join(tempDir(), 'seen'), source }))).refresh()
}
const asTask = (image: string, more: Partial<Task> = {}): Task => ({ image, command: [], wants: {}, ...more })
const NODE = { zone: null }

async function ask(repository: Repository, image: string, more: Partial<Task> = {}) {
  const signatures = await imageSignatures(repository, image)
  return admit(repository, asTask(image, { signatures, ...more }), NODE, Date.now())
}

describe('an image that cosign signed', () => {
  it('runs by the digest that the key of the policy signed, in each format of cosign', async () => {
    const repository = await repositoryWith({ signers: [p256], may: { secrets: ['db-*'] } })
    const name = await serve(cosign)
    for (const tag of ['text', 'bundle', 'bundle3']) {
      const verdict = { allowed: true, name: `${name}:${tag}`, sha256: sha256(cosign.manifests[tag]!), signers: [p256] }
      expect(await ask(repository, `${name}:${tag}`, { wants: { secrets: ['db-password'] } })).toEqual(verdict)
      expect(await ask(repository, `${name}@sha256:${verdict.sha256}`)).toEqual({ ...verdict, name })
    }
  })

  it('does not run without such a signature, or as something else than what was signed', async () => {
    const repository = await repositoryWith({ signers: [p256], may: { secrets: ['db-*'] } })
    const name = await serve(cosign)
    const reasons = async (image: string, more: Partial<Task> = {}) => {
      const verdict = await ask(repository, image, more)
      return verdict.allowed ? 'allowed' : verdict.reasons.map(({ code }) => code)
    }
    for (const tag of ['unsigned', 'attested', 'absent'])
      expect(await reasons(`${name}:${tag}`), tag).toEqual(['NOT_SIGNED'])
    expect(await reasons(`${name}:text@sha256:${sha256(cosign.manifests['bundle']!)}`)).toEqual('allowed')
    expect(await reasons(`${name}:text@sha256:${'0'.repeat(64)}`)).toEqual(['NOT_SIGNED'])
    expect(await reasons(`${name}:text`, { command: ['/bin/sh'] })).toEqual(['NOT_SIGNED'])
    expect(await reasons(`${name}:text`, { wants: { secrets: ['tls-key'] } })).toEqual(['NOT_PERMITTED'])
    const reason = { code: 'SIGNATURES_UNKNOWN', subject: `${name}:text` }
    expect(admit(repository, asTask(`${name}:text`), NODE, Date.now())).toEqual({ allowed: false, reasons: [reason] })
  })

  it('needs as many signers as the policy says', async () => {
    const name = await serve(cosign)
    const both = await repositoryWith({ signers: [p256, rsa] })
    expect(await ask(both, `${name}:text`)).toMatchObject({ allowed: true, signers: [p256, rsa] })
    expect(await ask(both, `${name}:bundle`)).toMatchObject({ allowed: false, reasons: [{ code: 'SIGNERS_MISSING' }] })
    const twice = await repositoryWith({ signers: [p256, `\n${p256}`, rsa], atLeast: 2 })
    expect(await ask(twice, `${name}:bundle`)).toMatchObject({ allowed: false, reasons: [{ code: 'SIGNERS_MISSING' }] })
    const one = await repositoryWith({ signers: [p256, rsa, 'targets'], atLeast: 1 })
    expect(await ask(one, `${name}:bundle`)).toMatchObject({ allowed: true, signers: [p256] })
  })

  it('is not believed when any part of the registry was changed', async () => {
    const repository = await repositoryWith({ signers: [p256] })
    const [one, other] = [cosign.manifests['text']!, cosign.manifests['unsigned']!]
    const moved = (text: string): string => text.replaceAll(sha256(one), sha256(other))
    const blobs = Object.entries(cosign.blobs).map(
      ([, text]) => [`sha256:${sha256(moved(text))}`, moved(text)] as const,
    )
    const signatures = Object.entries(cosign.blobs).reduce(
      (text, [digest, blob]) => text.replaceAll(digest, `sha256:${sha256(moved(blob))}`),
      cosign.manifests[`sha256-${sha256(one)}.sig`]!,
    )
    const manifests = { unsigned: other, [`sha256-${sha256(other)}.sig`]: signatures }
    const name = await serve({ manifests, blobs: Object.fromEntries(blobs) })
    expect(await ask(repository, `${name}:unsigned`)).toMatchObject({ allowed: false })

    const spoilt = { ...cosign.manifests, [`sha256-${sha256(one)}.sig`]: '{' }
    expect(await ask(repository, `${await serve({ ...cosign, manifests: spoilt })}:text`)).toMatchObject({
      allowed: false,
    })
  })

  it.each(['Basic', 'Bearer'] as const)(
    'is found with credentials, where the registry wants them: %s',
    async (wants) => {
      const repository = await repositoryWith({ signers: [p256] })
      const image = `${await serve(cosign, wants)}:text`
      const credentials = { host: image.slice(0, image.indexOf('/')), username: 'ci', password: 'secret' }
      expect(await imageSignatures(repository, image, { credentials })).toMatchObject({ keys: [p256] })
      for (const wrong of [{}, { credentials: { ...credentials, password: 'x' } }])
        await expect(imageSignatures(repository, image, wrong)).rejects.toThrowCode('SOURCE_UNREACHABLE')
    },
  )

  it('asks no registry when the policy names no key, and for no name that leads elsewhere', async () => {
    const roles = await repositoryWith({ signers: ['targets'] })
    expect(await imageSignatures(roles, '127.0.0.1:1/app')).toBeNull()
    expect(await imageSignatures(null, '127.0.0.1:1/app')).toBeNull()
    const repository = await repositoryWith({ signers: [p256] })
    await expect(imageSignatures(repository, '127.0.0.1:1/app')).rejects.toThrowCode('SOURCE_UNREACHABLE')
    for (const name of ['127.0.0.1:1/../app', '127.0.0.1:1/app?x=', 'user:word/app#', '127.0.0.1:1/%2e%2e/app'])
      await expect(imageSignatures(repository, name), name).rejects.toThrowCode('NAME_INVALID')
  })

  it.each([
    ['nginx:1', 'https://registry-1.docker.io/v2/library/nginx/manifests/1'],
    ['docker.io/nginx', 'https://registry-1.docker.io/v2/library/nginx/manifests/latest'],
    ['shop/app:1', 'https://registry-1.docker.io/v2/shop/app/manifests/1'],
    ['registry.example:5000/shop/app:1', 'https://registry.example:5000/v2/shop/app/manifests/1'],
    ['localhost/app:1', 'http://localhost/v2/app/manifests/1'],
  ])('is looked for where Docker would: %s', async (image, url) => {
    const asked = vi.spyOn(globalThis, 'fetch').mockResolvedValue(new Response(null, { status: 404 }))
    onTestFinished(() => {
      asked.mockRestore()
    })
    expect(await imageSignatures(await repositoryWith({ signers: [p256] }), image)).toBeNull()
    expect(asked.mock.calls.map(([place]) => (place as URL).href)).toEqual([url])
  })

  it('has signers in the policy that are public', async () => {
    const { privateKey } = generateKeyPairSync('ed25519', {
      privateKeyEncoding: { format: 'pem', type: 'pkcs8' },
      publicKeyEncoding: { format: 'pem', type: 'spki' },
    })
    for (const pem of [privateKey, `${p256}${privateKey}`])
      await expect(repositoryWith({ signers: [pem] })).rejects.toThrowCode('METADATA_MALFORMED')
    const broken = await repositoryWithRules([{ signers: [p256.replace('MFkw', 'AAAA')] }])
    await expect(imageSignatures(broken, '127.0.0.1:1/app')).rejects.toThrowCode('KEY_INVALID')
  })
})

const { text: ORDINARY } = cosign.manifests
const SCHEME = 'io.cncf.notary.signingScheme'

/** A registry with an image that was signed as Notation's specification says. */
async function signedByNotation(
  { privateKey }: { readonly privateKey: KeyObject },
  alg: string,
  head: Readonly<Record<string, unknown>> = {},
): Promise<string> {
  const digest = `sha256:${sha256(ORDINARY!)}`
  const encode = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString('base64url')
  const said = {
    alg,
    crit: [SCHEME],
    cty: 'application/vnd.cncf.notary.payload.v1+json',
    [SCHEME]: 'notary.x509',
    ...head,
  }
  const parts = { payload: encode({ targetArtifact: { mediaType: 'x', digest, size: 3 } }), protected: encode(said) }
  const key = {
    key: privateKey,
    dsaEncoding: 'ieee-p1363',
    ...(alg.startsWith('PS') ? { padding: 6, saltLength: -1 } : {}),
  } as const
  const signature = sign(`sha${alg.slice(2)}`, Buffer.from(`${parts.protected}.${parts.payload}`), key).toString(
    'base64url',
  )
  const blob = JSON.stringify({ ...parts, header: { x5c: [] }, signature })
  const layer = { mediaType: 'application/jose+json', digest: `sha256:${sha256(blob)}`, size: blob.length }
  const manifest = JSON.stringify({ schemaVersion: 2, layers: [layer] })
  const index = JSON.stringify({ schemaVersion: 2, manifests: [{ digest: `sha256:${sha256(manifest)}` }] })
  const manifests = { app: ORDINARY!, signature: manifest, [digest.replace(':', '-')]: index }
  return `${await serve({ manifests, blobs: { [`sha256:${sha256(blob)}`]: blob } })}:app`
}

describe('an image that Notation signed', () => {
  const ec = generateKeyPairSync('ec', { namedCurve: 'P-384' })

  it.each([
    ['ES384', ec],
    ['PS256', generateKeyPairSync('rsa', { modulusLength: 2048 })],
  ] as const)('runs when the key of the policy signed it: %s', async (alg, pair) => {
    const repository = await repositoryWith({ signers: [pemOf(pair.publicKey)] })
    expect(await ask(repository, await signedByNotation(pair, alg))).toMatchObject({ allowed: true })
    const other = await repositoryWith({ signers: [p256] })
    expect(await ask(other, await signedByNotation(pair, alg))).toMatchObject({ allowed: false })
  })

  it('does not run once its signature has ended, or says what is not understood', async () => {
    const repository = await repositoryWith({ signers: [pemOf(ec.publicKey)] })
    const expiry = 'io.cncf.notary.expiry'
    const until = async (end: string) =>
      (await ask(repository, await signedByNotation(ec, 'ES384', { crit: [SCHEME, expiry], [expiry]: end }))).allowed
    expect(await until('2999-01-01T00:00:00Z')).toBe(true)
    expect(await until('2020-01-01T00:00:00Z')).toBe(false)
    expect(await until('some day')).toBe(false)
    const unknown = await signedByNotation(ec, 'ES384', { crit: [SCHEME, 'com.example.only-on-mondays'] })
    expect(await ask(repository, unknown)).toMatchObject({ allowed: false })
  })
})

it('the time limit for a silent registry holds after a garbage collection', async () => {
  // Each request collects the garbage, and gets no answer.
  const server = createServer(heldBytes)
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  const image = `127.0.0.1:${(server.address() as AddressInfo).port}/shop/app:1`
  const repository = await repositoryWith({ signers: [p256] })
  const search = { timeoutMs: 1000 }
  const outcomes = await Promise.allSettled([resolveImage(image, search), imageSignatures(repository, image, search)])
  const reason = { code: 'SOURCE_UNREACHABLE', message: expect.stringContaining('no answer in time') as string }
  expect(outcomes).toMatchObject([{ reason }, { reason }])
}, 20_000)
