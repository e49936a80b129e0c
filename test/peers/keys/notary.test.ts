import { createPublicKey, generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createNodeKey } from 'leastwise/identity/node'
import {
  admit,
  createTrust,
  findTarget,
  type MetadataSource,
  openTrust,
  type Trust,
  type TrustParts,
} from 'leastwise/trust'
import { signTags, systemTrust } from 'leastwise/trust/node'
import { imageSignatures } from 'leastwise/trust/node/images'
import { expect, it } from 'vitest'
import { NOW, repositoryWithRules } from '../../blocks/trust/forge.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs } from '../support/needs.ts'
import { useNotary } from '../support/notary.ts'

const DAY_MS = 24 * 60 * 60 * 1000

/** The same metadata again and again, once it was taken: a mirror that stands still. */
function mirrorOf(source: MetadataSource): MetadataSource & { stands: boolean } {
  const kept = new Map<string, Uint8Array | null>()
  const mirror = {
    stands: false,
    fetch: async (name: string, maxBytes: number) => {
      if (!mirror.stands) kept.set(name, await source.fetch(name, maxBytes))
      return kept.get(name) ?? null
    },
  }
  return mirror
}

describePeer('Docker Notary', needs('notary', 'notary-server', 'docker-registry', 'setpriv'), () => {
  const { newCollection, sourceOf, push, sign, delegate, rootKeyOf, owner, clientOf, url } = useNotary()

  /** Pins the root that the server has now, as an operator would take it along. */
  const pin = async (name: string, more: Partial<TrustParts> = {}): Promise<Trust & { readonly parts: TrustParts }> => {
    const source = sourceOf(name)
    const parts = { ...systemTrust({ file: join(tempDir(), 'seen'), source, dialect: 'notary' }), ...more }
    const root = await source.fetch('root.json', 100_000)
    return { ...(await createTrust(root!, parts)), parts }
  }
  const signersOf = async (trust: Trust, tag: string) =>
    findTarget(await trust.refresh(), tag, Date.now()).map(({ role, sha256 }) => ({ role, sha256 }))

  it('signs the image that the registry has under the digest, and no other tag', async () => {
    const name = newCollection()
    const image = await push(name, '1.0', 'one')
    await push(name, '2.0', 'two')
    sign(name, '1.0', image)
    const trust = await pin(name)
    expect(await signersOf(trust, '1.0')).toEqual([{ role: 'targets', sha256: image.sha256 }])
    expect(await signersOf(trust, '2.0')).toEqual([])
  })

  it('leaves tags to the signers of targets/releases', async () => {
    const name = newCollection()
    const signer = clientOf('signer')
    const key = generateKeyPairSync('ec', {
      namedCurve: 'P-256',
      publicKeyEncoding: { format: 'pem', type: 'spki' },
      privateKeyEncoding: { format: 'pem', type: 'sec1' },
    })
    const file = join(tempDir(), 'releases.pem')
    writeFileSync(file, key.privateKey)
    signer('key', 'import', file, '--role', 'targets/releases')
    const trust = await pin(name)
    delegate(name, 'targets/releases', key.publicKey)
    expect(await signersOf(trust, '1.0')).toEqual([])

    const { sha256, length } = await push(name, '1.0', 'one')
    signer('addhash', '-p', name, '1.0', String(length), '--sha256', sha256, '-r', 'targets/releases')
    expect(await signersOf(trust, '1.0')).toEqual([{ role: 'targets/releases', sha256 }])

    // Where nothing is left, Notary writes null for the list.
    owner('delegation', 'remove', '-p', name, 'targets/releases', '--yes')
    expect(await signersOf(trust, '1.0')).toEqual([])
  })

  it('signs tags that count in a policy, with the release before the older tag of the owner', async () => {
    const name = newCollection()
    const [older, newer] = [await push(name, 'latest', 'older'), await push(name, 'latest', 'newer')]
    await push(name, 'latest', 'unsigned')
    sign(name, 'latest', older)
    const signer = createNodeKey()
    const spki = { key: Buffer.from(signer.publicKey), format: 'der', type: 'spki' } as const
    const signerPem = createPublicKey(spki).export({ format: 'pem', type: 'spki' })
    const trust = await pin(name)
    const rootPem = await rootKeyOf(name)
    const notary = url()
    const runs = async (pem: string, image = name) => {
      const repository = await repositoryWithRules([{ signers: [pem], notary }])
      const signatures = await imageSignatures(repository, image)
      const verdict = admit(repository, { image, command: [], wants: {}, signatures }, { zone: null }, NOW)
      return verdict.allowed ? verdict.sha256 : verdict.reasons[0]?.code
    }
    expect([await runs(rootPem), await runs(signerPem)]).toEqual([older.sha256, 'NOT_SIGNED'])

    delegate(name, 'targets/releases', signerPem)
    await signTags({ latest: newer }, { trust, signer, url: `${notary}/v2/${name}/_trust/tuf` })
    expect([await runs(rootPem), await runs(signerPem)]).toEqual([newer.sha256, newer.sha256])
    expect(await runs(rootPem, `${name}@sha256:${newer.sha256}`)).toBe(newer.sha256)
    for (const image of [`${name}@sha256:${older.sha256}`, `${name}:other`, `${name}-other`])
      expect(await runs(rootPem, image), image).toBe('NOT_SIGNED')

    const direct = (image: string) =>
      admit(trust.repository(), { image, command: [], wants: {} }, { zone: null }, Date.now())
    expect(direct(name)).toMatchObject({ allowed: true, sha256: newer.sha256, signers: ['targets/releases'] })
    expect(direct(`${name}-other`).allowed).toBe(false)
  })

  it('is followed over new keys of every role', async () => {
    const name = newCollection()
    const [one, two] = [await push(name, '1.0', 'one'), await push(name, '2.0', 'two')]
    sign(name, '1.0', one)
    const trust = await pin(name)
    await trust.refresh()
    for (const role of ['root', 'targets', 'snapshot']) owner('key', 'rotate', name, role)
    for (const role of ['timestamp', 'snapshot']) owner('key', 'rotate', name, role, '-r')
    sign(name, '2.0', two)
    expect(await signersOf(trust, '1.0')).toEqual([{ role: 'targets', sha256: one.sha256 }])
    expect(await signersOf(trust, '2.0')).toEqual([{ role: 'targets', sha256: two.sha256 }])
    expect((await openTrust(trust.parts)).repository()).not.toBeNull()
  })

  it('is refused when it is kept back, or older than what was seen', async () => {
    const name = newCollection()
    const mirror = mirrorOf(sourceOf(name))
    let now = Date.now()
    const trust = await pin(name, { source: mirror, now: () => now })
    await trust.refresh()
    mirror.stands = true
    now += 15 * DAY_MS
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_EXPIRED')

    const ahead = await pin(name)
    sign(name, '1.0', await push(name, '1.0', 'one'))
    await ahead.refresh()
    await expect((await openTrust({ ...ahead.parts, source: mirror })).refresh()).rejects.toThrowCode(
      'METADATA_ROLLED_BACK',
    )
  })

  it('is refused when somebody else puts a new collection in its place', async () => {
    const name = newCollection()
    const trust = await pin(name)
    await trust.refresh()
    owner('delete', name, '--remote')
    const thief = clientOf('thief')
    thief('init', '-p', name)
    // Of the same version, its timestamp would be no news.
    for (const tag of ['1', '2']) thief('addhash', '-p', name, tag, '3', '--sha256', '0'.repeat(64))
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_UNSIGNED')
    expect(findTarget(trust.repository()!, '1', Date.now())).toEqual([])
  })

  it('takes what we sign, and its client verifies it', async () => {
    const name = newCollection()
    const signer = createNodeKey()
    const pem = createPublicKey({ key: Buffer.from(signer.publicKey), format: 'der', type: 'spki' })
    const trust = await pin(name)
    const image = await push(name, '1.0', 'one')
    const signing = { trust, signer, url: `${url()}/v2/${name}/_trust/tuf` }
    await expect(signTags({ '1.0': image }, signing)).rejects.toThrowCode('DELEGATION_REFUSED')

    for (const role of ['targets/ci', 'targets/releases'])
      delegate(name, role, pem.export({ format: 'pem', type: 'spki' }))
    expect(await signTags({ '1.0': image, '1': image }, signing)).toEqual(['targets/ci', 'targets/releases'])
    expect(owner('lookup', name, '1.0')).toContain(`sha256:${image.sha256}`)
    expect(await signersOf(trust, '1')).toEqual(
      ['targets/releases', 'targets/ci'].map((role) => ({ role, sha256: image.sha256 })),
    )
    await signTags({ '1.0': null }, signing)
    expect(() => owner('lookup', name, '1.0')).toThrow('notary lookup')
    expect(owner('lookup', name, '1')).toContain(image.sha256)
  })
})
