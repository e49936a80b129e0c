import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../blocks/mtls/src/key-file/key-file.ts'
import {
  admit,
  createTrust,
  type ExactFields,
  findTarget,
  type JsonObject,
  type Task,
} from '../../../blocks/trust/src/index.ts'
import {
  createPublisher,
  directorySource,
  type SignableWork,
  systemTrust,
} from '../../../blocks/trust/src/node/index.ts'
import { manifestOf, sha256Of, startRegistry } from '../../support/image-registry.ts'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'

const command = ['/opt/shop']
const fields: ExactFields = {
  secrets: { db: 'db-password', key: { name: 'tls-key', uid: 7, gid: 8, mode: 0o440 } },
  templates: { 'shop.env': 'PASSWORD={{ db }}\n', conf: { text: 'a={{ db }}', format: 'ini' } },
  env: { MODE: 'live' },
  secretSignal: 'SIGUSR1',
  service: 'shop',
  stopGraceMs: 5_000,
  timeoutMs: 60_000,
}

async function openRepository() {
  const directory = tempDir()
  const publisher = await createPublisher({ directory, wrapper: clearWrapper })
  const parts = systemTrust({ file: join(tempDir(), 'seen'), source: directorySource(join(directory, 'public')) })
  return { publisher, trust: await createTrust(readFileSync(join(directory, 'public/root.json')), parts) }
}

it('a stored repository of release 0.3 admits its functions, images and exact fields', async () => {
  const { now, image, files } = JSON.parse(
    readFileSync(new URL('../../vectors/trust/signed-work.json', import.meta.url), 'utf8'),
  ) as { readonly now: number; readonly image: string; readonly files: Readonly<Record<string, string>> }
  const fetch = async (name: string) => await Promise.resolve(name in files ? Buffer.from(files[name]!) : null)
  const parts = { ...systemTrust({ file: join(tempDir(), 'seen'), source: { fetch } }), now: () => now }
  const repository = await (await createTrust(Buffer.from(files['root.json']!), parts)).refresh()
  const ask = (task: Partial<Task>) =>
    admit(repository, { image: null, command: [], wants: {}, ...task }, { zone: null }, now)
  expect(ask({ command: ['/opt/plain'], fields: { secrets: { 'db-a': 'db-b' } } })).toMatchObject({ name: 'plain' })
  expect(ask({ command, fields })).toMatchObject({ name: 'shop' })
  expect(ask({ handler: 'bill' })).toMatchObject({ name: 'bill' })
  expect(ask({ image })).toMatchObject({ name: 'mysql', sha256: sha256Of('manifest') })
  // A host that knows no exact fields passes only its wants.
  expect(ask({ command })).toMatchObject({ allowed: false })
  for (const mixed of [{ command }, { image }])
    expect(ask({ handler: 'bill', ...mixed })).toMatchObject({ allowed: false })
})

describe('the publisher', () => {
  it(
    'puts each exact field of the work into the signed statement, and leaves out empty ones',
    requires('fetch'),
    async () => {
      const [{ publisher, trust }, { host }] = [await openRepository(), await startRegistry({ 1: manifestOf(1) })]
      const basic = {
        plain: { command, may: { secrets: ['*'] } },
        empty: { command, secrets: {}, templates: {}, env: {} },
      }
      const exact = {
        ...Object.fromEntries(
          Object.entries<unknown>({ ...fields }).map(([name, value]) => [name, { command, [name]: value }]),
        ),
        handler: { handler: 'bill' },
        image: { image: `${host}/app:1` },
      }
      await publisher.sign({ ...basic, ...exact })
      const repository = await trust.refresh()
      const hasOnlyBasicMembers = (name: string): boolean => {
        const statement = (findTarget(repository, name, Date.now())[0]!.custom as JsonObject).get(
          'leastwise',
        ) as JsonObject
        return [...statement.keys()].every((member) => ['command', 'files', 'kind', 'may', 'signed'].includes(member))
      }
      expect(Object.keys({ ...basic, ...exact }).filter(hasOnlyBasicMembers)).toEqual(Object.keys(basic))
    },
  )

  it('lists the work of all roles in the form that signs it again', requires('fetch'), async () => {
    const [{ publisher }, { host }] = [await openRepository(), await startRegistry({ 1: manifestOf(1) })]
    const work = {
      'app:1': { image: { sha256: sha256Of(manifestOf(1)), length: 3 }, command: ['sh'] },
      mysql: { image: `${host}/app:1@sha256:${sha256Of(manifestOf(1))}` },
      shop: { command, ...fields, files: { '/opt/shop': sha256Of('') }, may: { secrets: ['x'] } },
    }
    await publisher.delegate('build', ['bill'])
    await publisher.sign({ bill: { handler: 'bill' } }, 'build')
    await publisher.sign({ ...work, mysql: { image: `${host}/app:1` } })
    const listed = async () => Object.fromEntries((await publisher.list()).map((one) => [one.name, one.work]))
    expect(await listed()).toEqual({ ...work, bill: { handler: 'bill' } })
    expect((await publisher.list()).map(({ role }) => role)).toEqual(['targets', 'build', 'targets', 'targets'])
    await publisher.sign(work)
    expect(await listed()).toMatchObject(work)
  })

  it('counts two roles that write the same work differently as agreeing', async () => {
    const { publisher, trust } = await openRepository()
    await publisher.delegate('audit', ['shop'])
    await publisher.setPolicy({ rules: [{ signers: ['targets', 'audit'] }] })
    const short = { secrets: { db: 'db' }, templates: { a: 'a' }, secretSignal: 'HUP' }
    const long = {
      secretSignal: 'SIGHUP',
      templates: { a: { text: 'a' } },
      secrets: { db: { name: 'db', mode: 0o400 } },
    }
    await publisher.sign({ shop: { command, ...short } })
    await publisher.sign({ shop: { command, ...long } }, 'audit')
    const task = { image: null, command, wants: {}, fields: short }
    expect(admit(await trust.refresh(), task, { zone: null }, Date.now())).toMatchObject({
      signers: ['targets', 'audit'],
    })
  })

  it('refuses work with a field that it would not sign', async () => {
    const { publisher } = await openRepository()
    for (const work of [
      { command, nodeId: 'n1' },
      { command, handler: 'bill' },
      { handler: '' },
      { handler: 'bill', spec: {} },
      { handler: 'bill', image: { sha256: sha256Of(''), length: 0 } },
      { command, secrets: ['db'] },
      { command, secrets: { db: { name: 'db', version: 1 } } },
      { command, secrets: { db: { name: 'db', mode: 0o4755 } } },
      { command, templates: { a: '' } },
      { command, env: { A: 1 } },
      { command, timeoutMs: 0.5 },
    ])
      await expect(publisher.sign({ work: work as SignableWork }), JSON.stringify(work)).rejects.toMatchObject({
        code: 'METADATA_MALFORMED',
      })
    expect(await publisher.list()).toEqual([])
  })
})
