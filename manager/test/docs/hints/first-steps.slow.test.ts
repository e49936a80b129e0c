// The hints of empty lists and of the help, and those that need a manager with a disk.
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { describe, expect, it } from 'vitest'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { createOwnCa } from '../../cluster/support/own-ca.ts'
import { DAY_MS } from '../../manager/nodes/restore/restore-bed.ts'
import { page } from './calls.ts'
import { follow, readConsole, run, useManagerIn, VIEWS } from './support.ts'

async function openEmptyManager(view: (typeof VIEWS)[number], options = {}) {
  const place = { directory: useManagerIn(tempDir()), listen: '127.0.0.1:0' }
  const manager = closedAtEnd(await openManager({ ...place, ...options, unlockKey: createUnlockKey() }))
  const show = async (call = 'status', route = '/'): Promise<string> =>
    await (view === 'status' ? run(call) : readConsole(manager, route))
  const problem = async (words: string): Promise<string> =>
    await until(words, async () => (await show()).split('\n').find((line) => line.includes(words)) ?? null)
  return { manager, place, show, problem }
}

describe.each(VIEWS)('the hint of %s', (view) => {
  it('fills an empty list, and grants no more than it says', async () => {
    const { manager, show } = await openEmptyManager(view)
    await follow(await show('secret ls', '/secrets'), 'secret create', { NAME: 'db', FILE: 'heron' })
    expect(manager.secrets.list().map(({ sizeBytes, grants }) => [sizeBytes, grants])).toEqual([[5, undefined]])
    await follow(await show('service ls', '/services'), 'service create', { NAME: 'shop', COMMAND: 'true' })
    expect(manager.services.list()).toMatchObject([{ name: 'shop', replicas: 1 }])
    const created = await follow(await show('token ls', '/tokens'), 'token create')
    expect(manager.tokens.list()).toMatchObject([{ role: 'worker', maxUses: 1, state: 'live' }])
    await follow(view === 'status' ? created : await readConsole(manager, '/tokens'), 'token revoke')
    expect(manager.tokens.list()).toMatchObject([{ state: 'revoked' }])
  })

  it('replaces an outdated backup with a private file that has no readable value', async () => {
    const [{ manager, show, problem }, FILE] = [await openEmptyManager(view), join(tempDir(), 'backup')]
    await run('secret create db < heron')
    await manager.backup(`${FILE}.former`)
    await run('root rotate')
    await follow(await problem('The newest backup'), 'backup', { FILE })
    expect([statSync(FILE).mode & 0o777, readFileSync(FILE).includes('heron')]).toEqual([0o600, false])
    expect(await show()).not.toContain('The newest backup')
  })

  it('replaces a root that ends, and keeps the nodes', async () => {
    const ownCa = await createOwnCa('root', { notAfter: Date.now() + 100 * DAY_MS })
    const { manager, show, problem } = await openEmptyManager(view, { ownCa })
    await manager.secrets.import('db=heron', { grant: { zone: 'api' } })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
    await using agent = await openAgent({ directory: tempDir(), managers: [manager.address], token })
    await follow(await problem('The root certificate'), 'root rotate')
    await until('the new root', async () => !(await show()).includes('The root certificate'))
    expect(String(await agent.secrets.get('db'))).toBe('heron')
  })
})

it('the console adds a read-only operator, and removes it', async () => {
  const [{ manager }, FILE] = [await openEmptyManager('console'), join(tempDir(), 'csr')]
  writeFileSync(FILE, (await operate(['operator', 'request', '--identity', `${FILE}.identity`])).stdout)
  await follow(await readConsole(manager, '/operators'), 'operator issue', { NAME: 'ada', FILE })
  expect(await run('operator ls --json')).toMatch(/"ada".*"readOnly":true/s)
  await follow(await readConsole(manager, '/operators'), 'operator rm')
  expect(await run('operator ls --json')).toMatch(/"ada".*"state":"removed"/s)
})

it('the steps after the theft of a manager replace its keys, and keep the secrets', async () => {
  const { manager, place } = await openEmptyManager('status', {
    trustDomain: 'shop.example',
    issuer: 'https://127.0.0.1',
  })
  await run('secret create db < heron')
  const [secrets, former, DIR] = [await run('secret ls --json'), await run('ca tasks'), tempDir()]
  const steps = await run(`node blast-radius ${manager.id}`)
  const notice = await follow(steps, 'oidc rotate')
  expect(await follow(notice.replace(' again.', ''), 'ca tasks')).not.toContain(former)
  await follow(notice.replace(' or ', ', '), 'oidc export', { DIR })
  expect(readFileSync(join(DIR, '.well-known/jwks.json'), 'utf8')).toContain('"kid"')
  const [unlockKey = ''] = (await follow(steps, 'autolock')).split('\n')
  await manager.close()
  await using _again = await openManager({ ...place, unlockKey })
  expect(await run('secret ls --json')).toBe(secrets)
})

it('the other empty lists name the help of their command', async () => {
  await openEmptyManager('status')
  for (const noun of ['operator', 'join-rule', 'identity'])
    expect(await follow(await run(`${noun} ls`), 'help')).toContain(`usage: leastwise ${noun} `)
})

it('the page on keys removes the lock, and keeps the secrets', async () => {
  const { manager, place } = await openEmptyManager('status')
  await run('secret create db < heron')
  await follow(page('operations/keys.md'), 'autolock off')
  await manager.close()
  await using again = await openManager(place)
  expect(again.secrets.list()).toMatchObject([{ name: 'db', sizeBytes: 5 }])
})
