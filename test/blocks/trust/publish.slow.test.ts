import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createNodeKey } from 'leastwise/identity/node/parts'
import { unlockKeyWrapper } from 'leastwise/raftlog'
import { systemRandom } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../blocks/mtls/src/key-file/key-file.ts'
import { admit, createTrust, findTarget, openTrust, type Task, type Trust } from '../../../blocks/trust/src/index.ts'
import {
  createPublisher,
  directorySource,
  openPublisher,
  type PublisherOptions,
  systemTrust,
} from '../../../blocks/trust/src/node/index.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { VersionedKey } from '../../support/versioned-key.ts'

const HOUR = 3_600_000
const NODE = { zone: null }
const run = (...command: readonly string[]): Task => ({ image: null, command, wants: {} })
const options = (directory: string, more: Partial<PublisherOptions> = {}): PublisherOptions => ({
  ...{ directory, wrapper: clearWrapper },
  ...more,
})

async function follow(directory: string, now: () => number = Date.now): Promise<Trust> {
  const parts = systemTrust({ file: join(tempDir(), 'seen'), source: directorySource(join(directory, 'public')) })
  return await createTrust(await readFile(join(directory, 'public', 'root.json')), { ...parts, now })
}

describe('an operator', () => {
  it('signs a command, and that command alone may run on a node that was given the root', async () => {
    const directory = tempDir()
    const publisher = await createPublisher(options(directory))
    const trust = await follow(directory)
    expect(admit(await trust.refresh(), run('/bin/echo', 'hello'), NODE, Date.now())).toEqual({
      allowed: false,
      reasons: [{ code: 'NOT_SIGNED', subject: null }],
    })
    expect(await publisher.sign({ greet: { command: ['/bin/echo', 'hello'] } })).toBeNull()
    await trust.refresh()
    const now = Date.now()
    expect(admit(trust.repository(), run('/bin/echo', 'hello'), NODE, now)).toEqual({
      ...{ allowed: true, name: 'greet', sha256: null, signers: ['targets'] },
    })
    expect(admit(trust.repository(), run('/bin/echo', 'bye'), NODE, now)).toMatchObject({ allowed: false })
    await publisher.sign({ greet: null })
    expect(admit(await trust.refresh(), run('/bin/echo', 'hello'), NODE, now)).toMatchObject({ allowed: false })
  })

  it('gives a root that counts also after an editor has put a byte order mark and line ends of Windows into it', async () => {
    const directory = tempDir()
    await createPublisher(options(directory))
    const path = join(directory, 'public', 'root.json')
    const text = (await readFile(path, 'utf8')).replaceAll(',', ',\r\n')
    const parts = systemTrust({ file: join(tempDir(), 'seen'), source: directorySource(join(directory, 'public')) })
    const trust = await createTrust(new TextEncoder().encode(`\ufeff${text}`), parts)
    expect((await trust.refresh()).expires).toBeGreaterThan(Date.now())
    await expect((await openTrust(parts)).refresh()).resolves.toBeDefined()
  })

  it('is refused an age in halves, with a code', async () => {
    const publisher = await createPublisher(options(tempDir()))
    const rules = [{ signers: ['targets'], maxAgeMs: 1.5 }]
    await expect(publisher.setPolicy({ rules })).rejects.toThrowCode('METADATA_MALFORMED')
  })

  it('goes on after a restart, and only with the key under which the private ones lie', async () => {
    const directory = tempDir()
    const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
    await createPublisher(options(directory, { wrapper }))
    for (const name of await readdir(join(directory, 'keys')))
      expect((await stat(join(directory, 'keys', name))).mode & 0o077, name).toBe(0)
    const work = { greet: { command: ['/bin/true'] } }
    const wrong = await openPublisher(
      options(directory, { wrapper: unlockKeyWrapper(systemRandom.bytes(32), systemRandom) }),
    )
    await expect(wrong.sign(work)).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    await expect((await openPublisher(options(directory))).sign(work)).rejects.toThrowCode('KEY_FILE_LOCKED')
    expect(await (await openPublisher(options(directory, { wrapper }))).sign(work)).toBeNull()
    await expect(createPublisher(options(directory, { wrapper }))).rejects.toThrowCode('STATE_EXISTS')
    await expect(openPublisher(options(tempDir()))).rejects.toThrowCode('STATE_LOST')
  })

  it.each(['root', 'targets', 'snapshot', 'timestamp', 'team'])(
    'gives %s new keys, and every node follows',
    async (role) => {
      const directory = tempDir()
      const publisher = await createPublisher(options(directory))
      await publisher.delegate('team', ['team-*'])
      await publisher.sign({ 'team-job': { command: ['/bin/true'] } }, 'team')
      const trust = await follow(directory)
      await trust.refresh()
      // A node may look at any moment, also between two files.
      const rotations = { left: 4 }
      const looking = (async () => {
        let looks = 0
        for (; rotations.left > 0; looks += 1) await trust.refresh()
        return looks
      })()
      for (; rotations.left > 0; rotations.left -= 1) expect(await publisher.rotate(role)).toBeNull()
      expect(await looking).toBeGreaterThan(4)
      expect(findTarget(await trust.refresh(), 'team-job', Date.now())).toMatchObject([{ role: 'team' }])
      const late = await follow(directory)
      expect(findTarget(await late.refresh(), 'team-job', Date.now())).toMatchObject([{ role: 'team' }])
    },
  )

  it('prolongs what ends, and says when it does', async () => {
    const directory = tempDir()
    let now = Date.now()
    const publisher = await createPublisher(options(directory, { now: () => now }))
    const trust = await follow(directory, () => now)
    await trust.refresh()
    now += 15 * 24 * HOUR
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_EXPIRED')
    expect(await publisher.renew()).toBeNull()
    await trust.refresh()
    now += 360 * 24 * HOUR
    expect(await publisher.renew(['root', 'targets'])).toBeNull()
    await trust.refresh()
    const { roles } = await publisher.status()
    expect(Object.fromEntries(roles.map(({ role, version }) => [role, version]))).toEqual({
      ...{ root: 2, targets: 2, snapshot: 3, timestamp: 3 },
    })
    expect(roles.every(({ expires, keys, threshold }) => expires > now && keys === 1 && threshold === 1)).toBe(true)
  })

  it('is warned of a zone or a name with spaces around it in a policy', async () => {
    const warnings: string[] = []
    const publisher = await createPublisher(options(tempDir(), { onWarning: (message) => warnings.push(message) }))
    await publisher.setPolicy({ rules: [{ signers: ['targets'], names: ['shop/* '], zones: ['oslo', ' paris'] }] })
    expect(warnings.flatMap((message) => /(".*") in the policy has spaces/.exec(message)?.[1] ?? [])).toEqual([
      '"shop/* "',
      '" paris"',
    ])
  })

  it('keeps the list of managers when only the rules change', async () => {
    const publisher = await createPublisher(options(tempDir()))
    const [rules, managers] = [[{ signers: ['targets'] }], ['ab'.repeat(32)]]
    await publisher.setPolicy({ rules, managers })
    await publisher.setPolicy({ rules: [{ signers: ['targets'], zones: ['oslo'] }] })
    expect(await publisher.policy()).toMatchObject({ rules: [{ zones: ['oslo'] }], managers })
    await publisher.setPolicy({ rules, managers: null })
    expect(await publisher.policy()).not.toHaveProperty('managers')
  })

  it('keeps the keys of a role that several people sign, unless others are named', async () => {
    const publisher = await createPublisher(options(tempDir()))
    const keys = [await publisher.createKey(), await publisher.createKey()]
    await publisher.delegate('team', ['team-*'], { keys })
    await publisher.delegate('team', ['team-*', 'more-*'])
    const team = async () => (await publisher.status()).roles.find(({ role }) => role === 'team')
    expect(await team()).toMatchObject({ keys: 2, threshold: 2 })
    await publisher.sign({ 'more-job': { command: ['/bin/true'] } }, 'team')
    await expect(publisher.rotate('team')).rejects.toThrowCode('KEY_INVALID')
    expect(await team()).toMatchObject({ keys: 2, threshold: 2 })
    await publisher.rotate('team', { keys: keys.slice(1) })
    expect(await team()).toMatchObject({ keys: 1, threshold: 1 })
  })

  it('writes the root by its short name, too, when it was stopped before that', async () => {
    const directory = tempDir()
    const publisher = await createPublisher(options(directory))
    const path = join(directory, 'public', 'root.json')
    const before = await readFile(path)
    await publisher.rotate('targets')
    const after = await readFile(path)
    await writeFile(path, before)
    await publisher.renew()
    expect(await readFile(path)).toEqual(after)
  })

  it('keeps no signature from a newer version of a key in a KMS', async () => {
    const signer = new VersionedKey()
    const pem = `-----BEGIN PUBLIC KEY-----\n${Buffer.from(signer.publicKey).toString('base64')}\n-----END PUBLIC KEY-----\n`
    const publisher = await createPublisher(options(tempDir(), { signers: [signer] }))
    await publisher.rotate('targets', { keys: [pem] })
    signer.rotate()
    await expect(publisher.sign({ greet: { command: ['/bin/true'] } })).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
    signer.pinFirst()
    expect(await publisher.sign({ greet: { command: ['/bin/true'] } })).toBeNull()
  })

  it('signs with a key that lies elsewhere', async () => {
    const directory = tempDir()
    const signer = createNodeKey('p256')
    const pem = `-----BEGIN PUBLIC KEY-----\n${Buffer.from(signer.publicKey).toString('base64')}\n-----END PUBLIC KEY-----\n`
    const publisher = await createPublisher(options(directory, { signers: [signer] }))
    expect(await publisher.rotate('targets', { keys: [pem] })).toBeNull()
    await publisher.sign({ greet: { command: ['/bin/true'] } })
    expect(findTarget(await (await follow(directory)).refresh(), 'greet', Date.now())).toHaveLength(1)
    const without = await openPublisher(options(directory))
    expect(await without.sign({ more: { command: ['/bin/true'] } })).toMatchObject({
      roles: [{ role: 'targets', missing: 1 }],
    })
  })

  it.each([
    ['a name that is taken', { policy: { command: ['/bin/true'] } }, 'NAME_INVALID'],
    ['no name', { '': { command: ['/bin/true'] } }, 'NAME_INVALID'],
    ['a name with a line break', { 'a\nb': { command: ['/bin/true'] } }, 'NAME_INVALID'],
    ['a program without a command', { greet: {} }, 'METADATA_MALFORMED'],
    [
      'a file without a digest',
      { greet: { command: ['/bin/true'], files: { '/bin/true': 'x' } } },
      'METADATA_MALFORMED',
    ],
    ['a program with a word that is mistyped', { greet: { command: ['/bin/true'], file: {} } }, 'METADATA_MALFORMED'],
    ['an image without a digest', { 'app:1': { image: { sha256: 'x', length: 1 } } }, 'METADATA_MALFORMED'],
  ] as const)('is refused %s, and nothing changes', async (_, work, code) => {
    const directory = tempDir()
    const publisher = await createPublisher(options(directory))
    const before = await readdir(join(directory, 'public'))
    await expect(publisher.sign(work)).rejects.toThrowCode(code)
    expect(await readdir(join(directory, 'public'))).toEqual(before)
    expect(await publisher.status()).toMatchObject({ draft: null })
  })

  it('is refused what a role was not given', async () => {
    const publisher = await createPublisher(options(tempDir()))
    await publisher.delegate('team', ['team-*'])
    const work = { greet: { command: ['/bin/true'] } }
    await expect(publisher.sign(work, 'team')).rejects.toThrowCode('DELEGATION_REFUSED')
    await expect(publisher.sign(work, 'nobody')).rejects.toThrowCode('ROLE_UNKNOWN')
    await expect(publisher.sign(work, 'timestamp')).rejects.toThrowCode('ROLE_UNKNOWN')
    await expect(publisher.delegate('root', ['x'])).rejects.toThrowCode('NAME_INVALID')
    await expect(publisher.rotate('targets', { keys: ['x'] })).rejects.toThrowCode('KEY_INVALID')
    await expect(publisher.rotate('targets', { threshold: 2 })).rejects.toThrowCode('KEY_INVALID')
  })
})

