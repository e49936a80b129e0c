// These hints omit the word leastwise. The manager and the operators' directory come from the environment.

import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { openPublisher, openReaderKey } from 'leastwise/trust/node'
import { describe, expect, it, vi } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { openDirectory } from '../../../../test/blocks/trust/leak-support.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import * as remotePublication from '../../../packages/cli/src/remote-publication.ts'
import { withTrustCommands } from '../../../packages/cli/src/trust-hints.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { DAY_MS } from '../../manager/nodes/restore/restore-bed.ts'
import { fillIn, findCall } from './calls.ts'
import { follow, run, useManagerIn } from './support.ts'

/** A manager and a directory, with a sealed secret and signed work that no hint is about. */
async function openOperator(signedDaysAgo = 0) {
  const zone = await createSealingZone({ now: () => Date.now() - signedDaysAgo * DAY_MS })
  const [{ directory, readerKey, publisher }, data] = [zone, useManagerIn(tempDir())]
  vi.stubEnv('LEASTWISE_TRUST', directory)
  const manager = closedAtEnd(await openManager({ directory: data, listen: '127.0.0.1:0' }))
  await publisher.sign({ report: { handler: 'report' } })
  await zone.seal('other', 'heron')
  await run('secret seal --again other')
  const values = { DIR: directory, NAME: 'db', ZONE: 'pay' }
  /** Returns the line of the call's output that has these words. */
  const provoke = async (call: string, words: string, typed = ''): Promise<string> => {
    const { stdout, stderr } = await operate(fillIn(call, values), typed)
    expect(stdout + stderr).toContain(words)
    return (stdout + stderr).split('\n').find((line) => line.includes(words))!
  }
  const readTarget = async () => JSON.stringify((await publisher.list()).filter(({ name }) => name === 'report'))
  const signed = await readTarget()
  /** Checks that no warning is left, and that a new node with the first reader key gets each value. */
  const expectHealthy = async (more: Readonly<Record<string, string>> = {}): Promise<void> => {
    expect(await run('trust status DIR', values)).not.toContain('warning')
    expect(await readTarget()).toBe(signed)
    const secrets = Object.entries({ other: 'heron', ...more })
    for (const [name] of secrets) await manager.secrets.grant(name, { zone: 'pay' })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    await using agent = await openAgent({ directory: tempDir(), managers: [manager.address], token, readerKey })
    for (const [name, value] of secrets) expect(String(await agent.secrets.get(name))).toBe(value)
  }
  /** Gives the manager a value, but not the publication that signs it. */
  const sealUnsent = async (): Promise<void> => {
    await manager.secrets.update('other', { sealed: await zone.seal('other', 'egret') })
  }
  return { ...zone, data, manager, values, provoke, expectHealthy, sealUnsent }
}

function copyOf(directory: string): string {
  const copy = join(tempDir(), 'trust')
  copyData(directory, copy)
  return copy
}

describe('the hint with secret seal', { timeout: 60_000 }, () => {
  it('sends a value after its second signature', async () => {
    const { directory, publisher, values, provoke, expectHealthy } = await openOperator()
    const [keys, first, aside] = [join(directory, 'keys'), await publisher.createKey(), join(tempDir(), 'key')]
    const before = readdirSync(keys)
    await publisher.rotate('targets', { keys: [first, await publisher.createKey()], threshold: 2 })
    const second = join(keys, readdirSync(keys).find((name) => !before.includes(name))!)
    renameSync(second, aside)
    const hint = await provoke('secret seal db', 'waits for signatures', 'one')
    renameSync(aside, second)
    await publisher.countersign((await publisher.status()).draft!.id)
    await follow(hint, 'secret seal --again', values)
    await expectHealthy({ db: 'one' })
  })

  it('replaces a plain secret, but not while it has a grant', async () => {
    const { manager, values, provoke, expectHealthy } = await openOperator()
    await manager.secrets.import('used=plain', { grant: { zone: 'web' } })
    await manager.secrets.import('db=plain')
    await manager.secrets.create({ name: 'limited', value: 'plain', service: 'shop' })
    const [hint, used] = [await provoke('secret seal db', 'is not sealed'), manager.secrets.inspect('used')]
    await expect(follow(hint, 'secret seal', { ...values, NAME: 'used' }, 'one')).rejects.toThrow('SECRET_IN_USE')
    expect(manager.secrets.inspect('used')).toEqual(used)
    await follow(hint, 'secret seal', values, 'one')
    expect(manager.secrets.inspect('db').sealed).toBe(true)
    await follow(hint, 'secret seal', { ...values, NAME: 'limited' }, 'one')
    expect(await run('secret inspect limited')).toContain('zone pay; service shop')
    await expectHealthy({ db: 'one' })
  })

  it('changes the spelling of a name', async () => {
    const { manager, values, provoke, expectHealthy } = await openOperator()
    await run('secret seal db', {}, 'one')
    await follow(
      await provoke('secret seal DB', 'keeps the spelling', 'two'),
      'secret seal',
      { ...values, NAME: 'DB' },
      'two',
    )
    expect(manager.secrets.inspect('db')).toMatchObject({ name: 'DB', zones: ['pay'] })
    await expectHealthy({ DB: 'two' })
  })

  it('adds the secret that signed work needs', async () => {
    const { values, provoke, expectHealthy } = await openOperator()
    const hint = await provoke('trust sign DIR bill --zone pay --sealed db -- /bill', 'not the name of a sealed')
    await follow(hint, 'secret seal', values, 'one')
    await expectHealthy({ db: 'one' })
  })

  it('sends the signed value in place of one that a reader refuses', async () => {
    const { seal, verified, readerKey, values, expectHealthy } = await openOperator()
    const former = await seal('db', 'one')
    await run('secret seal --again db')
    await seal('db', 'two')
    const read = async () => (await openReaderKey(readerKey)).verify(await verified(), 'db', former, Date.now())
    await follow(withTrustCommands(await read().then(String, String)), 'secret seal --again', values)
    await expectHealthy({ db: 'two' })
  })
})

