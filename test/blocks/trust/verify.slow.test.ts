import { createHash } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { createTrust, findTarget, openTrust, type Trust } from '../../../blocks/trust/src/index.ts'
import { createKey, DAY, type DialectName, type Forge, forge, NOW, type TestDelegation } from './forge.ts'

const HELLO = '2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824'

const refreshed = async (made: Forge): Promise<Trust> => {
  const trust = await createTrust(made.pinned(), made.parts)
  await trust.refresh()
  return trust
}
const roles = (trust: Trust, name: string, now = NOW): readonly string[] =>
  findTarget(trust.repository()!, name, now).map(({ role }) => role)

function team(dialect: DialectName, name: string, changes: Partial<TestDelegation> = {}): TestDelegation {
  return {
    ...{ keys: [createKey(dialect)], threshold: 1, version: 1, expires: NOW + 30 * DAY, paths: ['team-*'] },
    ...{ name: dialect === 'tuf' ? name : `targets/${name}`, targets: { 'team-app': { text: name } } },
    ...(dialect === 'tuf' ? {} : { paths: ['team-'] }),
    ...changes,
  }
}

describe.each(['tuf', 'notary'] as const)('a repository in the dialect of %s', (dialect) => {
  it('is verified from a pinned root, and says who signed what', async () => {
    const made = forge(dialect)
    const trust = await createTrust(made.pinned(), made.parts)
    expect(trust.repository()).toBeNull()
    const repository = await trust.refresh()
    expect(findTarget(repository, 'greet', NOW)).toEqual([
      { role: 'targets', sha256: HELLO, length: 5, custom: null, delegator: null },
    ])
    expect(findTarget(repository, 'other', NOW)).toEqual([])
    expect(repository.checked).toBe(NOW)
  })

  it('is also known by the SHA-256 of its root, which comes from the source then', async () => {
    const made = forge(dialect)
    const sha256 = createHash('sha256').update(made.pinned()).digest('hex')
    const first = made.files.get('1.root.json')!
    await expect(createTrust(sha256, { ...made.parts, source: { fetch: async () => null } })).rejects.toThrowCode(
      'METADATA_UNSIGNED',
    )
    made.files.set('root.json', first)
    await expect(createTrust('0'.repeat(64), made.parts)).rejects.toThrowCode('METADATA_UNSIGNED')
    const trust = await createTrust(sha256.toUpperCase(), made.parts)
    expect(findTarget(await trust.refresh(), 'greet', NOW)).toHaveLength(1)
  })

  it('asks for no more than the next root and the timestamp when nothing has changed', async () => {
    const made = forge(dialect)
    const trust = await refreshed(made)
    made.parts.asked.length = 0
    made.parts.clock += 1000
    const repository = await trust.refresh()
    expect(made.parts.asked).toEqual(['2.root.json', 'timestamp.json'])
    expect(repository.checked).toBe(NOW + 1000)
  })

  it('stays as it is when another timestamp bears the version of the one it has', async () => {
    const made = forge(dialect)
    const trust = await refreshed(made)
    made.targets.targets['late'] = { text: 'late' }
    made.targets.version = 2
    made.snapshot.version = 2
    made.publish()
    await trust.refresh()
    expect(roles(trust, 'late')).toEqual([])
    made.timestamp.version = 2
    made.publish()
    await trust.refresh()
    expect(roles(trust, 'late')).toEqual(['targets'])
  })

  it('fetches of a new publication only the files that differ', async () => {
    const made = forge(dialect)
    made.targets.delegations = [team(dialect, 'a')]
    made.publish()
    const trust = await refreshed(made)
    made.parts.asked.length = 0
    Object.assign(made.targets.delegations[0]!, { version: 2, targets: { 'team-new': { text: 'new' } } })
    made.snapshot.version += 1
    made.timestamp.version += 1
    made.publish()
    await trust.refresh()
    expect(made.parts.asked).not.toContain('targets.json')
    expect(roles(trust, 'team-new')).toHaveLength(1)
    expect(roles(trust, 'team-app')).toEqual([])
  })

  it('is there again after a restart, without its source', async () => {
    const made = forge(dialect)
    made.targets.delegations = [team(dialect, 'a'), team(dialect, 'broken', { signers: [createKey(dialect)] })]
    made.publish()
    await refreshed(made)
    made.files.clear()
    const trust = await openTrust(made.parts)
    expect(roles(trust, 'greet')).toEqual(['targets'])
    expect(roles(trust, 'team-app')).toHaveLength(1)
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_MISSING')
    expect(roles(trust, 'greet')).toEqual(['targets'])
  })

  describe('refuses', () => {
    it('a root that its own keys did not sign, and keeps nothing of it', async () => {
      const made = forge(dialect)
      made.root.signers = [createKey(dialect)]
      made.publish()
      await expect(createTrust(made.pinned(), made.parts)).rejects.toThrowCode('METADATA_UNSIGNED')
      expect(made.parts.kept).toBeNull()
    })

    it('to pin a root a second time', async () => {
      const made = forge(dialect)
      await createTrust(made.pinned(), made.parts)
      await expect(createTrust(made.pinned(), made.parts)).rejects.toThrowCode('STATE_EXISTS')
    })

    it('to start afresh when what was seen is lost or damaged', async () => {
      const made = forge(dialect)
      await refreshed(made)
      const kept = Buffer.from(made.parts.kept!)
      made.parts.kept = null
      await expect(openTrust(made.parts)).rejects.toThrowCode('STATE_LOST')
      for (const cut of [0, 1, 100, kept.length - 1]) {
        made.parts.kept = kept.subarray(0, cut)
        await expect(openTrust(made.parts)).rejects.toThrowCode('STATE_DAMAGED')
      }
      made.parts.kept = Buffer.from(kept.toString().replace(/sig\\":\\"./, 'sig\\":\\"'))
      await expect(openTrust(made.parts)).rejects.toThrowCode('STATE_DAMAGED')
    })

    it.each(['timestamp', 'snapshot', 'targets'] as const)('a %s that others signed', async (role) => {
      const made = forge(dialect)
      made[role].signers = [createKey(dialect)]
      made.publish()
      await expect(refreshed(made)).rejects.toThrowCode('METADATA_UNSIGNED')
    })

    it.each(['timestamp', 'snapshot', 'targets'] as const)(
      'a %s that was changed after it was signed',
      async (role) => {
        const made = forge(dialect)
        made.damage.set(role, (text) => text.replace('"version":1', '"version":2'))
        made.publish()
        await expect(refreshed(made)).rejects.toThrowCode('METADATA_UNSIGNED')
      },
    )

    it.each(['root', 'timestamp', 'snapshot', 'targets'] as const)('a %s that has expired', async (role) => {
      const made = forge(dialect)
      made[role].expires = NOW
      made.publish()
      await expect(refreshed(made)).rejects.toThrowCode('METADATA_EXPIRED')
    })

    it.each(['timestamp', 'snapshot', 'targets'] as const)('a %s older than the one it has seen', async (role) => {
      const made = forge(dialect)
      for (const each of [made.timestamp, made.snapshot, made.targets]) each.version = 5
      made.publish()
      const trust = await refreshed(made)
      made.timestamp.version = 6
      made.snapshot.version = 6
      made[role].version = 4
      made.publish()
      await expect(trust.refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')
      await expect((await openTrust(made.parts)).refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')
      expect(roles(trust, 'greet')).toEqual(['targets'])
    })

    it('an older timestamp than one that came with a broken publication', async () => {
      const made = forge(dialect)
      const trust = await refreshed(made)
      made.timestamp.version = 9
      made.snapshot.version = 2
      made.publish()
      made.files.delete('snapshot.json')
      await expect(trust.refresh()).rejects.toThrowCode('METADATA_MISSING')
      for (const version of [8, 1]) {
        made.timestamp.version = version
        made.publish()
        await expect(trust.refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')
        await expect((await openTrust(made.parts)).refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')
      }
    })

    it('files of different publications', async () => {
      const made = forge(dialect)
      const old = made.files.get('targets.json')!
      made.targets.version = 2
      made.snapshot.version = 2
      made.timestamp.version = 2
      made.publish()
      made.files.set('targets.json', old)
      await expect(refreshed(made)).rejects.toThrowCode('METADATA_MIXED')
    })

    it.each(['timestamp', 'snapshot', 'targets', '2.root'])('a %s without an end', async (name) => {
      const made = forge(dialect)
      made.files.set(`${name}.json`, 'x'.repeat(17 * 1024 * 1024))
      await expect(refreshed(made)).rejects.toThrowCode('METADATA_TOO_LARGE')
    })

    it('a clock that was set back, and the present once it is over', async () => {
      const made = forge(dialect)
      const trust = await refreshed(made)
      made.parts.clock = NOW - 10 * 60_000
      await expect(trust.refresh()).rejects.toThrowCode('CLOCK_SET_BACK')
      await expect((await openTrust(made.parts)).refresh()).rejects.toThrowCode('CLOCK_SET_BACK')
      expect(() => roles(trust, 'greet', NOW - 10 * 60_000)).toThrowCode('CLOCK_SET_BACK')
      expect(() => roles(trust, 'greet', NOW + 30 * DAY)).toThrowCode('METADATA_EXPIRED')
      expect(() => roles(trust, 'greet', Number.NaN)).toThrowCode('METADATA_EXPIRED')
      made.parts.clock = Number.NaN
      await expect(trust.refresh()).rejects.toThrowCode('CLOCK_SET_BACK')
    })

    it('a source that fails, with its reason', async () => {
      const made = forge(dialect)
      const cause = new Error('no route')
      const source = { fetch: async () => await Promise.reject(cause) }
      const trust = await createTrust(made.pinned(), { ...made.parts, source })
      await expect(trust.refresh()).rejects.toMatchObject({ code: 'SOURCE_UNREACHABLE', cause })
    })
  })

  describe('with a new root', () => {
    const rotate = (made: Forge): void => {
      made.root.version += 1
      made.snapshot.version += 1
      made.timestamp.version += 1
    }

    it('follows when the keys before and the new ones signed it', async () => {
      const made = forge(dialect)
      const trust = await refreshed(made)
      const [old] = made.root.keys
      for (let times = 0; times < 3; times += 1) {
        const before = made.root.keys
        made.root.keys = [createKey(dialect)]
        made.root.signers = [...before, ...made.root.keys]
        rotate(made)
        made.publish()
      }
      await trust.refresh()
      made.root.signers = [old!, ...made.root.keys]
      made.root.keys = [old!]
      rotate(made)
      made.publish()
      await trust.refresh()
      expect(roles(trust, 'greet')).toEqual(['targets'])
      await (await openTrust(made.parts)).refresh()
    })

    it.each(['old', 'new'])('refuses one that only the %s keys signed', async (which) => {
      const made = forge(dialect)
      const trust = await refreshed(made)
      const old = made.root.keys
      made.root.keys = [createKey(dialect)]
      made.root.signers = which === 'old' ? old : made.root.keys
      rotate(made)
      made.publish()
      await expect(trust.refresh()).rejects.toThrowCode('METADATA_UNSIGNED')
    })

    it('refuses one that skips a version', async () => {
      const made = forge(dialect)
      const trust = await refreshed(made)
      made.root.version = 3
      made.publish()
      made.files.set('2.root.json', made.files.get('3.root.json')!)
      await expect(trust.refresh()).rejects.toThrowCode('METADATA_MIXED')
    })

    it('lets go at once what a key signed that it has withdrawn', async () => {
      const made = forge(dialect)
      const trust = await refreshed(made)
      made.targets.keys = [createKey(dialect)]
      rotate(made)
      made.publish()
      made.files.delete('timestamp.json')
      await expect(trust.refresh()).rejects.toThrowCode('METADATA_MISSING')
      expect(trust.repository()).toBeNull()
      expect((await openTrust(made.parts)).repository()).toBeNull()
    })

    it('recovers from a stolen key that gave the highest version', async () => {
      const made = forge(dialect)
      made.timestamp.version = Number.MAX_SAFE_INTEGER
      made.publish()
      const trust = await refreshed(made)
      made.timestamp.keys = [createKey(dialect)]
      rotate(made)
      made.timestamp.version = 2
      made.publish()
      await trust.refresh()
      expect(roles(trust, 'greet')).toEqual(['targets'])
    })
  })

  describe('with several signers', () => {
    it.each([1, 2, 3])('wants %i different keys where the root says so', async (threshold) => {
      const made = forge(dialect)
      const keys = [createKey(dialect), createKey(dialect), createKey(dialect)]
      Object.assign(made.targets, { keys, threshold, signers: keys.slice(0, threshold) })
      made.publish()
      await refreshed(made)
      const less = forge(dialect)
      Object.assign(less.targets, { keys, threshold, signers: keys.slice(1, threshold) })
      less.publish()
      await expect(refreshed(less)).rejects.toThrowCode('METADATA_UNSIGNED')
    })

    it('refuses two signatures under one id', async () => {
      const made = forge(dialect)
      const [key] = made.targets.keys
      made.targets.signers = [key!, key!]
      made.publish()
      await expect(refreshed(made)).rejects.toThrowCode('METADATA_MALFORMED')
    })
  })

  describe('with delegations', () => {
    it('asks each role for the names that were left to it, and for no others', async () => {
      const made = forge(dialect)
      const targets = { 'team-app': { text: 'a' }, greet: { text: 'forged' }, other: { text: 'x' } }
      made.targets.delegations = [team(dialect, 'a', { targets })]
      made.publish()
      const trust = await refreshed(made)
      expect(roles(trust, 'team-app')).toEqual([dialect === 'tuf' ? 'a' : 'targets/a'])
      expect(roles(trust, 'greet')).toEqual(['targets'])
      expect(roles(trust, 'other')).toEqual([])
    })

    it('lists all who vouch for a name, the first one first', async () => {
      const made = forge(dialect)
      made.targets.delegations = [team(dialect, 'a'), team(dialect, 'b')]
      made.targets.targets['team-app'] = { text: 'top' }
      made.publish()
      expect(roles(await refreshed(made), 'team-app').map((role) => role.replace('targets/', ''))).toEqual([
        'targets',
        'a',
        'b',
      ])
    })

    it.each([
      ['signed by others', { signers: [createKey(dialect)] }, 'DELEGATION_REFUSED'],
      ['expired', { expires: NOW }, 'METADATA_EXPIRED'],
      ['signed by too few', { threshold: 2 }, 'DELEGATION_REFUSED'],
    ] as const)(
      'lets no other role decide in the place of a role that is %s, and the others still work',
      async (_, changes, code) => {
        const made = forge(dialect)
        const broken = team(dialect, 'a', { ...changes, paths: dialect === 'tuf' ? ['team-a*'] : ['team-a'] })
        made.targets.delegations = [
          broken,
          team(dialect, 'b', { targets: { 'team-app': { text: 'b' }, 'team-b': { text: 'b' } } }),
        ]
        made.publish()
        const trust = await refreshed(made)
        expect(() => roles(trust, 'team-app')).toThrowCode(code)
        expect(roles(trust, 'team-b')).toHaveLength(1)
        expect(roles(trust, 'greet')).toEqual(['targets'])
      },
    )

    it('follows 1,024 of them, those nearest to the top first', async () => {
      const made = forge(dialect)
      const [signer] = made.targets.keys
      const one = (name: string): TestDelegation =>
        team(dialect, name, { keys: [signer!], targets: { [`team-${name.split('/').at(-1)!}`]: { text: name } } })
      const deep = Array.from({ length: 1024 }, (_, number) =>
        one(dialect === 'tuf' ? `x${number}` : `first/x${number}`),
      )
      const paths = dialect === 'tuf' ? ['other-*'] : ['other-']
      const second = { ...one('second'), paths, targets: { 'other-job': { text: 'x' } } }
      made.targets.delegations = [{ ...one('first'), delegations: deep }, second]
      made.publish()
      const trust = await refreshed(made)
      expect(roles(trust, 'other-job')).toHaveLength(1)
      expect(roles(trust, 'team-x1021')).toHaveLength(1)
      expect(() => roles(trust, 'team-x1022')).toThrowCode('METADATA_TOO_LARGE')
    })

    it('goes down several levels', async () => {
      const made = forge(dialect)
      const name = dialect === 'tuf' ? 'deep' : 'a/deep'
      const wide = dialect === 'tuf' ? ['*'] : ['']
      const deep = team(dialect, name, {
        targets: { 'team-deep': { text: 'deep' }, greet: { text: 'x' } },
        paths: wide,
      })
      made.targets.delegations = [team(dialect, 'a', { delegations: [deep] })]
      made.publish()
      const trust = await refreshed(made)
      expect(roles(trust, 'team-deep')).toEqual([deep.name])
      expect(roles(trust, 'greet')).toEqual(['targets'])
    })
  })
})
