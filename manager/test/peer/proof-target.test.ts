import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { hashContent } from '../../packages/peer/src/proofs/proof-format.ts'
import {
  normalizeEncoding,
  parseHttpUrl,
  parseRequestUrl,
  toCanonicalPath,
  toCanonicalQuery,
} from '../../packages/peer/src/proofs/proof-url.ts'
import { checkProofTarget } from '../../packages/peer/src/proofs/request-match.ts'

const ORIGIN = 'https://app.example'
const CLAIMS = { jti: '', iat: 0, htm: 'GET', htu: `${ORIGIN}/`, qsh: hashContent('a=1'), qph: undefined, bsh: '' }

function matches(signed: string, received: string): boolean {
  const { resource, query } = parseRequestUrl('test', ORIGIN + signed)
  const qph = hashContent(toCanonicalQuery(query))
  const claims = {
    jti: '',
    iat: 0,
    htm: 'GET',
    htu: resource,
    qsh: hashContent(normalizeEncoding(query)),
    qph,
    bsh: '',
  }
  try {
    checkProofTarget(claims, { method: 'GET', pathAndQuery: received }, [ORIGIN])
    return true
  } catch {
    return false
  }
}

// The named programs gave these values: nginx 1.22, Apache 2.4, Caddy 2.11, Traefik 3.7 and Next.js 16.
describe('the URL of a proof', () => {
  it.each([
    ['nginx, Apache, Traefik', '/%C3%BC%c3%bc/%7E%41', '/%C3%BC%C3%BC/~A'],
    ['nginx, Apache', '/u%40x%3Ay%2Cz', '/u@x:y,z'],
    ['nginx, Apache', '/%21%24%26%27%28%29%2A%2B%3D', "/!$&'()*+="],
    ['nginx', '/%5B%5D%7C%5E%7B%7D%22%3C%3E%60', '/[]%7C%5E%7B%7D%22%3C%3E%60'],
    ['nginx', '/q?', '/q'],
    ['Caddy', "/!$&'()*+=", '/%21$&%27%28%29%2A+='],
    ['Apache, Caddy, Traefik', '/a[0]|^', '/a%5B0%5D%7C%5E'],
    ['Next.js', '/q?a=x%20y+z&b=:,/;~&c', '/q?a=x+y+z&b=%3A%2C%2F%3B%7E&c='],
    ['Next.js', '/q?b=2&a=1&b=1&7', '/q?7=&b=2&b=1&a=1'],
    ['Next.js', '/q?b=100%&&a[]=x=y&', '/q?b=100%25&a%5B%5D=x%3Dy'],
  ])('matches after %s has changed %s to %s', (_, signed, received) => {
    expect(matches(signed, received)).toBe(true)
  })

  it.each([
    ['/a%2Fb', '/a/b'],
    ['/a%3Bb', '/a;b'],
    ['/a%5Cb', '/a\\b'],
    ['/a%23b', '/a#b'],
    ['/a%3Fb', '/a?b'],
    ['/a//b', '/a/b'],
    ['/a/', '/a'],
    ['/a', '/A'],
    ['/b', '/a/../b'],
    ['/a+b', '/a%20b'],
    ['/%2541', '/%41'],
    ['/a%2Fb', '/a%%32%46b'],
    ['/%C3%BC', '/\u00c3\u00bc'],
    ['/q?a=1;b=2', '/q?a=1&b=2'],
    ['/q?a=1%26b=2', '/q?a=1&b=2'],
    ['/q?a=1%26b', '/q?a=1%%32%36b'],
    ['/q?a%3Db=c', '/q?a=b=c'],
    ['/q?a=%2B', '/q?a=+'],
    ['/q?a=%23b', '/q?a=#b'],
    ['/q?a=%FF', '/q?a=%FE'],
    ['/q?a=%FF', '/q?a=%EF%BF%BD'],
    ['/q?a=1&a=2', '/q?a=2&a=1'],
    ['/q?a=1&a=1', '/q?a=1'],
    ['/q?sort[name]=1&sort[date]=1', '/q?sort[date]=1&sort[name]=1'],
    ['/q?a=1', '/q?a=1&__proto__=x'],
    ['/q?a=1', '/q??a=1'],
    ['/q', '/q?='],
  ])('%s does not match %s', (signed, received) => {
    expect([matches(signed, signed), matches(signed, received)]).toEqual([true, false])
  })

  it('two queries that match give each name the same values', async () => {
    const query = fc.array(fc.constantFrom(...'a 2 6 & = + % %26 %32 %36 %3D %2B %20 %25'.split(' ')), { maxLength: 5 })
    const valuesIn = (text: string): string => {
      const parameters = new URLSearchParams(text)
      parameters.sort()
      return parameters.toString()
    }
    await fc.assert(
      fc.property(query, (parts) => {
        const text = parts.join('')
        expect(valuesIn(toCanonicalQuery(text))).toBe(valuesIn(text))
        expect(matches(`/?${text}`, `/?${new URLSearchParams(text).toString()}`)).toBe(true)
      }),
    )
  })

  it('can have the schemes of HTTP and WebSocket, and no other', () => {
    const originOf = (scheme: string) => parseHttpUrl(`${scheme}://app.example/`)?.origin ?? null
    expect(['https', 'wss', 'ftp', 'httpx'].map(originOf)).toEqual([ORIGIN, ORIGIN, null, null])
  })

  it('is refused for another origin with a message that names the expected origin', () => {
    const check = (origin: string) => () => checkProofTarget(CLAIMS, { method: 'GET', pathAndQuery: '/?a=1' }, [origin])
    expect(check(ORIGIN)).not.toThrow()
    expect(check('https://other.example')).toThrowCode('PROOF_MISMATCH')
    expect(check('https://other.example')).toThrow('another origin than https://other.example')
  })

  it('does not match by the claim qsh if the claim qph is for another query', () => {
    const check = (qph: string) => () =>
      checkProofTarget({ ...CLAIMS, qph }, { method: 'GET', pathAndQuery: '/?a=1' }, [ORIGIN])
    expect(check(hashContent('a=1'))).not.toThrow()
    expect(check(hashContent('a=2'))).toThrowCode('PROOF_MISMATCH')
  })

  it('has the forms that the examples of the specification show', () => {
    const page = readFileSync(join(import.meta.dirname, '../../docs/contributing/formats/request-proof.md'), 'utf8')
    const rows = [...page.matchAll(/^\| (path|query) \| `(.+)` \| `(.+)` \| `(.+)` \|$/gm)]
    expect(rows).toHaveLength(4)
    for (const [, part, sent = '', ...forms] of rows)
      expect([normalizeEncoding(sent), (part === 'path' ? toCanonicalPath : toCanonicalQuery)(sent)]).toEqual(forms)
  })
})