describe('the hint with trust renew', { timeout: 60_000 }, () => {
  it('sends the publication to a manager that was not running', async () => {
    const { data, values, provoke, sealUnsent, expectHealthy } = await openOperator()
    await sealUnsent()
    useManagerIn(tempDir())
    const hint = await provoke('trust sign DIR bill --handler bill', 'was not asked')
    useManagerIn(data)
    await follow(hint, 'trust renew', values)
    await expectHealthy({ other: 'egret' })
  })

  it("sends the publication that a timer's timestamp has overtaken", async () => {
    const { directory, published, values, provoke, sealUnsent, expectHealthy } = await openOperator()
    const timer = { DIR: copyOf(directory) }
    for (let count = 0; count < 3; count += 1) await run('trust renew DIR', timer)
    await sealUnsent()
    const { signatures } = JSON.parse(readFileSync(join(published, 'timestamp.json'), 'utf8')) as {
      signatures: [{ keyid: string }]
    }
    const keyless = copyOf(directory)
    rmSync(join(keyless, `keys/${signatures[0].keyid}.key`))
    await follow(await provoke(`secret seal --again --trust ${keyless}`, 'a later timestamp'), 'trust renew', values)
    await expectHealthy({ other: 'egret' })
  })

  it('sends the publication after other commands have come first', async () => {
    const { directory, manager, values, provoke, sealUnsent, expectHealthy } = await openOperator()
    const rival = await openPublisher({ directory: copyOf(directory), wrapper: clearWrapper, manager })
    await sealUnsent()
    const create = remotePublication.createRemotePublicationSync
    using racing = vi.spyOn(remotePublication, 'createRemotePublicationSync')
    racing.mockImplementation((own, ...rest) =>
      create({ ...own, publicFiles: async () => await rival.renew().then(own.publicFiles) }, ...rest),
    )
    const hint = await provoke('secret seal --again', 'keep changing')
    racing.mockRestore()
    await follow(hint, 'trust renew', values)
    await expectHealthy({ other: 'egret' })
  })

  it('replaces a publication of other keys', async () => {
    const { values, provoke, expectHealthy } = await openOperator()
    await run('trust renew --replace DIR', { DIR: (await createSealingZone()).directory })
    await follow(await provoke('trust renew DIR', 'of other keys'), 'trust renew', values)
    await expectHealthy()
  })

  it('repairs what a slow clock has signed', async () => {
    const { directory, manager, values, expectHealthy } = await openOperator()
    const [onWarning, now] = [vi.fn<(warning: string) => void>(), () => Date.now() - 20 * DAY_MS]
    await (await openPublisher({ directory, wrapper: clearWrapper, manager, now, onWarning })).renew()
    const hint = withTrustCommands(onWarning.mock.calls.flat().find((one) => one.includes('clock is wrong'))!)
    await follow(hint, 'trust renew', values)
    await expectHealthy()
  })

  it.each([
    [20, 'trust status DIR', ['timestamp has expired']],
    [350, 'trust status DIR', ['root expires', 'targets expires']],
    [400, 'trust renew DIR', ['nothing was published']],
    [400, 'trust status DIR', ['targets has expired', 'root has expired']],
  ])('renews roles after %i days, as %s says', async (days, call, problems) => {
    const { values, provoke, expectHealthy } = await openOperator(days)
    for (const words of problems) await follow(await provoke(call, words), 'trust renew', values)
    await expectHealthy()
  })
})

