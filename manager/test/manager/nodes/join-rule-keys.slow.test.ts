import { writeFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { serverIdentity } from '../../../../test/blocks/mtls/support/server-identity.ts'
import { listenForTest } from '../../../../test/support/forward-proxy.ts'
import { createJwtSigner, jobClaims } from '../../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createJwtVerifier } from '../../../packages/manager/src/nodes/join-rules/verify-jwt.ts'
import type { JoinRule } from '../../../packages/manager/src/state/parts/identity/join-rules.ts'

const DISCOVERY = '/.well-known/openid-configuration'

async function issuerOnLoopback(more: Partial<JoinRule> = {}) {
  const world = {
    now: Date.UTC(2027, 0),
    signer: createJwtSigner(),
    answers: new Map<string, (response: ServerResponse) => unknown>(),
  }
  const requests: string[] = []
  const host = await listenForTest(
    createServer(({ url = '', headers }, response) => {
      requests.push(headers.authorization === undefined ? url : `${url} ${headers.authorization}`)
      const usual = url === DISCOVERY ? JSON.stringify({ issuer, jwks_uri: `${issuer}/keys` }) : world.signer.keys
      ;(world.answers.get(url) ?? (() => response.end(usual)))(response)
    }),
  )
  const issuer = `http://${host}`
  const rule = { name: 'a', issuer, claims: { repository_id: '4711' }, maxNodes: 1, createdAt: 0, ...more }
  const verify = createJwtVerifier(() => world.now)
  const check = async (by = world.signer, header: object = {}, claims: object = {}): Promise<string> =>
    await verify(by.sign({ ...jobClaims(issuer, 'us', world.now), ...claims }, header), rule, 'us').then(
      () => 'accepted',
      (error: unknown) => (error as { readonly reason: string }).reason,
    )
  return { world, requests, issuer, check }
}

describe("the issuer's public keys for a join rule", () => {
  it('the manager fetches the keys at most every five seconds, and never from a URL that a JWT supplies', async () => {
    const { world, requests, issuer, check } = await issuerOnLoopback()
    expect(await Promise.all([check(), check(), check()])).toEqual(['accepted', 'accepted', 'accepted'])
    const other = createJwtSigner()
    const named = { jku: `${issuer}/named`, x5u: `${issuer}/named` }
    expect(await check(other, named)).toBe('key-unknown')
    expect(await check(world.signer, {}, { iss: `${issuer}/named` })).toBe('issuer')
    expect(await check(world.signer, {}, { aud: 'them' })).toBe('audience')
    expect(await check(world.signer, {}, { more: 'x'.repeat(13_000) })).toBe('too-large')
    expect(requests).toEqual([DISCOVERY, '/keys'])
    const former = world.signer
    world.signer = other
    world.now += 4999
    expect([await check(other), requests.length]).toEqual(['key-unknown', 2])
    world.now += 1
    expect([await check(other, named), await check(former)]).toEqual(['accepted', 'key-unknown'])
    expect(requests).toEqual([DISCOVERY, '/keys', DISCOVERY, '/keys'])
  })

  it('cached keys are used for an hour while the issuer is down, but a key that the issuer withdraws is refused within 10 minutes', async () => {
    const { world, check } = await issuerOnLoopback()
    await check()
    world.answers.set('/keys', (response) => response.writeHead(500).end())
    world.now += 3_600_000
    expect(await check()).toBe('accepted')
    world.now += 1
    expect(await check()).toBe('keys-unavailable')
    world.answers.clear()
    world.now += 30_000
    expect(await check()).toBe('accepted')
    const former = world.signer
    world.signer = createJwtSigner()
    world.now += 600_000
    expect(await check(former)).toBe('key-unknown')
  })

  it.each<readonly [string, string, (response: ServerResponse) => unknown]>([
    ['redirects', '/keys', (response) => response.writeHead(302, { location: '/moved' }).end()],
    ['sends too much', '/keys', (response) => response.end(`{"keys":[]${' '.repeat(300_000)}}`)],
    ['sends no JSON', '/keys', (response) => response.end('<html>')],
    ['sends no keys', '/keys', (response) => response.end('null')],
    ['never ends its answer', '/keys', (response) => response.write('{')],
    ['names another issuer', DISCOVERY, (response) => response.end('{"issuer":"other"}')],
  ])(
    'if the issuer %s, the keys are unavailable and the manager does not retry immediately',
    async (_what, path, answer) => {
      const { world, requests, check } = await issuerOnLoopback()
      world.answers.set(path, answer)
      expect([await check(), await check()]).toEqual(['keys-unavailable', 'keys-unavailable'])
      expect(requests).toEqual(path === DISCOVERY ? [DISCOVERY] : [DISCOVERY, '/keys'])
    },
  )

  it('a refusal is final only if a new attempt cannot succeed', async () => {
    const { world, issuer } = await issuerOnLoopback()
    const rule = { name: 'a', issuer, claims: {}, maxNodes: 1, createdAt: 0 }
    const verify = createJwtVerifier(() => world.now)
    const use = async (by = world.signer) => await verify(by.sign(jobClaims(issuer, 'us', world.now)), rule, 'us')
    for (const [status, code] of [
      [503, 'JOIN_DELAYED'],
      [503, 'JOIN_DELAYED'],
      [403, 'JOIN_DELAYED'],
      [403, 'JOIN_JWT_REJECTED'],
    ] as const) {
      world.answers.set(DISCOVERY, (response) => response.writeHead(status).end())
      await expect(use()).rejects.toThrowCode(code)
      world.now += 5000
    }
    world.answers.set(DISCOVERY, (response) => response.end('{"issuer":"other"}'))
    await expect(use()).rejects.toMatchObject({
      code: 'JOIN_JWT_REJECTED',
      message: expect.stringContaining('"other"') as unknown,
    })
    world.now += 5000
    world.answers.clear()
    await use()
    // The issuer may have published this key since the last fetch.
    await expect(use(createJwtSigner())).rejects.toThrowCode('JOIN_DELAYED')
    world.now += 5000
    await expect(use(createJwtSigner())).rejects.toThrowCode('JOIN_JWT_REJECTED')
  })

  it('the manager sends a User-Agent to the issuer', async () => {
    const { world, check } = await issuerOnLoopback()
    world.answers.set('/keys', (response) =>
      response.end(response.req.headers['user-agent'] === 'leastwise' ? world.signer.keys : ''),
    )
    expect(await check()).toBe('accepted')
  })

  it("the keys are unavailable if the issuer's TLS certificate is not trusted, and the error message names --issuer-ca-file", async () => {
    const issuer = `https://${await listenForTest(createTlsServer(await serverIdentity()))}`
    const rule = { name: 'a', issuer, claims: {}, maxNodes: 1, createdAt: 0 }
    const jwt = createJwtSigner().sign(jobClaims(issuer, 'us', Date.now()))
    await expect(createJwtVerifier(Date.now)(jwt, rule, 'us')).rejects.toThrow(/not trusted .*--issuer-ca-file/)
  })

  it('the manager sends the bearer token from tokenFile only if that token is a JWT from the same issuer', async () => {
    const tokenFile = join(tempDir(), 'token')
    const { world, requests, issuer, check } = await issuerOnLoopback({ tokenFile })
    writeFileSync(tokenFile, world.signer.sign({ iss: 'other' }), { mode: 0o600 })
    expect([await check(), requests]).toEqual(['keys-unavailable', []])
    const token = world.signer.sign({ iss: issuer })
    writeFileSync(tokenFile, `${token}\n`)
    world.now += 30_000
    expect([await check(), requests]).toEqual(['accepted', [`${DISCOVERY} Bearer ${token}`, `/keys Bearer ${token}`]])
  })
})
