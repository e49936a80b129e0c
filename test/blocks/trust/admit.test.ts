import { describe, expect, it } from 'vitest'
import {
  admit,
  admitManager,
  createTrust,
  type Policy,
  type Repository,
  type Task,
  type Verdict,
} from '../../../blocks/trust/src/index.ts'
import { createKey, DAY, type Forge, forge, NOW, type TestDelegation } from './forge.ts'

const HELLO = '2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824'
const HASH = 'ab'.repeat(32)
const ZONE = { zone: 'paris' }

interface Said {
  readonly kind?: string
  readonly command?: readonly string[]
  readonly files?: Readonly<Record<string, string>>
  readonly may?: Readonly<Record<string, readonly string[]>>
  readonly signed?: number
}
const work = (said: Said, text = 'hello') => ({
  text,
  custom: { leastwise: { kind: 'program', command: ['/bin/job'], files: {}, may: {}, signed: NOW, ...said } },
})
const team = (name: string, targets: TestDelegation['targets']): TestDelegation => ({
  ...{ name, keys: [createKey('tuf')], threshold: 1, version: 1, expires: NOW + 30 * DAY, paths: ['*', '*/*'] },
  targets,
})
const program = (...command: readonly string[]): Task => ({ image: null, command, wants: {} })
const image = (reference: string, more: Partial<Task> = {}): Task => ({
  image: reference,
  command: [],
  wants: {},
  ...more,
})

async function repository(
  targets: TestDelegation['targets'],
  {
    policy = { rules: [{ signers: ['targets'] }] },
    teams = [],
    change,
  }: {
    readonly policy?: Policy | null
    readonly teams?: TestDelegation[]
    readonly change?: (made: Forge) => void
  } = {},
): Promise<Repository> {
  const made = forge('tuf')
  made.targets.targets = {
    ...targets,
    ...(policy === null ? {} : { policy: { text: '', custom: { leastwise: policy } } }),
  }
  made.targets.delegations = teams
  change?.(made)
  made.publish()
  return await (await createTrust(made.pinned(), made.parts)).refresh()
}
const reasons = (verdict: Verdict): readonly string[] =>
  verdict.allowed ? [] : verdict.reasons.map(({ code, subject }) => (subject === null ? code : `${code} ${subject}`))

