import { describe, expect, it } from 'vitest'
import { readPolicy } from '../../../blocks/trust/src/admit/policy.ts'
import { readStatement } from '../../../blocks/trust/src/admit/statement.ts'
import type { JsonObject } from '../../../blocks/trust/src/json/json.ts'
import { jsonOf } from '../../../blocks/trust/src/json/json-of.ts'

const SHA256 = 'ab'.repeat(32)

describe('the statement of signed work', () => {
  const plain = { kind: 'program', command: ['/bin/job'], files: { '/bin/job': SHA256 }, may: {}, signed: 1 }
  const exact = {
    secrets: { url: { name: 'url', mode: 0o777 } },
    sealed: { db: 'db' },
    templates: { conf: { text: '{{ db }}', format: 'ini' } },
    identity: { certificate: 'tls.pem' },
  }
  const sealed = { ...plain, exact, zone: 'pay', openOutput: true }
  const read = (statement: object) => readStatement(jsonOf(statement) as JsonObject)

  it('is read with all its members', () => {
    expect([read(plain), read(sealed)]).toEqual([plain, sealed])
  })

  it.each([
    ['an unknown member', { user: 'nobody' }, 'no member "user"'],
    ['a list as the digest of a file', { files: { '/bin/job': [SHA256] } }, 'no SHA-256'],
    ['a number in its command', { command: ['/bin/job', 1] }, 'not a list of strings'],
    ['an unknown exact field', { exact: { user: 'nobody' } }, 'no member "user"'],
    ['an empty service', { exact: { service: '' } }, 'empty string'],
    ['the mode 0o1000', { exact: { secrets: { url: { name: 'url', mode: 0o1000 } } } }, 'above 0o777'],
    ['an unknown member in a template', { exact: { templates: { conf: { text: 'a', mode: 0 } } } }, 'no member "mode"'],
    ['an unknown member in its identity', { exact: { identity: { gid: 7 } } }, 'no member "gid"'],
  ])('is refused with %s', (_, change, cause) => {
    expect(() => read({ ...plain, ...change })).toThrowCode('METADATA_MALFORMED')
    expect(() => read({ ...plain, ...change })).toThrow(cause)
  })

  it.each([
    ['no zone', { zone: undefined }, 'needs their zone'],
    ['a permission', { may: { environment: ['PROXY=*'] } }, 'signed exactly'],
    ['a plain secret in the same file', { exact: { ...exact, secrets: { db: 'url' } } }, 'the same file'],
    ['openOutput: false', { openOutput: false }, 'openOutput'],
  ])('is refused with a sealed secret and %s', (_, change, cause) => {
    expect(() => read({ ...sealed, ...change })).toThrowCode('METADATA_MALFORMED')
    expect(() => read({ ...sealed, ...change })).toThrow(cause)
  })
})

describe('a signed policy', () => {
  const policy = { rules: [{ signers: ['build', 'audit'], atLeast: 2 }], managers: [SHA256] }
  const read = (content: object) => readPolicy(jsonOf(content) as JsonObject)

  it('is read with its rules and managers', () => {
    expect(read(policy)).toEqual(policy)
  })

  it('is read with a private key before a public one, which earlier releases have signed', () => {
    const blocks = ['PRIVATE KEY', 'PUBLIC KEY'].map(
      (label) => `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`,
    )
    const rules = [{ signers: [blocks.join('')], atLeast: 1 }]
    expect(read({ rules })).toEqual({ rules })
  })

  it.each([
    ['a mistyped member', { manager: [SHA256] }],
    ['a rule that is a string', { rules: ['build'] }],
    ['a rule without signers', { rules: [{ signers: [] }] }],
    ['a rule that needs one signer more than it names', { rules: [{ signers: ['build', 'audit'], atLeast: 3 }] }],
    ['a manager that is not a SHA-256', { managers: [SHA256, SHA256.slice(1)] }],
  ])('is refused with %s', (_, change) => {
    expect(() => read({ ...policy, ...change })).toThrowCode('METADATA_MALFORMED')
  })
})
