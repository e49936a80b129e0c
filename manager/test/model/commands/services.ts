import * as fc from 'fast-check'
import type { NewService } from 'leastwise'
import { expect } from 'vitest'
import { BROKEN_VERSION } from '../copies.ts'
import { settle } from '../laws.ts'
import { type CopySpec, MACHINES, type Machine, type ModelService, SECRETS, ZONES } from '../model.ts'
import { type Command, command } from './command.ts'
import { existingSecret } from './secrets.ts'

export const definitionOf = ({
  replicas,
  spec,
  restartOnSecretChange,
}: Pick<ModelService, 'replicas' | 'restartOnSecretChange' | 'spec'>): NewService => ({
  ...{ name: spec.service, replicas, zone: spec.zone, handler: 'copy', spec, restartOnSecretChange, monitorMs: 500 },
  secrets: Object.fromEntries(spec.secrets.map((secret) => [secret, secret])),
})

const apply = ({ replicas, ...spec }: CopySpec & { readonly replicas: number }): Command =>
  command(`apply a service with ${replicas} copies: ${JSON.stringify(spec)}`, async (model, system) => {
    const { services } = await system.manager()
    for (const name of spec.secrets) await existingSecret(model, system, name)
    const { service: name } = spec
    // The function reads its secrets once, so a rotation can finish only through restarts.
    const restartOnSecretChange = spec.version !== 3
    await services.apply(definitionOf({ replicas, spec, restartOnSecretChange }))
    const before = model.services.get(name)
    model.services.set(name, {
      replicas,
      spec,
      restartOnSecretChange,
      mostReplicas: Math.max(replicas, before?.mostReplicas ?? 0),
      hasCrashed: before?.hasCrashed ?? false,
      secretsEver: [...(before?.secretsEver ?? []), ...spec.secrets],
    })
  })

/** Updates a running service to a version that fails. The former version must come back, also through a fault. */
const failUpdate = ([index, fault]: [number, 'connections' | 'manager' | 'none']): Command =>
  command(`fail an update of service ${index}, and lose: ${fault}`, async (model, system) => {
    await settle(model, system)
    const settled = (await system.manager()).services.list({ state: 'settled' }).filter(({ replicas }) => replicas > 0)
    const { name = '' } = settled[index % settled.length] ?? {}
    const service = model.services.get(name)
    if (service === undefined) return
    service.hasCrashed = true
    const broken = definitionOf({ ...service, spec: { ...service.spec, version: BROKEN_VERSION, secrets: [] } })
    await (await system.manager()).services.apply({ ...broken, monitorMs: 60_000 })
    if (fault === 'manager') await system.closeManager()
    for (const machine of fault === 'connections' ? MACHINES : []) {
      system.disconnect(machine)
      await system.testbed.advance(1000)
      system.reconnect(machine)
    }
    const { services } = await system.manager()
    const specs = () =>
      system.copies.flatMap(({ isRunning, task: { spec } }) => (isRunning && spec.service === name ? spec : []))
    await system.until(() => {
      expect(services.inspect(name)).toMatchObject({ state: 'update-stopped', running: service.replicas })
      expect(specs(), 'copies after a failed update').toEqual(
        Array.from({ length: service.replicas }, () => service.spec),
      )
    })
    expect((await services.rollback(name)).spec, 'the version after a rollback').toEqual(service.spec)
    await services.apply(definitionOf(service))
  })