describe('a task', () => {
  it('runs when its command was signed, word for word', async () => {
    const signed = await repository({ job: work({}), echo: work({ command: ['/bin/echo', 'a b'] }) })
    expect(admit(signed, program('/bin/job'), ZONE, NOW)).toEqual({
      ...{ allowed: true, name: 'job', sha256: null, signers: ['targets'] },
    })
    expect(admit(signed, program('/bin/echo', 'a b'), ZONE, NOW).allowed).toBe(true)
    for (const other of [['/bin/echo', 'a', 'b'], ['/bin/echo'], ['/bin/job', ''], []])
      expect(reasons(admit(signed, program(...other), ZONE, NOW))).toEqual(['NOT_SIGNED'])
  })

  it('does not run without metadata, or at an instant for which there is none', async () => {
    const signed = await repository({ job: work({}) })
    expect(reasons(admit(null, program('/bin/job'), ZONE, NOW))).toEqual(['NOT_VERIFIED'])
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW + 30 * DAY))).toEqual(['METADATA_EXPIRED'])
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW - DAY))).toEqual(['CLOCK_SET_BACK'])
    expect(reasons(admit(signed, program('/bin/job'), ZONE, Number.NaN))).toEqual(['METADATA_EXPIRED'])
  })

  it.each([
    ['is missing', null],
    ['cannot be read', { rules: 'all' } as unknown as Policy],
    ['wants no signer', { rules: [{ signers: [] }] }],
    ['wants more signers than it names', { rules: [{ signers: ['targets'], atLeast: 2 }] }],
    ['has a word that is mistyped', { rules: [{ signers: ['targets'], zone: ['x'] }] } as unknown as Policy],
    [
      'has a rule for an empty list of names',
      { rules: [{ names: [], signers: ['a', 'b'] }, { signers: ['targets'] }] },
    ],
    ['has no rule for it', { rules: [{ names: ['other-*'], signers: ['targets'] }] }],
  ])('does not run when the policy %s', async (_, policy) => {
    const signed = await repository({ job: work({}) }, { policy })
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW))).toEqual(['NO_RULE job'])
  })

  it('is not run by the machine when it was signed as an image, nor the other way round', async () => {
    const signed = await repository({ 'app:1': work({ kind: 'image', command: ['sh'] }), 'job:1': work({}) })
    expect(reasons(admit(signed, program('sh'), ZONE, NOW))).toEqual(['NOT_SIGNED'])
    expect(admit(signed, image('app:1', { command: ['sh'] }), ZONE, NOW).allowed).toBe(true)
    expect(reasons(admit(signed, image('job:1', { command: ['/bin/job'] }), ZONE, NOW))).toEqual(['NOT_SIGNED job:1'])
  })

  it('gets only what was signed, and nothing of an unknown kind', async () => {
    const may = { secrets: ['db-*'], mounts: ['/srv/*'] }
    const signed = await repository({ job: work({ may }) })
    const wanting = (wants: Task['wants']): readonly string[] =>
      reasons(admit(signed, { ...program('/bin/job'), wants }, ZONE, NOW))
    expect(wanting({ secrets: ['db-password'], mounts: ['/srv/data'] })).toEqual([])
    expect(wanting({ secrets: ['db-password', 'key'], mounts: ['/srv/a/b', '/'], devices: ['/dev/kvm'] })).toEqual([
      'NOT_PERMITTED secrets: key',
      'NOT_PERMITTED mounts: /srv/a/b',
      'NOT_PERMITTED mounts: /',
      'NOT_PERMITTED devices: /dev/kvm',
    ])
    expect(wanting({ toString: ['x'] })).toEqual(['NOT_PERMITTED toString: x'])
  })

  it('runs only with the files that were signed with it', async () => {
    const signed = await repository({ job: work({ files: { '/bin/job': HASH, '/etc/job': HASH } }) })
    const having = (files: Readonly<Record<string, string>>): readonly string[] =>
      reasons(admit(signed, { ...program('/bin/job'), files }, ZONE, NOW))
    expect(having({})).toEqual(['FILE_UNKNOWN /bin/job', 'FILE_UNKNOWN /etc/job'])
    expect(having({ '/bin/job': HASH, '/etc/job': HELLO })).toEqual(['FILE_DIFFERS /etc/job'])
    expect(having({ '/bin/job': HASH, '/etc/job': HASH })).toEqual([])
  })

  it('runs if one of several signatures over its command permits it', async () => {
    const signed = await repository({ small: work({}), large: work({ may: { secrets: ['key'] } }) })
    const task = { ...program('/bin/job'), wants: { secrets: ['key'] } }
    expect(admit(signed, task, ZONE, NOW)).toMatchObject({ allowed: true, name: 'large' })
  })
})

describe('a manager', () => {
  const rules = [{ signers: ['targets'] }]
  const [key, other] = ['ab'.repeat(32), 'cd'.repeat(32)]

  it('is believed when the policy names its key, and as long as the policy counts', async () => {
    const signed = await repository({}, { policy: { rules, managers: [key.toUpperCase()] } })
    expect([key, other].map((each) => admitManager(signed, each, NOW))).toEqual([true, false])
    for (const instant of [NOW + 30 * DAY, NOW - DAY, Number.NaN])
      expect(admitManager(signed, key, instant)).toBe(false)
    expect(admitManager(await repository({}, { policy: { rules, managers: [] } }), key, NOW)).toBe(false)
  })

  it('is believed by the word of the CA where the policy names none, but not where there is none that can be read', async () => {
    const unnamed = await repository({})
    for (const instant of [NOW, NOW + 30 * DAY]) expect(admitManager(unnamed, key, instant)).toBe(true)
    const unread = [null, { rules, managers: ['no key'] }, { rules, managers: key as never }]
    for (const policy of unread) expect(admitManager(await repository({}, { policy }), key, NOW)).toBe(false)
    expect(admitManager(null, key, NOW)).toBe(false)
  })
})

