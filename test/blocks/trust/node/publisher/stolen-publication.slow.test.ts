import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type Directory, echo, openDirectory, openWorker } from '../../leak-support.ts'

const TIMER = ['snapshot', 'timestamp']
const REPLACE = { replace: true }

async function twoDirectories(): Promise<readonly [Directory, Directory]> {
  const own = await openDirectory()
  await own.sign({ bill: echo('bill'), refund: echo('refund') })
  return [own, await openDirectory(own)]
}

describe('a publication with a change that the directory lacks', () => {
  it('is replaced only on request, after its keys are rotated, and a worker that has seen it follows', async () => {
    const [own, thief] = await twoDirectories()
    for (let count = 0; count < 3; count += 1) await thief.sign({ mine: echo('mine') })
    const worker = await openWorker(own)
    expect(await worker(thief, 'mine')).toEqual(['mine'])
    await own.rotateAll('targets', ...TIMER)
    await expect(own.compare(thief.files())).rejects.toThrow(/^(?!.*--replace).*after-a-leak\.md#signing-keys/)
    expect(await own.compare(thief.files(), REPLACE)).toBe('older')
    expect(await worker(own, 'bill', 'mine')).toEqual(['bill'])
  })

  it.each([[[]], [['root']], [['targets']], [TIMER]])('is not replaced after a rotation of only %j', async (roles) => {
    const [stale, colleague] = await twoDirectories()
    await colleague.sign({ refund: null })
    await stale.rotateAll(...roles)
    await expect(stale.compare(colleague.files(), REPLACE)).rejects.toThrowCode('PUBLICATION_BEHIND')
  })

  it('is not replaced if it has a root that the directory lacks', async () => {
    const [own, thief] = await twoDirectories()
    await thief.rotate('root')
    await own.rotateAll('root', 'targets', ...TIMER)
    await expect(own.compare(thief.files(), REPLACE)).rejects.toThrowCode('PUBLICATION_BEHIND')
  })

  it.each([
    ['the root', '2.root.json', []],
    ['a current list', '3.targets.json', []],
    ['an earlier list, once that role is rotated too', '3.targets.json', ['build', 'targets']],
  ])('is replaced although the thief has changed unsigned bytes of %s', async (_, name, roles) => {
    const [own] = await twoDirectories()
    await own.delegate('build', ['*'])
    await own.renew(['root'])
    const thief = await openDirectory(own)
    // Spaces and the order of members leave a signature as it is, so a thief needs no key of that role.
    if (name.includes('root')) appendFileSync(join(thief.directory, 'public', name), ' ')
    else
      await thief.forge({
        targets: { body: { version: 0, ...(thief.bodyOf('targets') as object) }, named: 3, signer: 'targets' },
      })
    expect(thief.files().get(name)).not.toEqual(own.files().get(name))
    const worker = await openWorker(own)
    expect(await worker(thief, 'refund')).toEqual(['refund'])
    await own.rotateAll(...roles, ...TIMER)
    expect(await own.compare(thief.files(), REPLACE)).toBe('older')
    await own.sign({ refund: null })
    expect(await worker(own, 'bill', 'refund')).toEqual(['bill'])
  })

  it('is replaced with a warning that names the work, the rights and the delegations that come back', async () => {
    const [stale] = await twoDirectories()
    const [name, image] = ['registry.example/shop:1', { sha256: 'a'.repeat(64), length: 500 }]
    await stale.delegate('build', ['*'])
    await stale.sign({ [name]: { image, may: { secrets: ['db'] } } })
    const colleague = await openDirectory(stale)
    await colleague.sign({ refund: null, [name]: { image }, added: echo('added') })
    await colleague.delegate('build', ['nightly-*'])
    await stale.rotateAll('targets', ...TIMER)
    await stale.compare(colleague.files(), REPLACE)
    const named = stale.warnings.flatMap((text) => /brings back: (.*)/.exec(text)?.[1]?.split(', ') ?? [])
    expect(named.sort()).toEqual(['delegations/roles', 'refund', name])
  })
})

describe("a fast-forward attack with the timer's key", () => {
  it.each([
    ['the last version number', async (thief: Directory) => await thief.forge({}, Number.MAX_SAFE_INTEGER)],
    ['an unknown role', async (thief: Directory) => await thief.forge({ unknown: { body: thief.bodyOf('targets') } })],
  ])('by %s stops operators and the timer, until new keys let a revocation arrive', async (_, forge) => {
    const [own, thief] = await twoDirectories()
    await forge(thief)
    const worker = await openWorker(own)
    expect(await worker(thief, 'refund')).toEqual(['refund'])
    for (const options of [{}, { follow: true }, REPLACE])
      await expect(own.compare(thief.files(), options)).rejects.toThrow('rotate snapshot and timestamp')
    await own.rotateAll(...TIMER)
    expect(await own.compare(thief.files())).toBe('older')
    await own.sign({ refund: null })
    expect(await worker(own, 'bill', 'refund')).toEqual(['bill'])
  })

  it('is overtaken without new keys while enough version numbers are left', async () => {
    const [own, thief] = await twoDirectories()
    const worker = await openWorker(own)
    for (const version of [2 ** 52, 2 ** 52 + 1000]) {
      await thief.forge({}, version)
      await worker(thief)
      await own.compare(thief.files())
      await own.renew()
    }
    await own.sign({ refund: null })
    expect(await worker(own, 'bill', 'refund')).toEqual(['bill'])
  })

  it("does not reach the timer's directory together with a signed change", async () => {
    const [thief, timer] = await twoDirectories()
    timer.dropKey('targets')
    await thief.sign({ refund: null })
    await thief.forge({}, Number.MAX_SAFE_INTEGER)
    await expect(timer.compare(thief.files(), { follow: true })).rejects.toThrow('rotate snapshot and timestamp')
    expect(await timer.renew()).toBeNull()
  })

  it('in the directory itself gives a coded error, and changes no file', async () => {
    const own = await openDirectory()
    await own.forge({}, Number.MAX_SAFE_INTEGER)
    const before = own.files()
    await expect(own.rotate('timestamp')).rejects.toThrowCode('METADATA_MALFORMED')
    await expect(own.renew()).rejects.toThrow('has used up the version numbers')
    expect(own.files()).toEqual(before)
  })
})
