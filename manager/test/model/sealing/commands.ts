import * as fc from 'fast-check'
import { expect } from 'vitest'
import { MARK, SECRETS, type SecretName } from '../model.ts'
import { checkNothingLeaks, type SealingModel, settle } from './model.ts'
import { OPERATORS, type Operator, type SealingSystem, ZONE } from './system.ts'

type Command = fc.AsyncCommand<SealingModel, SealingSystem>
type Publisher = Awaited<ReturnType<SealingSystem['publisherOf']>>

const DAY_MS = 24 * 60 * 60 * 1000

const command = (title: string, run: Command['run']): Command => ({
  check: () => true,
  run: async (model, system) => {
    await run(model, system)
    checkNothingLeaks(system)
  },
  toString: () => title,
})

const otherThan = (operator: Operator | null): Operator => (operator === 'first' ? 'second' : 'first')

async function send(system: SealingSystem, name: string, sealed: Uint8Array): Promise<void> {
  const { secrets } = await system.manager()
  if (secrets.list().some((one) => one.name === name)) await secrets.update(name, { sealed })
  else await secrets.create({ name, sealed, zone: ZONE })
  await secrets.grant(name, { zone: ZONE })
}

async function sendAgain(system: SealingSystem, publisher: Publisher): Promise<void> {
  for (const [name, file] of await publisher.sealedFiles({ zone: ZONE })) await send(system, name, file)
}

/** A signed change. An operator with a stale directory is refused, changes nothing, and then pulls. */
const change = (
  operator: Operator,
  title: string,
  work: (publisher: Publisher, model: SealingModel, system: SealingSystem) => Promise<void>,
): Command =>
  command(`the ${operator} operator ${title}`, async (model, system) => {
    const publisher = await system.publisherOf(operator)
    const before = await publisher.status()
    if (model.stale === operator) {
      await expect(work(publisher, model, system)).rejects.toThrowCode('PUBLICATION_BEHIND')
      expect(await publisher.status()).toEqual(before)
      system.pull(otherThan(operator), operator)
      model.stale = null
      return
    }
    await work(publisher, model, system)
    model.stale = otherThan(operator)
  })

const seal = ([operator, name]: [Operator, SecretName]): Command =>
  change(operator, `seals ${name}`, async (publisher, model, system) => {
    const value = `${(model.counter += 1)}/${MARK}`
    await send(system, name, await publisher.seal({ zone: ZONE, name, value }))
    model.secrets.set(name, { current: value, former: model.secrets.get(name)?.current ?? null })
  })

const rollBack = ([operator, name]: [Operator, SecretName]): Command =>
  command(`the ${operator} operator rolls ${name} back`, async (model, system) => {
    const { current = '', former = null } = model.secrets.get(name) ?? {}
    if (former === null && model.stale !== operator) {
      const publisher = await system.publisherOf(operator)
      await expect(publisher.rollBack({ zone: ZONE, name })).rejects.toThrowCode('SEALED_FILE_MISSING')
      return
    }
    await change(operator, 'rolls back', async (publisher) => {
      await send(system, name, await publisher.rollBack({ zone: ZONE, name }))
      model.secrets.set(name, { current: former!, former: current })
    }).run(model, system)
  })

const removeReader = (operator: Operator): Command =>
  change(operator, 'adds a reader and removes it', async (publisher, model, system) => {
    const reader = { zone: ZONE, name: `stolen-${(model.counter += 1)}` }
    await publisher.addReader(reader)
    await publisher.removeReader(reader)
    await sendAgain(system, publisher)
    for (const [name, { current }] of model.secrets) model.secrets.set(name, { current, former: null })
    expect((await publisher.status()).zones?.[0]?.exposed).toEqual([...model.secrets.keys()].sort())
  })

const rotateKey = ([operator, role]: [Operator, string]): Command =>
  change(operator, `rotates the key of ${role}`, async (publisher) => {
    await publisher.rotate(role)
  })

/** A renewal alone makes no directory stale. */
const renewLater = command('five days pass, and an operator renews', async (model, system) => {
  await system.testbed.advance(5 * DAY_MS)
  await (await system.publisherOf(otherThan(model.stale))).renew()
})

async function backUp(model: SealingModel, system: SealingSystem): Promise<NonNullable<SealingModel['backup']>> {
  await system.manager()
  await system.closeManager()
  model.backup = { restore: await system.testbed.backUp('manager'), readerId: system.reader!.id }
  return model.backup
}

const restore = command('restore the last backup, and send the values again', async (model, system) => {
  const backup = model.backup ?? (await backUp(model, system))
  const isKnown = backup.readerId === system.reader!.id
  if (!isKnown) await system.drive(system.reader!.close())
  await system.closeManager()
  await backup.restore()
  await sendAgain(system, await system.publisherOf(otherThan(model.stale)))
  if (!isKnown) await system.reopenReader(true)
})

const reopenReader = (isNew: boolean): Command =>
  command(isNew ? 'let a new node join' : 'restart the node', async (model, system) => {
    await system.reopenReader(isNew)
    await settle(model, system)
  })

const operator = fc.constantFrom(...OPERATORS)
const operatorAndSecret = fc.tuple(operator, fc.constantFrom(...SECRETS))

export const sealingCommands: readonly fc.Arbitrary<Command>[] = [
  ...[1, 2, 3].map(() => operatorAndSecret.map(seal)),
  operatorAndSecret.map(rollBack),
  operator.map(removeReader),
  fc.tuple(operator, fc.constantFrom('root', 'targets', 'snapshot', 'timestamp')).map(rotateKey),
  fc.boolean().map(reopenReader),
  fc.constant(renewLater),
  fc.constant(restore),
  fc.constant(
    command('back up the manager', async (model, system) => {
      await backUp(model, system)
    }),
  ),
  fc.constant(command('close the manager', async (_model, system) => await system.closeManager())),
  fc.constant(command('wait for the node', settle)),
]