/** The law: a version that ran can run again until its successor has. */
const waitUpdate = ([index, fault]: [number, 'crash' | 'restart']): Command =>
  command(`let an update of service ${index} wait for a node, and ${fault} its copies`, async (model, system) => {
    await settle(model, system)
    const { services } = await system.manager()
    const settled = services.list({ state: 'settled' }).filter(({ replicas }) => replicas > 0)
    const { name = '' } = settled[index % settled.length] ?? {}
    const service = model.services.get(name)
    if (service === undefined) return
    service.hasCrashed = true
    await services.apply({ ...definitionOf(service), zone: 'nowhere' })
    const running = () => system.copies.filter(({ isRunning, task }) => isRunning && task.spec.service === name)
    const before = running()
    if (fault === 'crash') for (const { crash } of before) crash()
    for (const machine of fault === 'restart' ? MACHINES : []) {
      for (const task of model.tasks)
        if (task.nodeId === system.machines[machine].id && task.end === null) task.fate = 'node-closed'
      await system.closeNode(machine)
      await system.openNode(machine)
    }
    await system.until(() => {
      const restarted = running().filter((copy) => !before.includes(copy))
      expect(
        restarted.map(({ task }) => task.spec),
        'copies while an update waits',
      ).toEqual(before.map(() => service.spec))
    })
    await services.apply(definitionOf(service))
  })

const remove = (name: string): Command =>
  command(`remove the service ${name}`, async (model, system) => {
    const { services } = await system.manager()
    expect(await system.refusalOf(services.remove(name))).toBe(model.services.delete(name) ? null : 'NOT_FOUND')
  })

/** Lets a copy fail, or removes its task, also while its node is away. */
const endCopy = ([index, way]: [number, 'crash' | 'remove']): Command =>
  command(`${way} running copy ${index}`, async (model, system) => {
    const running = system.copies.filter(({ isRunning }) => isRunning)
    const run = running[index % running.length]
    const service = model.services.get(run?.task.spec.service ?? '')
    if (run === undefined || service === undefined) return
    service.hasCrashed ||= way === 'crash'
    if (way === 'crash') run.crash()
    else
      expect(await system.refusalOf((await system.manager()).tasks.remove(run.task.id))).toBeOneOf([null, 'NOT_FOUND'])
  })

const toggleDrain = (name: Machine): Command =>
  command(`drain node ${name}, or end its drain`, async (model, system) => {
    const { nodes } = await system.manager()
    const { id } = system.machines[name]
    if (model.drained.delete(id)) await nodes.undrain(id)
    else {
      await nodes.drain(id)
      model.drained.add(id)
    }
  })

const relabel = ([name, rack]: readonly [Machine, string]): Command =>
  command(`label node ${name} with the rack ${rack}`, async (_model, system) => {
    const { nodes } = await system.manager()
    const { id } = system.machines[name]
    await nodes.label(id, { set: { rack } })
    expect(nodes.list({ id, label: `rack=${rack}` })).toHaveLength(1)
  })

const restartQuietManager = command('restart the manager of a quiet cluster after an hour', async (model, system) => {
  await settle(model, system)
  const starts = system.copies.length
  await system.closeManager()
  await system.testbed.advance(3_600_000)
  await settle(model, system)
  expect(system.copies.length, 'starts of copies').toBe(starts)
})

const name = fc.constantFrom('shop', 'mail')
const service = fc.record(
  {
    service: name,
    replicas: fc.constantFrom(0, 1, 2, 3, 3),
    version: fc.constantFrom(1, 1, 2, 3),
    zone: fc.constantFrom(...Object.values(ZONES)),
    secrets: fc.subarray([...SECRETS]),
  },
  { noNullPrototype: true },
)

export const serviceCommands: readonly fc.Arbitrary<Command>[] = [
  ...[1, 2, 3].map(() => service.map(apply)),
  name.map(remove),
  fc.tuple(fc.nat(1), fc.constantFrom('crash' as const, 'restart' as const)).map(waitUpdate),
  fc.tuple(fc.nat(1), fc.constantFrom('manager' as const, 'connections' as const, 'none' as const)).map(failUpdate),
  ...[1, 2].map(() => fc.tuple(fc.nat(5), fc.constantFrom('crash' as const, 'remove' as const)).map(endCopy)),
  fc.constantFrom(...MACHINES).map(toggleDrain),
  fc.tuple(fc.constantFrom(...MACHINES), fc.constantFrom('1', '2')).map(relabel),
  fc.constant(restartQuietManager),
]