describe('two operators on different machines', () => {
  /** Copies the folders `public` and `draft` from one machine to the other. */
  async function carry(from: string, to: string): Promise<void> {
    const { cp, rm } = await import('node:fs/promises')
    for (const part of ['public', 'draft']) {
      await rm(join(to, part), { recursive: true, force: true })
      await cp(join(from, part), join(to, part), { recursive: true }).catch(() => undefined)
    }
  }

  it('publish only what both have signed', async () => {
    const [here, there] = [tempDir(), tempDir()]
    const first = await createPublisher(options(here))
    await mkdir(there, { recursive: true })
    await carry(here, there)
    const root = await readFile(join(here, 'public', 'root.json'))
    const second = await openPublisher({ ...options(there), root })
    const keys = [await first.createKey(), await second.createKey()]

    const waiting = await first.rotate('targets', { keys })
    expect(waiting).toMatchObject({
      roles: [
        { role: 'root', missing: 0 },
        { role: 'targets', missing: 1 },
      ],
    })
    await expect(first.sign({ x: null })).rejects.toThrowCode('DRAFT_WAITING')
    expect(await first.renew()).toBeNull()
    await carry(here, there)
    const { draft } = await second.status()
    expect(draft?.roles).toMatchObject([
      { role: 'root', missing: 0 },
      { role: 'targets', changes: [], missing: 1 },
    ])
    const holders = draft!.roles[0]!.changes.find(({ member }) => member === 'roles/targets')
    expect(JSON.parse(holders!.to!)).toMatchObject({ threshold: 2 })
    await expect(second.countersign('another')).rejects.toThrowCode('DRAFT_CHANGED')
    // The second one has no key for the timestamp, so the first one publishes.
    expect(await second.countersign(draft!.id)).toMatchObject({
      roles: [{ missing: 0 }, { missing: 0 }, { missing: 1 }, { missing: 1 }],
    })
    await carry(there, here)
    expect(await first.countersign(draft!.id)).toBeNull()
    await expect(first.countersign(draft!.id)).rejects.toThrowCode('DRAFT_CHANGED')

    const trust = await follow(here)
    await trust.refresh()
    const signed = await first.sign({ greet: { command: ['/bin/true'] } })
    expect(signed).toMatchObject({ roles: [{ role: 'targets', changes: [{ member: 'targets/greet' }], missing: 1 }] })
    expect(signed!.roles[0]!.changes[0]!.to).toContain('"command":["/bin/true"]')
    expect(findTarget(await trust.refresh(), 'greet', Date.now())).toEqual([])
    await carry(here, there)
    await second.countersign(signed!.id)
    await carry(there, here)
    expect(await first.countersign(signed!.id)).toBeNull()
    expect(findTarget(await trust.refresh(), 'greet', Date.now())).toHaveLength(1)
  })

  it('do not publish a file that an attacker has added to the draft', async () => {
    const directory = tempDir()
    const publisher = await createPublisher(options(directory))
    const targets = await readFile(join(directory, 'public', '1.targets.json'))
    await mkdir(join(directory, 'draft'))
    await writeFile(join(directory, 'draft', 'nobody.json'), targets)
    const { draft } = await publisher.status()
    expect(draft).toMatchObject({ roles: [{ role: 'nobody', missing: 1 }] })
    expect(await publisher.countersign(draft!.id)).toMatchObject({ roles: [{ missing: 1 }] })
    expect(await readdir(join(directory, 'public'))).not.toContain('1.nobody.json')
    for (const [name, content] of [
      ['%zz.json', targets],
      ['targets.json', 'nothing'],
    ] as const) {
      await publisher.discard()
      await mkdir(join(directory, 'draft'))
      await writeFile(join(directory, 'draft', name), content)
      await expect(publisher.status()).rejects.toThrowCode('METADATA_MALFORMED')
    }
    await publisher.discard()
    expect(await publisher.sign({ greet: { command: ['/bin/true'] } })).toBeNull()
  })

  it('can drop what one of them wanted', async () => {
    const publisher = await createPublisher(options(tempDir()))
    const other = await createPublisher(options(tempDir()))
    await publisher.rotate('targets', { keys: [await publisher.createKey(), await other.createKey()] })
    await publisher.discard()
    expect(await publisher.sign({ greet: { command: ['/bin/true'] } })).toBeNull()
  })
})
