import * as fc from 'fast-check'
import { expect } from 'vitest'
import { granteesOf, MACHINES, type Model, newValue, SECRETS, type SecretName } from '../model.ts'
import type { System } from '../system.ts'
import { type Command, command } from './command.ts'

/** Creates the secret if the model lacks it, so that most commands have an effect. */
export async function existingSecret(model: Model, system: System, name: SecretName) {
  const manager = await system.manager()
  const secret = model.secrets.get(name) ?? { current: newValue(model), former: null, rotation: null }
  if (!model.secrets.has(name)) await manager.secrets.create({ name, value: secret.current })
  model.secrets.set(name, secret)
  return { manager, secret }
}

const createAgain = (name: SecretName): Command =>
  command(`create ${name} again`, async (model, system) => {
    const { manager, secret } = await existingSecret(model, system, name)
    expect(await system.refusalOf(manager.secrets.create({ name, value: secret.current }))).toBeNull()
    expect(await system.refusalOf(manager.secrets.create({ name, value: newValue(model) }))).toBe('SECRET_EXISTS')
  })

export const update = (name: SecretName): Command =>
  command(`update ${name}`, async (model, system) => {
    const { manager, secret } = await existingSecret(model, system, name)
    const value = newValue(model)
    const refusal = await system.refusalOf(manager.secrets.update(name, value))
    expect(refusal).toBe(secret.rotation === null ? null : 'SECRET_ROTATING')
    if (refusal === null) Object.assign(secret, { current: value, former: secret.current })
  })

const rollBack = (name: SecretName): Command =>
  command(`roll ${name} back`, async (model, system) => {
    const { manager, secret } = await existingSecret(model, system, name)
    if (secret.rotation !== null) return
    const refusal = await system.refusalOf(manager.secrets.rollback(name))
    expect(refusal).toBe(secret.former === null ? 'SECRET_VERSION_UNKNOWN' : null)
    if (refusal === null) Object.assign(secret, { current: secret.former, former: secret.current })
  })

const remove = (name: SecretName): Command =>
  command(`remove ${name}`, async (model, system) => {
    const { manager } = await existingSecret(model, system, name)
    const refusal = await system.refusalOf(manager.secrets.remove(name))
    const users = model.tasks.filter(
      (task) => task.secrets.includes(name) && !task.isRemoved && task.fate !== 'evicted',
    )
    const isInUse = users.some((task) => system.runs.find((run) => run.task.id === task.id)?.state === 'running')
    const services = [...model.services.values()]
    const isNamed = services.some(({ spec }) => spec.secrets.includes(name))
    const isFree = users.every(({ end }) => end !== null) && !services.some((one) => one.secretsEver.includes(name))
    if (isInUse || isNamed || granteesOf(model, name).length > 0) expect(refusal).toBe('SECRET_IN_USE')
    else expect(refusal).toBeOneOf(isFree ? [null] : [null, 'SECRET_IN_USE'])
    if (refusal !== null) return
    model.secrets.delete(name)
    for (const grant of model.grants) if (grant.name === name && grant.lost === 'kept') grant.lost = 'under way'
  })

type Source = 'accepts' | 'accepts as the network fails' | 'refuses'

/** Begins a rotation, or ends an unfinished one in the given way. */
const rotate = ([name, way, source]: [SecretName, 'back' | 'continue', Source]): Command =>
  command(`rotate ${name} (or ${way}), the source ${source}`, async (model, system) => {
    const { manager, secret } = await existingSecret(model, system, name)
    const unfinished = secret.rotation === null ? {} : { unfinished: way }
    const isBack = secret.rotation !== null && way === 'back'
    const rotation = (secret.rotation ??= { from: secret.current, isBack: false })
    const change = async ({ next }: { readonly next: string }): Promise<void> => {
      if (source === 'refuses') throw new Error('the source refuses')
      if (source === 'accepts as the network fails') for (const machine of MACHINES) system.disconnect(machine)
      secret.current = next
      await Promise.resolve()
    }
    const refusal = await system.refusalOf(
      manager.secrets.rotate(name, { ...unfinished, ...(isBack ? {} : { change, value: newValue(model) }) }),
    )
    expect(refusal).toBeOneOf([null, 'ROTATION_STOPPED', 'the source refuses'])
    if (isBack) Object.assign(secret, { current: rotation.from, rotation: { ...rotation, isBack } })
    if (refusal !== null) return
    // A finished rotation has erased the value before it, and nothing older may stand in for that one.
    if (secret.current !== rotation.from) secret.former = null
    secret.rotation = null
  })

const name = fc.constantFrom(...SECRETS)
const rotation = fc.tuple(
  name,
  fc.constantFrom('back' as const, 'continue' as const),
  fc.constantFrom<Source>('accepts', 'accepts as the network fails', 'refuses'),
)

export const secretEditCommands: readonly fc.Arbitrary<Command>[] = [
  name.map(createAgain),
  name.map(update),
  name.map(rollBack),
  name.map(remove),
]

export const secretCommands: readonly fc.Arbitrary<Command>[] = [
  ...secretEditCommands,
  ...[1, 2, 3].map(() => rotation.map(rotate)),
]
