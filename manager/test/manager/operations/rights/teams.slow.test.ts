import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey } from 'leastwise'
import { systemRandom } from 'leastwise/identity/node'
import { createRoot } from 'leastwise/identity/x509'
import { openPublisher } from 'leastwise/trust/node'
import { describe, expect, it, vi } from 'vitest'
import { clearWrapper } from '../../../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { OPERATOR_COMMANDS } from '../../../../packages/cli/src/commands/commands.ts'
import { directorySource } from '../../../../packages/manager/src/sources/directory-source.ts'
import { readRecords } from '../../../cluster/support/audit-records.ts'
import { BUILDS } from '../../../cluster/support/join-rule-rig.ts'
import { operate } from '../../../cluster/support/operator-command.ts'
import { openOperatorRig } from './operator-rig.ts'
import { addOtherZone } from './other-zone.ts'

const idsOf = (all: readonly { readonly id: string }[] = []) => all.map(({ id }) => id).sort()

describe('a leaver', { timeout: 60_000 }, () => {
  it('is found under each spelling of the name, and only the given one is ended', async () => {
    const { manager, issue, data } = await openOperatorRig()
    const name = 'zoë strauß'
    const spellings = [
      'Zoë Strauß',
      'ZOË STRAUSS',
      name.normalize('NFD'),
      ` ${name} `,
      'zoë\u00a0 strauß',
      'ｚo\u200bë strauß',
    ]
    const tokenOf = async (one: string) => await manager.as({ name: one }).tokens.create({ role: 'manager' })
    const [own, others] = [await tokenOf(name), await Promise.all(spellings.map(tokenOf))]
    await tokenOf('zoe strauß')
    expect(await readRecords(manager, { by: ' ZOË strauss' })).toHaveLength(spellings.length + 1)

    const { code, stdout, stderr } = await operate(['operator', 'rm', name, '--revoke', '--data', data])
    expect([code, stdout]).toEqual([0, `${name}\n`])
    expect(stderr).toMatch(new RegExp(`have ended:\n  token ${own.id}\n.*other spellings.*  "Zoë Strauß"\n`, 's'))
    await expect(manager.operators.revoke(name)).rejects.toThrow(/other spellings.*"Zoë Strauß".*still work: token/)
    await issue('Erin')
    await tokenOf('ERİN')
    await expect(manager.operators.remove('ERİN')).rejects.toThrow('add --revoke')
    const { id } = await issue('erin')
    expect(await manager.operators.revoke(id)).toMatchObject({
      possible: [{ operator: 'Erin' }, { kind: 'token' }],
      spellings: ['ERİN', 'Erin'],
    })
    const { credentials, possible, spellings: left } = await manager.operators.revoke('Zoë Strauß')
    expect([idsOf(credentials), idsOf(possible), left]).toEqual([
      idsOf(others.slice(0, 1)),
      idsOf(others.slice(1)),
      spellings.slice(1).sort(),
    ])
  })

  it('of one zone leaves the operator and the credentials of a namesake', async () => {
    const { manager, issue, data, joinWith } = await openOperatorRig()
    const tokenOf = async (zone: string) =>
      await manager.as({ name: 'erin', zone }).tokens.create({ role: 'worker', uses: 2 })
    const [amber, birch, operator] = [
      await tokenOf('amber'),
      await tokenOf('birch'),
      await issue('erin', { zone: 'birch' }),
    ]
    const [node] = [await joinWith(amber), await joinWith(birch)]
    await manager.as({ name: 'erin' }).joinRules.create({ ...BUILDS, zone: 'cedar' })
    const { credentials, possible = [], nodes, zone } = await manager.operators.revoke('erin', { zone: 'amber' })
    expect([idsOf(credentials), nodes, zone]).toEqual([[amber.id], [node.id], 'amber'])
    expect(possible.map(({ kind }) => kind)).toEqual(['certificate', 'join-rule', 'token'])
    expect(await operator.tokens.list()).toContainEqual(expect.objectContaining({ id: birch.id, state: 'live' }))

    await expect(manager.operators.revoke(operator.id, { zone: 'amber' })).rejects.toThrow(
      'no such operator in this zone',
    )
    await expect(manager.operators.revoke('erin', { zone: '' })).rejects.toThrowCode('ZONE_MALFORMED')
    await expect(manager.operators.revoke('erin', { zone: undefined as never })).rejects.toThrow('zone is undefined')
    const { stderr } = await operate(['operator', 'rm', 'erin', '--zone', 'birch', '--data', data])
    expect(stderr).toContain(`operator rm erin --zone birch --revoke:\n  token ${birch.id}\n`)
    await tokenOf('amber')
    const all = await manager.operators.revoke('erin')
    expect(all).toMatchObject({ zones: ['amber', 'birch'], credentials: { length: 3 } })

    await tokenOf('amber')
    const revoke = manager.operators.revoke as (...given: readonly unknown[]) => Promise<object>
    await expect(revoke('erin', 'amber')).rejects.toThrow(TypeError)
    for (const name of ['Zone', 'zones', 'zoen', 'zon', 'zoneName'])
      await expect(revoke('erin', { [name]: 'amber' })).rejects.toThrow(`has no option "${name}"`)
    expect(await revoke('erin')).toMatchObject({ credentials: { length: 1 } })
  })

  it('is not removed if the call has an argument that is no zone', async () => {
    const { manager, issue } = await openOperatorRig()
    await issue('erin')
    const before = manager.operators.list()
    for (const more of [{ reason: 'left' }, 'left', 0, null])
      await expect(manager.operators.remove('erin', more as never)).rejects.toThrow(TypeError)
    expect(manager.operators.list()).toEqual(before)
  })

  it('is named with the keys that it has brought, until they are replaced', async () => {
    const { manager, issue, data } = await openOperatorRig()
    const [erin, frank] = [manager.as({ name: 'Erin' }), manager.as({ name: 'frank' })]
    await issue('erin')
    await erin.autolock.on({ unlockKey: createUnlockKey() })
    const { certificate, privateKey } = await createRoot({
      now: Date.now(),
      serial: systemRandom.bytes(20),
      commonName: 'own',
    })
    await erin.root.rotate({ certificates: certificate.pem, privateKey, tokenOverlapMs: 0 })
    await manager.root.rotated()
    const { fingerprint } = manager.ca.info()
    expect((await operate(['operator', 'rm', 'erin', '--data', data])).stderr).toContain(
      `Replace each:\n  the key of the root ${fingerprint}: root rotate --exposed\n  the unlock key of the manager ${manager.id}: autolock rotate`,
    )
    await frank.autolock.on({ unlockKey: createUnlockKey() })
    expect((await manager.operators.revoke('erin')).keys).toEqual([{ kind: 'root-key', id: fingerprint }])
    await frank.root.rotate({ exposed: true, tokenOverlapMs: 0 })
    await manager.root.rotated()
    expect(await manager.operators.revoke('erin')).not.toHaveProperty('keys')
    expect((await manager.operators.revoke('frank')).keys).toEqual([{ kind: 'unlock-key', id: manager.id }])
    await frank.autolock.off()
    await expect(manager.operators.revoke('frank')).rejects.toThrowCode('NOT_FOUND')
  })
})