describe('a rule of the policy', () => {
  it('decides by the first name that fits', async () => {
    const rules = [
      { names: ['job-*'], signers: ['targets'], zones: ['oslo'] },
      { names: ['job-a'], signers: ['targets'] },
    ]
    const signed = await repository({ 'job-a': work({}) }, { policy: { rules } })
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW))).toEqual(['OTHER_ZONE paris'])
    expect(reasons(admit(signed, program('/bin/job'), { zone: null }, NOW))).toEqual(['OTHER_ZONE'])
    expect(admit(signed, program('/bin/job'), { zone: 'oslo' }, NOW).allowed).toBe(true)
  })

  it('refuses what was signed too long ago', async () => {
    const policy = { rules: [{ signers: ['targets'], maxAgeMs: DAY }] }
    const signed = await repository({ job: work({}), 'app:1': { text: 'x' } }, { policy })
    expect(admit(signed, program('/bin/job'), ZONE, NOW + DAY).allowed).toBe(true)
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW + DAY + 1))).toEqual(['SIGNED_TOO_LONG_AGO job'])
    expect(reasons(admit(signed, image('app:1'), ZONE, NOW))).toEqual(['SIGNED_TOO_LONG_AGO app:1'])
  })

  it('refuses a signing date in the future, which would extend the maximum age', async () => {
    const policy = { rules: [{ signers: ['targets'], maxAgeMs: DAY }] }
    const signed = await repository({ job: work({ signed: NOW + 9 * DAY }) }, { policy })
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW))).toEqual(['SIGNED_IN_FUTURE job'])
    const fast = await repository({ job: work({ signed: NOW + 60_000 }) }, { policy })
    expect(admit(fast, program('/bin/job'), ZONE, NOW).allowed).toBe(true)
  })

  it('bounds what signers permit', async () => {
    const policy = { rules: [{ signers: ['targets'], may: { secrets: ['db-*'] } }] }
    const signed = await repository({ job: work({ may: { secrets: ['*'] } }), 'app:1': { text: 'x' } }, { policy })
    const wants = (item: string): Pick<Task, 'wants'> => ({ wants: { secrets: [item] } })
    expect(admit(signed, { ...program('/bin/job'), ...wants('db-a') }, ZONE, NOW).allowed).toBe(true)
    expect(reasons(admit(signed, { ...program('/bin/job'), ...wants('key') }, ZONE, NOW))).toEqual([
      'NOT_PERMITTED secrets: key',
    ])
    // An image that was signed alone has what the rule says.
    expect(admit(signed, image('app:1', wants('db-a')), ZONE, NOW).allowed).toBe(true)
    expect(admit(signed, image('app:1', wants('key')), ZONE, NOW).allowed).toBe(false)
  })

  it('counts the roles that signed the same, of those that it names', async () => {
    const same = { 'app:1': { text: 'same' } }
    const build = async (atLeast: number | undefined, third: string): Promise<Verdict> => {
      const signers = ['build', 'audit', 'release']
      const policy = { rules: [{ signers, ...(atLeast === undefined ? {} : { atLeast }) }] }
      const teams = [
        team('build', same),
        team('audit', same),
        team('release', { 'app:1': { text: third } }),
        team('other', same),
      ]
      return admit(await repository({}, { policy, teams }), image('app:1'), ZONE, NOW)
    }
    expect(await build(undefined, 'same')).toMatchObject({ allowed: true, signers: ['build', 'audit', 'release'] })
    expect(await build(2, 'another')).toMatchObject({ allowed: true, signers: ['build', 'audit'] })
    expect(reasons(await build(3, 'another'))).toEqual(['SIGNERS_MISSING app:1'])
    expect(reasons(await build(undefined, 'another'))).toEqual(['SIGNERS_MISSING app:1'])
  })

  it('counts who signed a digest alone neither for a command nor for a right', async () => {
    const said = { kind: 'image', command: ['sh'] }
    const both = async (name: string, own: TestDelegation['targets'][string], pem?: string): Promise<Repository> => {
      const teams = [
        team('build', { [name]: own }),
        ...(pem === undefined ? [team('audit', { [name]: { text: 'same' } })] : []),
      ]
      return await repository({}, { policy: { rules: [{ signers: ['build', pem ?? 'audit'] }] }, teams })
    }
    const job = await both('job', work({}, 'same'))
    expect(reasons(admit(job, program('/bin/job'), ZONE, NOW))).toEqual(['SIGNERS_MISSING job'])
    const app = await both('app:1', work(said, 'same'))
    expect(reasons(admit(app, image('app:1', { command: ['sh'] }), ZONE, NOW))).toEqual(['SIGNERS_MISSING app:1'])
    const rights = await both('app:1', work({ ...said, command: [], may: { secrets: ['*'] } }, 'same'))
    expect(reasons(admit(rights, image('app:1', { wants: { secrets: ['key'] } }), ZONE, NOW))).toEqual([
      'NOT_PERMITTED secrets: key',
    ])
    const pem = '-----BEGIN PUBLIC KEY-----'
    const keyed = await both('app:1', work(said, 'hello'), pem)
    const signatures = { sha256: HELLO, keys: [pem] }
    expect(reasons(admit(keyed, image('app:1', { command: ['sh'], signatures }), ZONE, NOW))).toEqual([
      'SIGNERS_MISSING app:1',
    ])
  })

  it('does not count a role of the right name that a team made for itself', async () => {
    const policy = { rules: [{ signers: ['release'] }] }
    const release = team('release', { 'app:1': { text: 'forged' } })
    const through = await repository({}, { policy, teams: [{ ...team('evil', {}), delegations: [release] }] })
    expect(reasons(admit(through, image('app:1'), ZONE, NOW))).toEqual(['SIGNERS_MISSING app:1'])
    expect(admit(await repository({}, { policy, teams: [release] }), image('app:1'), ZONE, NOW).allowed).toBe(true)
  })

  it('is not to be found where a team signed it', async () => {
    const policy = { text: '', custom: { leastwise: { rules: [{ signers: ['evil'] }] } } }
    const signed = await repository({}, { policy: null, teams: [team('evil', { policy, job: work({}) })] })
    expect(reasons(admit(signed, program('/bin/job'), ZONE, NOW))).toEqual(['NO_RULE job'])
  })
})

