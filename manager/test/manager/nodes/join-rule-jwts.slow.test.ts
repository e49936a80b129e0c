import { createServer } from 'node:http'
import { describe, expect, it } from 'vitest'
import { listenForTest } from '../../../../test/support/forward-proxy.ts'
import { createJwtSigner, jobClaims } from '../../../../test/support/jwt-issuer.ts'
import { createJwtVerifier } from '../../../packages/manager/src/nodes/join-rules/verify-jwt.ts'
import type { JoinRule } from '../../../packages/manager/src/state/parts/identity/join-rules.ts'

const NOW = Date.UTC(2027, 0)
const NOW_SECONDS = NOW / 1000
const TERMS = { name: 'builds', claims: {}, maxNodes: 1, createdAt: 0 }
const signer = createJwtSigner()

describe('the JWT of a worker that joins by a rule', () => {
  const rule = { ...TERMS, issuer: 'issuer', keys: signer.keys }
  const sign = (claims: object = {}, header: object = {}): string =>
    signer.sign({ ...jobClaims(rule.issuer, 'us', NOW), ...claims }, header)
  const verify = async (jwt: string, now = NOW, more: Partial<JoinRule> = {}) =>
    await createJwtVerifier(() => now)(jwt, { ...rule, ...more }, 'us')
  const accepted = { issuedAt: NOW }
  const refused = (reason: string) => ({ code: 'JOIN_JWT_REJECTED', reason })

  /** Base64 skips some lengths, so the header is padded too. */
  function signWithSize(bytes: number): string {
    const pad = (inClaims: number, inHeader: number): string =>
      sign({ pad: 'x'.repeat(inClaims) }, { pad: 'x'.repeat(inHeader) })
    const room = Math.floor(((bytes - pad(0, 0).length) * 3) / 4)
    const near = [0, 1].flatMap((inHeader) => [-2, -1, 0, 1].map((more) => pad(room + more, inHeader)))
    return near.find(({ length }) => length === bytes)!
  }

  it('may have 16384 bytes, and no more', async () => {
    expect(await verify(signWithSize(16_384))).toMatchObject(accepted)
    await expect(verify(signWithSize(16_385))).rejects.toMatchObject(refused('too-large'))
  })

  it('is refused from the millisecond of its exp', async () => {
    const jwt = sign({ exp: NOW_SECONDS + 10 })
    expect(await verify(jwt, NOW + 9999)).toMatchObject(accepted)
    await expect(verify(jwt, NOW + 10_000)).rejects.toMatchObject(refused('expired'))
  })

  it("may be issued a minute ahead of the manager's clock, and no more", async () => {
    expect(await verify(sign(), NOW - 60_000)).toMatchObject(accepted)
    await expect(verify(sign(), NOW - 60_001)).rejects.toMatchObject(refused('not-yet-valid'))
  })

  it.each<readonly [number, Partial<JoinRule>]>([
    [86_400, {}],
    [87_000, { reusableJwts: true }],
  ])('may last %d seconds with the options %o, and no longer', async (seconds, more) => {
    const exp = NOW_SECONDS + seconds
    expect(await verify(sign({ exp }), NOW, more)).toMatchObject(accepted)
    // The manager rounds `iat` down to a millisecond.
    const longer = sign({ exp, iat: NOW_SECONDS - 0.0005 })
    await expect(verify(longer, NOW, more)).rejects.toMatchObject(refused('lifetime'))
  })

  it('needs a subject of 1 to 1024 characters, without control characters', async () => {
    expect(await verify(sign({ sub: 'x'.repeat(1024) }))).toMatchObject(accepted)
    for (const sub of ['', 'x'.repeat(1025), 'repo:ada\nshop'])
      await expect(verify(sign({ sub }))).rejects.toMatchObject(refused('malformed'))
  })
})

describe("the discovery of an issuer's keys", () => {
  /** Serves the keys and a discovery document. */
  async function serveIssuer(addressOfKeys: (issuer: string) => unknown, readKeys = (): string => signer.keys) {
    const server = createServer(({ url }, response) => {
      response.end(url === '/keys' ? readKeys() : JSON.stringify({ issuer, jwks_uri: addressOfKeys(issuer) }))
    })
    const issuer = `http://${await listenForTest(server)}`
    return issuer
  }
  const ownKeys = (issuer: string): string => `${issuer}/keys`
  const verify = async (issuer: string, now = (): number => NOW) =>
    await createJwtVerifier(now)(signer.sign(jobClaims(issuer, 'us', NOW)), { ...TERMS, issuer }, 'us')
  const noAddress = { code: 'JOIN_JWT_REJECTED', message: 'the discovery document has no https address of the keys' }

  it.each([undefined, 7, 'keys'])('fails for good if jwks_uri is %o', async (address) => {
    await expect(verify(await serveIssuer(() => address))).rejects.toMatchObject(noAddress)
  })

  it("takes keys without TLS only from the issuer's own origin", async () => {
    const first = await serveIssuer(ownKeys)
    expect(await verify(first)).toMatchObject({ issuedAt: NOW })
    await expect(verify(await serveIssuer(() => ownKeys(first)))).rejects.toMatchObject(noAddress)
  })

  it('runs once for a JWT with an unknown key, even if the next fetch is due', async () => {
    let fetches = 0
    const issuer = await serveIssuer(ownKeys, () => ((fetches += 1) === 1 ? createJwtSigner() : signer).keys)
    const verifying = verify(issuer, () => NOW + fetches * 5000)
    await expect(verifying).rejects.toMatchObject({ code: 'JOIN_JWT_REJECTED', reason: 'key-unknown' })
    expect(fetches).toBe(1)
  })
})
