import { describe, expect, it } from 'vitest'
import { admit, type ImageSignatures, parseImage, type Rule } from '../../../blocks/trust/src/index.ts'
import { NOW, repositoryWithRules } from './forge.ts'

const HELLO = '2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824'
const BUILD = '-----BEGIN PUBLIC KEY-----build-----END PUBLIC KEY-----'
const AUDIT = '-----BEGIN PUBLIC KEY-----audit-----END PUBLIC KEY-----'

/** Returns a function that gives the verdict for an image whose digest the key BUILD has signed. */
async function judgeBy(rules: readonly Rule[], signed: readonly string[] = []) {
  const repository = await repositoryWithRules(rules, signed)
  return (image: string, more: Partial<ImageSignatures> = {}) => {
    const signatures = { sha256: HELLO, keys: [BUILD], ...more }
    const verdict = admit(repository, { image, command: [], wants: {}, signatures }, { zone: null }, NOW)
    return verdict.allowed ? 'allowed' : verdict.reasons[0]?.code
  }
}
const strict = (pattern: string): Rule => ({ names: [pattern], signers: [BUILD, AUDIT] })
const WEAK: Rule = { signers: [BUILD] }

describe('parseImage', () => {
  it.each([
    ['nginx', 'docker.io/library/nginx'],
    ['Index.Docker.io:443/nginx', 'docker.io/library/nginx'],
    ['registry-1.docker.io/library/nginx', 'docker.io/library/nginx'],
    ['shop/app', 'docker.io/shop/app'],
    ['Registry.Example.:0443/shop/app', 'registry.example/shop/app'],
    ['registry.example:05000/app', 'registry.example:5000/app'],
    ['registry:443/app', 'registry:443/app'],
    ['LOCALHOST:80/app', 'localhost/app'],
    ['[0:0:0:0:0:0:0:01]:5000/app', '[::1]:5000/app'],
    ['[2001:DB8:0:0:1:0:0:0]/app', '[2001:db8:0:0:1::]/app'],
  ])('gives %s the canonical name %s', (text, name) => {
    expect(parseImage(text)).toEqual({ name, tag: 'latest', sha256: null })
    expect(parseImage(name)?.name).toBe(name)
  })

  it.each([
    '',
    'Shop/app',
    'a.example/App',
    'a.example//b',
    'a.example/../b',
    '127.1/a',
    '0x7f.0.0.1/a',
    'a.example:70000/b',
    'user:word@a.example/b',
    '[1::2::3]/a',
    'registry./a',
    'a@sha256:12',
    'a'.repeat(600),
  ])('refuses the invalid reference %#', (text) => {
    expect(parseImage(text)).toBeNull()
  })
})

describe('the rule for an image', () => {
  it.each(['a.example/pay', 'a.example/pay:*', 'A.example:443/pay:*', '*/pay', 'a.example/p*'])(
    'with the pattern %s applies to every way of naming the image',
    async (pattern) => {
      const judge = await judgeBy([strict(pattern), WEAK])
      for (const name of ['a.example/pay', 'A.EXAMPLE/pay', 'a.example:443/pay', 'a.example./pay'])
        for (const end of ['', ':1', `@sha256:${HELLO}`, `:1@sha256:${HELLO}`])
          expect(judge(name + end), name + end).toBe('SIGNERS_MISSING')
      expect(judge('a.example/web:1')).toBe('allowed')
    },
  )

  it('applies to the short and the long names of Docker Hub', async () => {
    const names = ['nginx', 'library/nginx', 'docker.io/nginx', 'index.docker.io/library/nginx']
    for (const pattern of names) {
      const judge = await judgeBy([strict(pattern), WEAK])
      for (const name of names) expect(judge(name), `${pattern} ${name}`).toBe('SIGNERS_MISSING')
    }
  })

  it('does not take a namespace of Docker Hub for the registry with the same name', async () => {
    const judge = await judgeBy([{ ...WEAK, names: ['a.example/*'] }])
    expect(judge('docker.io/a.example/pay')).toBe('NO_RULE')
  })

  it('of one tag applies to a digest, unless the registry confirms another tag', async () => {
    const judge = await judgeBy([strict('a.example/pay:prod-*'), WEAK])
    expect(judge('a.example/pay:dev')).toBe('allowed')
    expect(judge(`a.example/pay@sha256:${HELLO}`)).toBe('SIGNERS_MISSING')
    expect(judge(`a.example/pay:dev@sha256:${HELLO}`)).toBe('SIGNERS_MISSING')
    expect(judge(`a.example/pay:dev@sha256:${HELLO}`, { tag: 'dev' })).toBe('allowed')
  })

  it('cannot be avoided by a tag that completes the pattern of a weaker rule', async () => {
    const judge = await judgeBy([{ ...WEAK, names: ['a.example/*-test'] }, strict('a.example/pay')])
    expect(judge('a.example/pay-test:1')).toBe('allowed')
    expect(judge('a.example/pay:1-test')).toBe('SIGNERS_MISSING')
  })

  it('counts a signature under another spelling, and counts a role once', async () => {
    const signed = ['nginx:1', 'docker.io/nginx:1']
    const judge = await judgeBy([{ signers: ['targets'] }], signed)
    for (const name of ['library/nginx:1', `docker.io/library/nginx@sha256:${HELLO}`])
      expect(judge(name)).toBe('allowed')
    expect((await judgeBy([{ signers: ['targets', 'audit'] }], signed))('nginx:1')).toBe('SIGNERS_MISSING')
  })
})