describe('an image', () => {
  it.each([
    ['by its tag', 'host:5000/team/app:1.2', true],
    ['by its digest', `host:5000/team/app@sha256:${HELLO}`, true],
    ['by both', `host:5000/team/app:1.2@sha256:${HELLO}`, true],
    ['by another tag', 'host:5000/team/app:1.3', false],
    ['by another digest', `host:5000/team/app@sha256:${HASH}`, false],
    ['by its tag with another digest', `host:5000/team/app:1.2@sha256:${HASH}`, false],
    ['by the digest under another name', `host:5000/team/other@sha256:${HELLO}`, false],
    ['without a tag', 'host:5000/team/app', false],
    ['by a text that is none', 'host:5000/team/app:1.2 x', false],
    ['by nothing', '', false],
  ])('that is asked for %s runs by its digest, or not at all', async (_, reference, allowed) => {
    const signed = await repository({ 'host:5000/team/app:1.2': { text: 'hello' } })
    const verdict = admit(signed, image(reference), ZONE, NOW)
    if (allowed) expect(verdict).toMatchObject({ allowed: true, sha256: HELLO, name: 'host:5000/team/app:1.2' })
    else expect(reasons(verdict)[0]).toMatch(/^NOT_SIGNED/)
  })

  it('runs its own command unless another one was signed', async () => {
    const signed = await repository({
      'app:latest': { text: 'hello' },
      'tool:1': work({ kind: 'image', command: ['x'] }),
    })
    expect(admit(signed, image('app'), ZONE, NOW).allowed).toBe(true)
    expect(admit(signed, image('app', { command: ['sh'] }), ZONE, NOW).allowed).toBe(false)
    expect(admit(signed, image('tool:1', { command: ['x'] }), ZONE, NOW).allowed).toBe(true)
    expect(admit(signed, image('tool:1'), ZONE, NOW).allowed).toBe(false)
  })

  it('does not run on the word of a role whose list is refused', async () => {
    const broken = { ...team('build', {}), signers: [createKey('tuf')] }
    const teams = [broken, team('other', { 'app:1': { text: 'forged' } })]
    const policy = { rules: [{ signers: ['other'] }] }
    expect(reasons(admit(await repository({}, { policy, teams }), image('app:1'), ZONE, NOW))).toEqual([
      'DELEGATION_REFUSED',
    ])
  })

  it('does not run when what was said of it cannot be read', async () => {
    const signed = await repository({ 'app:1': { text: 'x', custom: { leastwise: { kind: 'image' } } } })
    expect(reasons(admit(signed, image('app:1'), ZONE, NOW))).toEqual(['METADATA_MALFORMED app:1'])
  })
})