describe('a team with ownZoneOnly', { timeout: 60_000 }, () => {
  it('can run each command that reads its zone, also with --json', async () => {
    const rig = await openOperatorRig({ trustDomain: 'example.org', issuer: 'https://127.0.0.1:1' })
    const { marks } = await addOtherZone(rig)
    const team = await rig.issue('team', { zone: 'api', ownZoneOnly: true })
    const agent = await rig.joinWith(await team.tokens.create({ role: 'worker' }))
    agent.run('work', () => undefined)
    await team.secrets.create({ name: 'key', value: 'amber' })
    const task = await team.tasks.create({ handler: 'work', secrets: { key: 'key' } }, { readyWithinMs: 20_000 })
    await team.tasks.ended(task.id)
    await team.services.apply({ name: 'web', handler: 'work', replicas: 0 })
    const names: Record<string, string> = { node: agent.id, secret: 'key', service: 'web', task: task.id }
    const reads =
      /(?: ls|inspect|logs|wait|waiting|versions|explain|radius|receipts|settings|info|bundle|tasks)$|^(?:audit|events|status)$/
    const commands = OPERATOR_COMMANDS.filter(({ name }) => reads.test(name))
    expect(commands.length).toBeGreaterThan(24)
    const run = async (...words: string[]) =>
      await operate([...words, '--manager', rig.address, '--identity', team.identity])
    for (const { name, positionals } of commands)
      for (const json of [[], ['--json']]) {
        const words = name.split(' ')
        const { code, stdout, stderr } = await run(...words, ...(positionals === 0 ? [] : [names[words[0]!]!]), ...json)
        expect([name, code], stderr).toEqual([name, 0])
        expect(stdout + stderr, name).not.toMatch(marks)
      }
    expect(await run('secret', 'receipts')).toMatchObject({
      stdout: expect.stringContaining('key version 1') as string,
      stderr: '',
    })
    for (const words of [['secret', 'receipts'], ['audit']]) {
      const { stdout, stderr } = await run(...words, '--json')
      expect([stdout.includes('"key"'), stderr.includes('not signed')]).toEqual([true, true])
      const file = join(tempDir(), 'export')
      for (const text of [stdout, stdout.split('\n')[0]!]) {
        writeFileSync(file, text)
        expect((await run(...words, '--verify', file)).stderr).toMatch(/has no signature.*--own-zone-only/)
      }
    }
  })

  it('gets the reasons of an operator with all rights, without the items of other zones', async () => {
    const rig = await openOperatorRig({ trustDomain: 'example.org' })
    const { manager } = rig
    const { marks } = await addOtherZone(rig)
    const team = manager.as({ name: 'team', zone: 'api', ownZoneOnly: true })
    await team.secrets.create({ name: 'key', value: 'amber' })
    const work = { handler: 'work', secrets: { key: 'key' } }
    await team.services.apply({ ...work, name: 'web', replicas: 1 })
    expect(manager.services.inspect('web').reason).toContain('but to zebra')
    const reason = 'no worker belongs to zone api; let one join with a join token of this zone'
    expect([team.services.inspect('web').reason, team.services.list()[0]?.reason]).toEqual([reason, reason])
    await team.services.apply({ ...work, name: 'web', replicas: 0 })

    const agent = await rig.joinWith(await team.tokens.create({ role: 'worker', uses: 2 }))
    agent.run('work', async () => await new Promise(() => undefined))
    await manager.joinRules.create({ ...BUILDS, zone: 'api' })
    await rig.issue('member', { zone: 'api' })
    await team.secrets.grant('key', { zone: 'api' })
    await team.tasks.create(work, { readyWithinMs: 20_000 })
    expect(team.secrets.explain('key')).toEqual(manager.secrets.explain('key'))
    expect(await team.nodes.blastRadius(agent.id)).toEqual(await manager.nodes.blastRadius(agent.id))

    await manager.secrets.create({ name: 'zebra-shared', value: 'birch' })
    const other = await manager.tasks.create({
      ...work,
      nodeId: agent.id,
      secrets: { key: 'key', more: 'zebra-shared' },
    })
    await manager.services.apply({ ...work, name: 'a-zebra', replicas: 0 })
    const refusal = await team.secrets.remove('key').catch((error: unknown) => error as Error)
    expect(refusal?.message).toMatch(/^the service \(outside this zone\) needs the secret/)
    const seen = JSON.stringify([team.secrets.explain('key'), await team.nodes.blastRadius(agent.id)])
    expect([marks.test(seen), seen.includes(other.id)]).toEqual([false, false])
  })
})

