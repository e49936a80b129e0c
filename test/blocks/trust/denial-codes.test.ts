import { describe, expect, it } from 'vitest'
import { admit, createTrust, type Repository, type Task } from '../../../blocks/trust/src/index.ts'
import { CLOCK_TOLERANCE_MS } from '../../../blocks/trust/src/limits.ts'
import { createKey, DAY, forge, NOW, repositoryWithRules, type TestDelegation } from './forge.ts'

const HELLO = '2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824'
const KEY = '-----BEGIN PUBLIC KEY-----build-----END PUBLIC KEY-----'

async function verify(targets: TestDelegation['targets'], rules: readonly object[], teams: TestDelegation[] = []) {
  const made = forge('tuf')
  made.targets.targets = { ...targets, policy: { text: '', custom: { leastwise: { rules } } } }
  made.targets.delegations = teams
  made.publish()
  return await (await createTrust(made.pinned(), made.parts)).refresh()
}

function listDenials(repository: Repository, task: Partial<Task>, now = NOW): readonly string[] {
  const verdict = admit(repository, { image: null, command: [], wants: {}, ...task }, { zone: null }, now)
  return verdict.allowed ? [] : verdict.reasons.map(({ code }) => code)
}

describe('the admission of an image', () => {
  it("asks for the image's signatures if the rule names one key", async () => {
    const repository = await repositoryWithRules([{ signers: [KEY] }])
    expect(listDenials(repository, { image: 'app:1' })).toEqual(['SIGNATURES_UNKNOWN'])
    expect(listDenials(repository, { image: 'app:1', signatures: { sha256: HELLO, keys: [KEY] } })).toEqual([])
  })

  it('tells an image without any signature from an image with too few', async () => {
    const repository = await repositoryWithRules([{ signers: ['targets', 'audit'] }], ['app:1'])
    expect(listDenials(repository, { image: 'app:1' })).toEqual(['SIGNERS_MISSING'])
    expect(listDenials(repository, { image: 'app:2' })).toEqual(['NOT_SIGNED'])
  })

  it('counts a command as unsigned if only the digest of the image is signed', async () => {
    const repository = await repositoryWithRules([{ signers: ['targets'] }], ['app:1'])
    expect(listDenials(repository, { image: 'app:1' })).toEqual([])
    expect(listDenials(repository, { image: 'app:1', command: ['sh'] })).toEqual(['NOT_SIGNED'])
  })

  it('refuses a tag for which the signers of two rules have signed different digests', async () => {
    const image = 'registry.example/app:1-test'
    const rules = [{ names: ['registry.example/*-test'], signers: ['audit'] }, { signers: ['targets'] }]
    const withAudited = async (text: string): Promise<Repository> => {
      const role = { keys: [createKey('tuf')], threshold: 1, version: 1, expires: NOW + DAY }
      const audit = { ...role, name: 'audit', paths: ['*/*'], targets: { [image]: { text } } }
      return await verify({ [image]: { text: 'hello' } }, rules, [audit])
    }
    expect(listDenials(await withAudited('hello'), { image })).toEqual([])
    expect(listDenials(await withAudited('other'), { image })).toEqual(['SIGNERS_MISSING'])
  })
})

describe("the admission's tolerance for clocks", () => {
  it("ends one millisecond after the limit for a signer's clock that is ahead", async () => {
    const command = ['/bin/job']
    const statement = { kind: 'program', command, files: {}, may: {}, signed: NOW + CLOCK_TOLERANCE_MS + 1 }
    const job = { text: '', custom: { leastwise: statement } }
    const repository = await verify({ job }, [{ signers: ['targets'], maxAgeMs: DAY }])
    expect(listDenials(repository, { command }, NOW + 1)).toEqual([])
    expect(listDenials(repository, { command }, NOW)).toEqual(['SIGNED_IN_FUTURE'])
  })

  it("ends one millisecond after the limit for a node's clock that was set back", async () => {
    const repository = await repositoryWithRules([{ signers: ['targets'] }], ['app:1'])
    expect(listDenials(repository, { image: 'app:1' }, NOW - CLOCK_TOLERANCE_MS)).toEqual([])
    expect(listDenials(repository, { image: 'app:1' }, NOW - CLOCK_TOLERANCE_MS - 1)).toEqual(['CLOCK_SET_BACK'])
  })
})
