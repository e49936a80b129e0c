import { constants, createHash, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { createTrust, findTarget } from '../../../../../blocks/trust/src/index.ts'
import { createKey, DAY, type Forge, forge, NOW, type TestKey } from '../../forge.ts'

const refreshed = async (made: Forge) => {
  made.publish()
  return await (await createTrust(made.pinned(), made.parts)).refresh()
}
const pemOf = (key: KeyObject): string => key.export({ format: 'pem', type: 'spki' })

describe('metadata from another writer of TUF', () => {
  it.each([
    ['2026-01-02T03:04:05.123456789Z', Date.UTC(2026, 0, 2, 3, 4, 5)],
    ['2026-01-02T03:04:05+02:00', Date.UTC(2026, 0, 2, 1, 4, 5)],
  ])('can end at %s', async (expires, instant) => {
    const made = forge('tuf')
    made.edits.set('root', (body) => Object.assign(body, { expires }))
    expect((await refreshed(made)).expires).toBe(instant)
  })

  it.each([null, { keys: null, roles: null }])('can have the empty delegations %j', async (delegations) => {
    const made = forge('tuf')
    made.edits.set('targets', (body) => Object.assign(body, { delegations }))
    expect(findTarget(await refreshed(made), 'greet', NOW)).toHaveLength(1)
  })

  it('can have RSA with the longest salt, a P-256 point in hex, and Ed25519 in PEM', async () => {
    const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const ed = generateKeyPairSync('ed25519')
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_MAX_SIGN }
    const point = ec.publicKey.export({ format: 'der', type: 'spki' }).subarray(-65).toString('hex')
    const keys = (
      [
        ['rsassa-pss-sha256', pemOf(rsa.publicKey).replaceAll('PUBLIC', 'RSA PUBLIC'), { key: rsa.privateKey, ...pss }],
        ['ecdsa-sha2-nistp256', point, ec.privateKey],
        ['ed25519', pemOf(ed.publicKey), ed.privateKey],
      ] as const
    ).map(
      ([scheme, written, key]): TestKey => ({
        id: scheme,
        written: { keytype: scheme, scheme, keyval: { public: written } },
        sign: (text) => ({
          keyid: scheme,
          sig: sign(scheme === 'ed25519' ? null : 'sha256', Buffer.from(text), key).toString('hex'),
        }),
      }),
    )
    const made = forge('tuf')
    Object.assign(made.targets, { keys, threshold: 3 })
    expect(findTarget(await refreshed(made), 'greet', NOW)).toHaveLength(1)
  })
})

describe('a tag in a Notary collection', () => {
  const withRoles = (expires: number): Forge => {
    const made = forge('notary')
    made.targets.delegations = ['targets/ci', 'targets/releases'].map((name) => ({
      ...{ name, keys: [createKey('notary')], threshold: 1, version: 1, expires, paths: [''] },
      targets: { greet: { text: name } },
    }))
    return made
  }

  it('is decided by targets/releases before the owner', async () => {
    const found = findTarget(await refreshed(withRoles(NOW + DAY)), 'greet', NOW)
    expect(found.map(({ role }) => role)).toEqual(['targets/releases', 'targets', 'targets/ci'])
    expect(found[0]?.sha256).toBe(createHash('sha256').update('targets/releases').digest('hex'))
  })

  it("does not fall back to the owner's older digest when targets/releases has expired", async () => {
    const repository = await refreshed(withRoles(NOW))
    expect(() => findTarget(repository, 'greet', NOW)).toThrowCode('METADATA_EXPIRED')
  })
})