it('the audit trail names a program without arguments or secrets, and finds the beginning of an id', async () => {
  const { manager, joinWith } = await openOperatorRig()
  const noor = manager.as({ name: 'noor' })
  const value = 'Tr0ub4dor-x9Kq-77'
  await manager.secrets.create({ name: 'db', value: `${value}\n` })
  const { token, id } = await manager.tokens.create({ role: 'worker' })
  const programOf = async (first: string, more: object = {}) => {
    await noor.services.apply({
      name: 'web',
      replicas: 0,
      command: [first, 'argument'],
      secrets: { db: 'db' },
      ...more,
    })
    return (await readRecords(manager, { last: 1 }))[0]?.targets[0]?.['program']
  }
  for (const [first, program] of Object.entries({
    '/usr/bin/größe.sh': '/usr/bin/größe.sh',
    'mysql -pheron': 'mysql...',
    'PASSWORD=heron': 'PASSWORD...',
    'postgres://user:heron@host': 'postgres...',
    '-pheron': '...',
    [value]: '***',
    [`/bin/${value}`]: '***',
    [token]: '***',
  }))
    expect(await programOf(first)).toBe(program)
  expect(await programOf('heron', { image: 'nginx' })).toBeUndefined()
  expect(await programOf(value, { secrets: {} })).toBe('***')
  await manager.secrets.create({ name: 'web-pin', value: 'otter', zone: 'web' })
  const guess = { name: 'guess', replicas: 0, command: ['otter'] }
  await manager.as({ name: 'team', zone: 'api' }).services.apply(guess)
  expect(await readRecords(manager, { last: 1 })).toMatchObject([{ targets: [{ program: 'otter' }] }])
  expect(await manager.signedAudit()).not.toMatch(/Tr0ub|heron|argument|callerZone/)

  const agent = await joinWith({ token })
  const operationsOf = async (range: object) => (await readRecords(manager, range)).map(({ operation }) => operation)
  expect(await operationsOf({ target: id.slice(0, 6).toUpperCase() })).toEqual(['token/create', 'node/join'])
  expect(await operationsOf({ by: agent.id.slice(0, 6) })).toEqual(['node/join'])
  for (const target of [id.slice(0, 3), 'we', '']) expect(await operationsOf({ target })).toEqual([])
})