it('the hint after the renewal of a pinned key prints the new key', { timeout: 60_000 }, async () => {
  const { manager, provoke } = await openOperator()
  const pinned = await run('node pin')
  const renewed = await follow(await provoke(`node renew ${manager.id}`, 'another key'), 'node pin')
  expect(renewed).not.toBe(pinned)
  expect(await run('node pin')).toBe(renewed)
})

describe('the hint for a missing key', { timeout: 60_000 }, () => {
  it('adds a zone', async () => {
    const { rescue, values, provoke, expectHealthy } = await openOperator()
    const hint = await provoke('secret seal db --zone bank', 'has no key', 'one')
    await follow(hint, 'trust zone', { ...values, KEY: rescue.recipient })
    await run('secret seal db --zone bank', {}, 'one')
    await expectHealthy()
  })

  it('adds the signer of a policy, who can sign only names of the pattern', async () => {
    const [{ publisher, values, provoke, expectHealthy }, file] = [await openOperator(), join(tempDir(), 'policy')]
    const rules = [{ names: ['nightly-*'], signers: ['build'] }, { signers: ['targets'] }]
    writeFileSync(file, JSON.stringify({ rules }))
    const hint = await provoke(`trust policy DIR ${file}`, 'is not a role')
    await follow(hint, 'trust delegate', { ...values, ROLE: 'build', PATTERN: 'nightly-*' })
    expect(await run('trust sign DIR nightly-dump --role build -- /dump', values)).not.toContain('warning')
    await expect(publisher.sign({ bill: { handler: 'bill' } }, 'build')).rejects.toThrowCode('DELEGATION_REFUSED')
    expect(await publisher.policy()).toMatchObject({ rules })
    await expectHealthy()
  })

  it('puts no text of a policy file into the printed command', async () => {
    const [{ provoke }, file] = [await openOperator(), join(tempDir(), 'policy')]
    writeFileSync(file, JSON.stringify({ rules: [{ signers: ['targets', 'build;echo heron'] }] }))
    const hint = await provoke(`trust policy DIR ${file}`, 'is not a role')
    expect(findCall(hint, 'trust delegate')).not.toContain('heron')
  })

  it('replaces a role that nodes refuse, and takes nothing from its unsigned list', async () => {
    const { directory, publisher, published, values, provoke, expectHealthy } = await openOperator()
    await publisher.delegate('build', ['nightly-*'])
    await publisher.sign({ 'nightly-dump': { handler: 'dump' } }, 'build')
    const copy = await openDirectory({ directory })
    await copy.forge({ build: { body: copy.bodyOf('build') } })
    for (const [name, content] of copy.files()) writeFileSync(join(published, name), content)
    const hint = await provoke('trust status DIR', 'nodes refuse the role')
    expect(await provoke('trust renew DIR build', 'an empty list')).toContain(findCall(hint, 'trust rotate'))
    expect(await follow(hint, 'trust rotate', values)).toContain('sign its work again')
    expect(await run('trust ls DIR', values)).not.toContain('nightly-')
    await publisher.sign({ 'nightly-dump': { handler: 'dump' } }, 'build')
    await expectHealthy()
  })
})

it('the hints for a role quote its name for the shell', { timeout: 60_000 }, async () => {
  const [{ directory, publisher, published, provoke }, role] = [await openOperator(350), 'build(x)*']
  await publisher.delegate(role, ['nightly-*'])
  await publisher.sign({ 'nightly-dump': { handler: 'dump' } }, role)
  expect(await provoke('trust status DIR', `${role} expires`)).toContain(`trust renew DIR '${role}'`)
  const copy = await openDirectory({ directory })
  await copy.forge({ [role]: { body: copy.bodyOf(role) } })
  for (const [name, content] of copy.files()) writeFileSync(join(published, name), content)
  expect(await provoke('trust status DIR', 'nodes refuse the role')).toContain(`trust rotate DIR '${role}'`)
  expect(await provoke(`trust renew DIR ${role}`, 'an empty list')).toContain(`trust rotate DIR '${role}'`)
})
