import { writeFileSync } from 'node:fs'
import { generateUnlockKey, memoryStore, type OpenSecrets, openSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import sample from '../../../../vectors/secrets/services.json' with { type: 'json' }
import { closedAtEnd } from '../../../machine/support.ts'

const ca = {
  clusterId: 'c',
  node: async () => ({ zone: 'pay' }),
  evictions: async () => '',
  serviceBundle: async () => '',
}
const PEER = { nodeId: 'n', clusterId: 'c' }

/** Opens a server with the secret `db` for the service `billing`. `open` opens a further server. */
async function setUp() {
  const changes: unknown[] = []
  const storage = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const open = async (): Promise<OpenSecrets> =>
    closedAtEnd(
      await openSecrets({ ...storage, ca, onEvent: (event) => event.event === 'changed' && changes.push(event) }),
    )
  const secrets = await open()
  await secrets.put('db', 'one', { services: ['billing'] })
  return { secrets, open, changes }
}

const grant = async (secrets: OpenSecrets, taskId: string, service?: string, name = 'db'): Promise<void> =>
  await secrets.grant({ taskId, nodeId: 'n', files: { key: name }, ...(service !== undefined && { service }) })

describe('a secret with services', () => {
  it('is granted only to a task of one of them', async () => {
    const { secrets } = await setUp()
    await expect(grant(secrets, 'shop', 'web')).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await expect(grant(secrets, 'job')).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await grant(secrets, 'bill', 'billing')
    expect(await secrets.list()).toMatchObject([{ services: ['billing'], users: [{ taskId: 'bill' }] }])
  })

  it('is refused by read, with and without zones, and the error names no service', async () => {
    const { secrets } = await setUp()
    await expect(secrets.read(PEER, 'db')).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await secrets.setZones('db', ['pay'])
    await expect(secrets.read(PEER, 'db')).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await expect(secrets.read(PEER, 'db')).rejects.not.toThrow('billing')
  })

  it('keeps its list in put, setZones and a snapshot', async () => {
    const { secrets, open } = await setUp()
    await secrets.put('db', 'two')
    await secrets.put('db', 'three', { services: ['billing', 'billing'] })
    await expect(secrets.put('db', 'four', { services: ['billing', 'web'] })).rejects.toThrowCode('SECRET_EXISTS')
    await secrets.setZones('db', ['pay'])
    await secrets.put('open', 'one')
    await expect(secrets.put('open', 'two', { services: ['billing'] })).rejects.toThrowCode('SECRET_EXISTS')
    await secrets.remove('open')
    expect(await (await open()).list()).toMatchObject([{ services: ['billing'], zones: ['pay'], sizeBytes: 5 }])
  })

  it('opens from a state file of release 0.19.0', async () => {
    const directory = tempDir()
    writeFileSync(`${directory}/secrets.state`, sample.file, { mode: 0o600 })
    await using secrets = await openSecrets({ directory, unlockKey: sample.unlockKey, ca })
    expect(await secrets.list()).toMatchObject([
      { name: 'card', services: ['billing'] },
      { name: 'db', services: ['billing', 'web'], zones: ['pay'], users: [{ taskId: 'bill' }] },
      { name: 'mail', services: ['mailer'] },
    ])
    await expect(grant(secrets, 'send', 'mailer')).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await expect(secrets.setServices('db', ['web'])).rejects.toMatchObject({ taskIds: ['bill'] })
  })
})

describe('secrets.setServices', () => {
  it('replaces the list, and keeps the version and the grants', async () => {
    const { secrets, open, changes } = await setUp()
    await grant(secrets, 'bill', 'billing')
    const answer = await secrets.assignments(PEER)
    changes.length = 0
    await secrets.setServices('db', ['web', 'billing'])
    await secrets.setServices('DB', ['billing', 'web'])
    const targets = [{ kind: 'secret', name: 'db', version: 1, services: 'billing,web' }]
    expect(changes).toMatchObject([{ operation: 'secret/services', targets }])
    expect(await secrets.assignments(PEER)).toBe(answer)
    await grant(await open(), 'shop', 'web')
    await expect(grant(secrets, 'send', 'mailer')).rejects.toThrowCode('SECRET_WRONG_SERVICE')
  })

  it('names each task with another service or none, and gives a first list after their release', async () => {
    const { secrets } = await setUp()
    await secrets.put('open', 'one')
    await grant(secrets, 'bill', 'billing', 'open')
    await grant(secrets, 'job', undefined, 'open')
    await grant(secrets, 'shop', 'web', 'open')
    const refusal = { code: 'SECRET_IN_USE', taskIds: ['job', 'shop'] }
    await expect(secrets.setServices('open', ['billing'])).rejects.toMatchObject(refusal)
    expect((await secrets.list())[1]).not.toHaveProperty('services')
    for (const taskId of refusal.taskIds) await secrets.release(taskId)
    await secrets.setServices('open', ['billing'])
    expect((await secrets.list())[1]).toMatchObject({ services: ['billing'], users: [{ taskId: 'bill' }] })
  })

  it.each([0, 3, 10, 30, 100])('or a racing grant of another server is stored, after %i microtasks', async (lag) => {
    const { secrets, open } = await setUp()
    const granting = grant(await open(), 'bill', 'billing')
    for (let turn = 0; turn < lag; turn += 1) await Promise.resolve()
    const results = await Promise.allSettled([granting, secrets.setServices('db', ['web'])])
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
    const [stored] = await secrets.list()
    expect(stored?.services).toEqual(stored?.users.length === 1 ? ['billing'] : ['web'])
  })

  it('keeps its place among calls that are not awaited', async () => {
    const { secrets } = await setUp()
    const results = await Promise.allSettled([
      grant(secrets, 'bill', 'billing'),
      secrets.setServices('db', ['web']),
      secrets.setServices('db', ['billing', 'web']),
      grant(secrets, 'shop', 'web'),
    ])
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled', 'fulfilled'])
  })

  it('refuses a wrong list as put does, and changes nothing', async () => {
    const { secrets } = await setUp()
    const before = await secrets.list()
    const calls = [
      async (services: unknown) => await secrets.setServices('db', services as never),
      async (services: unknown) => await secrets.put('new', 'one', { services: services as never }),
    ]
    const tooMany = Array.from({ length: 1000 }, (_, at) => `service-${at}`)
    for (const call of calls) {
      for (const services of [undefined, null, 'web', new Set(['web']), [1], [undefined]])
        await expect(call(services)).rejects.toThrow(TypeError)
      for (const services of [[], [''], ['Web'], ['web-'], ['a,b'], ['a'.repeat(41)], tooMany])
        await expect(call(services)).rejects.toThrowCode('SECRET_REACH_INVALID')
    }
    await expect(secrets.setServices('card', ['web'])).rejects.toThrowCode('SECRET_UNKNOWN')
    await expect(secrets.setServices(undefined as never, ['web'])).rejects.toThrow(TypeError)
    expect(await secrets.list()).toEqual(before)
  })
})