it('each way to store a value refuses one of only line ends', { timeout: 60_000 }, async () => {
  const [files, trust] = [join(tempDir(), 'files'), join(tempDir(), 'trust')]
  mkdirSync(files, { mode: 0o700 })
  writeFileSync(join(files, 'empty'), '\r\n', { mode: 0o600 })
  const { manager, data } = await openOperatorRig({ sources: { files: directorySource(files) } })
  await operate(['trust', 'init', trust, '--zone', 'pay'])
  await manager.secrets.create({ name: 'db', value: ' ' })
  for (const [line, input, code] of [
    ['create new', '\n', 'SECRET_VALUE_SIZE'],
    ['create db --replace', '\n', 'SECRET_VALUE_SIZE'],
    ['update db', '\r\n', 'SECRET_VALUE_SIZE'],
    ['create followed --from files:empty', '', 'SECRET_VALUE_SIZE'],
    ['import -', 'A="\\n"\nB=b\n', 'SECRET_VALUE_SIZE'],
    [`import - --trust ${trust}`, 'C="\\n"\n', 'SECRET_VALUE_SIZE'],
    [`seal sealed --trust ${trust}`, '\n', 'SEALED_VALUE_SIZE'],
  ] as const) {
    const { stderr } = await operate(['secret', ...line.split(' '), '--data', data], input)
    expect(stderr, line).toContain(code)
  }

  const change = vi.fn<() => Promise<void>>()
  await expect(manager.secrets.rotate('db', { value: '\n', change })).rejects.toThrowCode('SECRET_VALUE_SIZE')
  expect(change).not.toHaveBeenCalled()
  const publisher = await openPublisher({ directory: trust, wrapper: clearWrapper })
  await expect(publisher.seal({ zone: 'pay', name: 'own', value: '\n' })).rejects.toThrowCode('SEALED_VALUE_SIZE')
  expect(await manager.secrets.import('A="\\n"', { skipEmpty: true })).toMatchObject({ created: [], skipped: ['A'] })
  expect(manager.secrets.list()).toMatchObject([{ name: 'db', valueVersion: 1 }])
})
