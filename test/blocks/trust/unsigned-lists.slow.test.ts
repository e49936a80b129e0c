import { describe, expect, it } from 'vitest'
import { type Directory, echo, openDirectory, openWorker } from './leak-support.ts'

async function withRoles(...roles: readonly string[]): Promise<Directory> {
  const own = await openDirectory()
  for (const role of roles) await own.delegate(role, ['*'])
  await own.sign({ extra: echo('extra') }, 'build')
  return own
}

/** The role `build` delegates to the name `audit` with its own key, and signs a file for it. */
async function delegateFromBuild(own: Directory): Promise<void> {
  const [body, { delegations }] = [own.bodyOf('build'), own.bodyOf('targets')]
  const roles = [{ ...delegations.roles[0], name: 'audit' }]
  await own.forge({
    audit: { body, signer: 'build' },
    build: { body: { ...body, delegations: { ...delegations, roles } }, signer: 'build' },
  })
}

const signedBy = async (own: Directory, role: string): Promise<readonly string[]> =>
  (await own.list()).flatMap((work) => (work.role === role ? work.name : []))

describe('a list that its role has not signed', () => {
  it.each([
    ['no signature', async (own: Directory) => await own.forge({ audit: { body: own.bodyOf('build') } })],
    ["the signature of another role's delegation", delegateFromBuild],
  ])('is neither listed, signed nor renewed if it has %s', async (_, forge) => {
    const own = await withRoles('build', 'audit')
    await forge(own)
    expect(await signedBy(own, 'audit')).toEqual([])
    await expect(own.sign({ dump: echo('dump') }, 'audit')).rejects.toThrowCode('DELEGATION_REFUSED')
    await expect(own.renew(['audit'])).rejects.toThrowCode('DELEGATION_REFUSED')
    expect([await own.sign({ extra: null }, 'build'), await own.renew()]).toEqual([null, null])
  })

  it.each([
    ['rotate', async (own: Directory) => await own.rotate('audit')],
    ['delegate', async (own: Directory) => await own.delegate('audit', ['*'], { keys: [await own.createKey()] })],
  ])('becomes empty with a warning when %s gives the role a new key', async (_, giveKey) => {
    const own = await withRoles('build', 'audit')
    await own.setPolicy({ rules: [{ signers: ['build', 'audit'] }] })
    await own.forge({ audit: { body: own.bodyOf('build') } })
    await giveKey(own)
    expect(own.warnings).toContainEqual(expect.stringContaining('audit had not signed its file'))
    for (const role of ['build', 'audit']) await own.sign({ dump: echo('dump') }, role)
    expect(await (await openWorker(own))(own, 'dump', 'extra')).toEqual(['dump'])
  })

  it.each(['a given key', 'a new key'])('is not taken over by a first delegation to its name with %s', async (key) => {
    const own = await withRoles('build')
    await delegateFromBuild(own)
    expect(await signedBy(own, 'audit')).toEqual(['extra'])
    await own.delegate('audit', ['*'], key === 'a new key' ? {} : { keys: [await own.createKey()] })
    await own.sign({ dump: echo('dump') }, 'audit')
    expect(await signedBy(own, 'audit')).toEqual(['dump'])
  })

  it("cannot lower a signer's remembered version by claiming a high one", async () => {
    const own = await withRoles('build')
    const thief = await openDirectory(own)
    await own.sign({ extra: null }, 'build')
    const signer = await openDirectory(own)
    signer.dropKey('targets')
    await thief.forge({ build: { body: thief.bodyOf('build'), named: 2, claimed: 99 } }, 20)
    await expect(signer.compare(thief.files(), { follow: true })).rejects.toThrowCode('PUBLICATION_BEHIND')
  })

  it("cannot lower a signer's remembered version in a second publication", async () => {
    const own = await withRoles('build', 'audit')
    await own.sign({ extra: null }, 'build')
    const thief = await openDirectory(own)
    const signer = await openDirectory(own)
    signer.dropKey('targets')
    const body = thief.bodyOf('build')
    await thief.forge({ build: { body, named: 4 } })
    expect(await signer.compare(thief.files(), { follow: true })).toBe('current')
    await thief.forge({ build: { body, named: 1, claimed: 4 }, audit: { body } })
    await expect(signer.compare(thief.files(), { follow: true })).rejects.toThrowCode('PUBLICATION_BEHIND')
  })
})

it('an expired role whose key is lost keeps its work through a rotation', async () => {
  const own = await openDirectory(await withRoles('build'), () => Date.now() + 400 * 86_400_000)
  own.dropKey('build')
  await own.renew(['root', 'targets'])
  await own.rotate('build')
  expect(await signedBy(own, 'build')).toEqual(['extra'])
})
