// The parsers of both formats, with one wrong member at a time. They run before any signature is verified.

import { systemDigest } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { notaryDialect } from '../../../blocks/trust/src/dialect/notary.ts'
import { tufDialect } from '../../../blocks/trust/src/dialect/tuf.ts'
import { systemKeys } from '../../../blocks/trust/src/node/checking/system-keys.ts'
import { createKey, type DialectName } from './forge.ts'

const KEYS = { tuf: createKey('tuf'), notary: createKey('notary') }
const HASHES = { tuf: { sha256: 'a'.repeat(64) }, notary: { sha256: Buffer.alloc(32).toString('base64') } }
const COMMON = { spec_version: '1.0.31', version: 1, expires: '2030-01-01T00:00:00Z' }

const idsOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `key-${at}`)
const signaturesOf = (count: number): object[] => idsOf(count).map((keyid) => ({ keyid, sig: 'abcd', method: 'eddsa' }))

interface Changes {
  readonly body?: object
  readonly target?: object
  readonly delegations?: object
  readonly role?: object
  readonly signatures?: readonly object[]
}

const roleOf = (dialect: DialectName) => ({
  name: 'targets/ci',
  keyids: [KEYS[dialect].id],
  threshold: 1,
  paths: ['*'],
})

/** Parses a list with one target and one delegation. */
function readTargets(dialect: DialectName, { body, target, delegations, role, signatures = [] }: Changes = {}) {
  const { id, written } = KEYS[dialect]
  const signed = {
    ...COMMON,
    _type: dialect === 'tuf' ? 'targets' : 'Targets',
    targets: { app: { length: 0, hashes: HASHES[dialect], ...target } },
    delegations: { keys: { [id]: written }, roles: [{ ...roleOf(dialect), ...role }], ...delegations },
    ...body,
  }
  const parser = (dialect === 'tuf' ? tufDialect : notaryDialect)(systemKeys, systemDigest)
  return parser.readTargets(Buffer.from(JSON.stringify({ signatures, signed })), 'targets')
}

function expectRefusal(dialect: DialectName, changes: Changes, words: string): void {
  expect(() => readTargets(dialect, changes)).toThrowCode('METADATA_MALFORMED')
  expect(() => readTargets(dialect, changes)).toThrow(words)
}

describe.each(['tuf', 'notary'] as const)('a list of targets in the format %s', (dialect) => {
  it('may have 64 signatures, and a role with 64 keys', () => {
    const keyids = [KEYS[dialect].id, ...idsOf(63)]
    const { signatures, delegations } = readTargets(dialect, { signatures: signaturesOf(64), role: { keyids } })
    expect([signatures.length, delegations[0]?.signers.keys.size]).toEqual([64, 1])
  })

  it.each<[string, Changes, string]>([
    ['another type', { body: { _type: 'snapshot' } }, 'is not of the type'],
    ['65 signatures', { signatures: signaturesOf(65) }, 'or over 64'],
    ['two signatures of one key', { signatures: [...signaturesOf(1), ...signaturesOf(1)] }, 'two signatures'],
    ['an expiry in words', { body: { expires: 'never' } }, 'no instant'],
    ['a version as text', { body: { version: '2' } }, 'no number "version"'],
    ['the version 0', { body: { version: 0 } }, 'no number "version"'],
    ['targets as a list', { body: { targets: [] } }, 'no object "targets"'],
    ['a short digest', { target: { hashes: { sha256: 'abcd' } } }, 'a SHA-256 that is none'],
    ['a key as text', { delegations: { keys: { id: 'key' } } }, 'a key that is no object'],
    ['a delegation as text', { delegations: { roles: ['ci'] } }, 'a delegation that is no object'],
    ['delegations as an object', { delegations: { roles: {} } }, 'no list "roles"'],
    ['one role twice', { delegations: { roles: [roleOf(dialect), roleOf(dialect)] } }, 'a delegation t'],
    ['a role whose name is a number', { role: { name: 1 } }, 'no text "name"'],
    ['a role that needs no signature', { role: { threshold: 0 } }, 'no number "threshold"'],
    ['a role with 65 keys', { role: { keyids: idsOf(65) } }, 'over 64 keys'],
    ['a role with one key twice', { role: { keyids: ['a', 'a'] } }, 'texts that differ'],
    ['a role with a number as its key', { role: { keyids: [1] } }, 'texts that differ'],
  ])('is refused with %s', (_, changes, words) => expectRefusal(dialect, changes, words))
})

describe('metadata of TUF', () => {
  it.each<[string, Changes, string]>([
    ['a day that its month lacks', { body: { expires: '2030-02-30T00:00:00Z' } }, 'no instant'],
    ['version 2 of the specification', { body: { spec_version: '2.0.0' } }, 'specification'],
    ['a target without a digest', { target: { hashes: undefined } }, 'without a SHA-256'],
    ['a role with paths and prefixes', { role: { path_hash_prefixes: ['a'] } }, 'what it covers'],
    ['succinct roles', { delegations: { succinct_roles: {} } }, 'succinct roles'],
    ['a delegation to the root', { role: { name: 'root' } }, 'a name that is taken'],
  ])('is refused with %s', (_, changes, words) => expectRefusal('tuf', changes, words))

  it.each([
    ['an unknown scheme', 'ml-dsa', 'ab'.repeat(32)],
    ['text that is not hex', 'ed25519', 'xyz'],
    ['an empty PEM', 'ed25519', '-----BEGIN PUBLIC KEY-----\n-----END PUBLIC KEY-----'],
  ])('leaves out a key with %s, which never reaches the cryptography', (_, scheme, written) => {
    using openKey = vi.spyOn(systemKeys, 'openKey')
    const keys = { [KEYS.tuf.id]: { scheme, keyval: { public: written } } }
    expect(readTargets('tuf', { delegations: { keys } }).delegations[0]?.signers.keys.size).toBe(0)
    expect(openKey).not.toHaveBeenCalled()
  })

  it('is refused if its snapshot names a file without the ending', () => {
    const signed = { ...COMMON, _type: 'snapshot', meta: { targets: { version: 1 } } }
    const file = Buffer.from(JSON.stringify({ signatures: [], signed }))
    expect(() => tufDialect(systemKeys, systemDigest).readSnapshot(file)).toThrow('without its ending')
  })
})

describe('metadata of Notary', () => {
  it.each<[string, Changes, string]>([
    ['a key under another id', { delegations: { keys: { id: KEYS.notary.written } } }, 'the id of another one'],
    ['padding inside a digest', { target: { hashes: { sha256: `=${'A'.repeat(42)}=` } } }, 'a SHA-256 that is none'],
    ['a role below another one', { role: { name: 'builder/ci' } }, 'not right below'],
    ['a role two levels down', { role: { name: 'targets/ci/nightly' } }, 'not right below'],
  ])('is refused with %s', (_, changes, words) => expectRefusal('notary', changes, words))

  it('ignores a signature of RSA without PSS', () => {
    const signatures = [{ keyid: 'a', sig: 'abcd', method: 'rsapkcs1v15' }]
    expect(readTargets('notary', { signatures }).signatures).toEqual([])
  })
})
