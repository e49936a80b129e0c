import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { chooseTmpfs } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
import {
  assignmentsOf,
  completeSet,
  createHold,
  decodeAssignmentSet,
  deliver,
  encodeAssignmentSet,
  listSecrets,
  memoryMount,
  planDelivery,
  Secret,
  type SecretCatalogueInput,
  type SecretMount,
  secretCatalogue,
  withdraw,
} from 'leastwise/secrets'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../support/probes.ts'

const { initial, decide, evolve } = secretCatalogue
const file = { secretId: 'db', target: 'password' }
const plan = planDelivery('web', [file], null)
const create = { type: 'create', id: 'db', name: 'db', value: 'grün', now: 1 } as const
const update = { type: 'update', id: 'db', value: 'leaked', now: 2 } as const
const grant = { type: 'grant', taskId: 'web', nodeId: 'n1', references: [file] } as const

const after = (...commands: readonly SecretCatalogueInput[]) =>
  commands.reduce((state, command) => decide(state, command).reduce(evolve, state), initial)
const setAfter = (...commands: readonly SecretCatalogueInput[]) =>
  decodeAssignmentSet(encodeAssignmentSet(completeSet(assignmentsOf(after(...commands), 'n1'))))
const replace = async (mount: SecretMount, value: string | Promise<string>) =>
  await deliver(mount, plan, { read: async () => await value }, { replace: true })
const valueIn = (mount: ReturnType<typeof memoryMount>) =>
  mount
    .files('web')
    ?.get('password')
    ?.value.expose((bytes) => Buffer.from(bytes).toString())

describe('the catalogue', () => {
  it('gives the same events for a short command as for a complete one', () => {
    const complete = decide(initial, { ...create, value: new TextEncoder().encode('grün'), labels: {} })
    expect(decide(initial, create)).toEqual(complete)
    expect(decide(initial, { ...create, value: new Secret('grün') })).toEqual(complete)
    expect(decide(after(create), grant)).toMatchObject([{ references: [{ uid: null, gid: null, mode: 0o400 }] }])
  })

  it('refuses text in a stored event, which may be base64', () => {
    expect(() => evolve(initial, { ...decide(initial, create)[0], value: 'MTIzNA' } as never)).toThrow(TypeError)
  })

  it('names catalogueHistory for a state that went through JSON', () => {
    expect(() => listSecrets(JSON.parse(JSON.stringify(after(create))) as never)).toThrow('catalogueHistory')
  })
})

it('a hold takes a secret that was removed and created again, but no older version of the same one', async () => {
  const [hold, mount] = [createHold(), memoryMount()]
  hold.apply(setAfter(create, update, grant))
  expect(hold.apply(setAfter(create, grant)).refused).toHaveLength(1)
  expect(hold.apply(setAfter({ ...create, now: 0 }, grant)).refused).toHaveLength(1)
  const again = setAfter(create, update, { type: 'remove', id: 'db' }, { ...create, value: 'new', now: 3 }, grant)
  expect(hold.apply(again).updated).toHaveLength(1)
  await deliver(mount, plan, hold.reader('web'))
  expect(valueIn(mount)).toBe('new')
})

describe('deliver with replace', () => {
  it('keeps the value of the last call, also if an earlier one is slower', async () => {
    const mount = memoryMount()
    await Promise.all([replace(mount, nextTurn('old')), replace(mount, 'new')])
    expect(valueIn(mount)).toBe('new')
  })

  it('is ended by a withdrawal while it waits', async () => {
    const mount = memoryMount()
    const calls = Promise.allSettled([replace(mount, nextTurn('old')), replace(mount, 'new')])
    await withdraw(mount, 'web')
    expect(await calls).toMatchObject([{ reason: { code: 'TASK_WITHDRAWN' } }, { reason: { code: 'TASK_WITHDRAWN' } }])
    expect(await mount.list()).toEqual([])
  })

  it('leaves the former files after a failure', async () => {
    const mount = memoryMount({ capacityBytes: 10_000 })
    await replace(mount, 'old')
    await expect(replace(mount, 'x'.repeat(20_000))).rejects.toMatchObject({ code: 'MOUNT_FULL' })
    expect(valueIn(mount)).toBe('old')
  })

  it('is named by the error if one of two deliveries lacks it', async () => {
    for (const isFirst of [true, false]) {
      const mount = memoryMount()
      await deliver(mount, plan, { read: () => 'old' }, { replace: isFirst })
      await expect(deliver(mount, plan, { read: () => 'new' }, { replace: !isFirst })).rejects.toThrow('replace: true')
    }
  })

  it('changes a file on a tmpfs, and leaves an open former file whole', requires('tmpfs'), async () => {
    const mount = chooseTmpfs({ name: randomUUID() })
    onTestFinished(mount.remove)
    await replace(mount, 'first')
    const directory = await replace(mount, 'old')
    const entries = readdirSync(directory).length
    await using former = await open(`${directory}/password`)
    expect(await replace(mount, 'new')).toBe(directory)
    expect([await former.readFile('utf8'), readFileSync(`${directory}/password`, 'utf8')]).toEqual(['old', 'new'])
    expect(readdirSync(directory)).toHaveLength(entries)
    const forOtherUser = planDelivery('web', [file], { uid: 4242, gid: 4242 })
    await expect(deliver(mount, forOtherUser, { read: () => 'new' }, { replace: true })).rejects.toThrow('same owner')
  })
})
