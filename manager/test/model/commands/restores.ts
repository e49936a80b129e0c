import * as fc from 'fast-check'
import { expect } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import { withoutAnnouncement } from '../../support/unannounced-restore.ts'
import { settle } from '../laws.ts'
import { MACHINES, MARK, type Model, type ModelBackup } from '../model.ts'
import { LISTEN, type System } from '../system.ts'
import { type Command, command } from './command.ts'
import { update } from './secrets.ts'
import { definitionOf } from './services.ts'

export async function backUp(model: Model, system: System): Promise<ModelBackup> {
  await settle(model, system)
  await system.closeManager()
  const { drained, entries, identityZones, secrets, services, tokens } = model
  const nodeIds = MACHINES.map((name) => system.machines[name].id)
  model.backup = {
    restore: await system.testbed.backUp('manager'),
    copied: structuredClone({ drained, entries, identityZones, secrets, services, tokens }),
    nodeIds,
    evictions: model.evicted.length,
    taskIds: model.tasks.flatMap(({ id, isRemoved }) => (isRemoved ? [] : id)),
    grants: model.grants.filter(({ isRevoked, nodeId }) => !isRevoked && nodeIds.includes(nodeId)),
  }
  return model.backup
}

/** Sets the model back to a backup. */
function restoreModel(model: Model, { copied, grants, taskIds }: ModelBackup): void {
  Object.assign(model, structuredClone(copied))
  // The copies of the backup may have ended since. A service counts those ends as failures.
  for (const service of model.services.values()) service.hasCrashed = true
  for (const task of model.tasks)
    if (taskIds.includes(task.id)) Object.assign(task, { lostEnd: task.end ?? task.lostEnd ?? null, end: null })
    else task.isRemoved = true
  const lost = model.grants.filter(
    (one) => !grants.some(({ name, nodeId }) => name === one.name && nodeId === one.nodeId),
  )
  for (const grant of lost) {
    grant.lost ??= !grant.isRevoked && grant.watched?.includes(MARK) === true ? 'kept' : 'under way'
    grant.isRevoked = true
  }
  // A watch that was revoked since the backup may or may not have ended.
  model.grants = [...lost, ...grants.map((one) => (one.isRevoked ? { ...one, isRevoked: false, node: null } : one))]
}

/** Restores the last backup, and then repeats the removals, as the manual says. */
export const restore = command('restore the last backup', async (model, system) => {
  const backup = model.backup ?? (await backUp(model, system))
  await system.closeManager()
  const hasUnknownRemoval = model.evicted.slice(backup.evictions).some((id) => !backup.nodeIds.includes(id))
  // A node that has joined since the backup is unknown afterwards, so its machine joins again.
  for (const name of MACHINES) {
    const machine = system.machines[name]
    if (backup.nodeIds.includes(machine.id)) continue
    await system.closeNode(name)
    system.reconnect(name)
    model.evicted.push(machine.id)
    Object.assign(machine, { life: machine.life + 1, id: '' })
  }
  await backup.restore()
  restoreModel(model, backup)
  // When the nodes report that removal, the manager revokes the tokens for one use that the restore has brought back.
  for (const [id, isRevoked] of model.tokens) if (hasUnknownRemoval && isRevoked === false) model.tokens.set(id, null)
  const manager = await system.manager()
  for (const [name, secret] of model.secrets) secret.restoredVersion = manager.secrets.inspect(name).valueVersion
  for (const task of model.tasks) {
    if (!backup.taskIds.includes(task.id)) continue
    task.isRemoved ||= model.evicted.includes(task.nodeId)
    if (task.isRemoved) await system.refusalOf(manager.tasks.remove(task.id))
  }
  for (const id of backup.nodeIds) if (model.evicted.includes(id)) await manager.nodes.evict(id)
  for (const name of MACHINES) if (system.machines[name].id === '') await system.openNode(name)
})

/** Random commands rarely come in this order, which leaves nodes with higher versions than the manager has. */
const loseUpdates = command(
  'back up, update all secrets twice, restore, and update them again',
  async (model, system) => {
    const updateAll = async (): Promise<void> => {
      for (const name of [...model.secrets.keys()]) await update(name).run(model, system)
    }
    await backUp(model, system)
    await updateAll()
    await updateAll()
    await settle(model, system)
    await restore.run(model, system)
    await updateAll()
    await settle(model, system)
  },
)

/** The law: a restore replaces no copy by an older version before the operator has decided, also if that copy ends. */
const loseVersions = command(
  'back up, update all services, restore under them, and crash them',
  async (model, system) => {
    await backUp(model, system)
    for (const [name, before] of [...model.services]) {
      const service = { ...before, spec: { ...before.spec, version: 2 }, restartOnSecretChange: true }
      model.services.set(name, service)
      await (await system.manager()).services.apply(definitionOf(service))
    }
    await settle(model, system)
    const running = () => system.copies.flatMap(({ isRunning, task }) => (isRunning ? task.id : []))
    const versionOf = (name: string) => model.backup?.copied.services.get(name)?.spec.version
    const newer = system.copies.flatMap(({ isRunning, task: { id, spec } }) =>
      isRunning && spec.version !== versionOf(spec.service) ? id : [],
    )
    await restore.run(model, system)
    const { services, tasks } = await system.manager()
    await system.until(() => {
      expect(
        tasks.list().map(({ id }) => id),
        'adopted copies',
      ).toEqual(expect.arrayContaining(newer))
    })
    expect(running(), 'copies after a restore').toEqual(expect.arrayContaining(newer))
    const tasksOf = (name: string) => services.inspect(name).tasks
    const otherSlots = [...model.services].map(
      ([name, { replicas }]) => [name, replicas - tasksOf(name).filter(({ id }) => newer.includes(id)).length] as const,
    )
    for (const { task, crash } of system.copies) if (newer.includes(task.id)) crash()
    await system.until(() => {
      expect(newer.map((id) => tasks.inspect(id).state)).not.toContain('running')
    })
    await system.testbed.advance(5000)
    for (const [name, slots] of otherSlots)
      expect(tasksOf(name).length, 'copies after the newer ones have ended').toBeLessThanOrEqual(slots)
  },
)

/** The law: a dump that nobody has announced stops no newer copy that runs in its node's own slot. */
const loseDeploy = command('dump, update all services, and put the dump back', async (model, system) => {
  const backup = await backUp(model, system)
  const listRunning = async () =>
    (await system.manager()).tasks.list().filter(({ service, state }) => service !== undefined && state === 'running')
  const placeOf = (task: { readonly service?: string; readonly slot?: number; readonly nodeId: string }): string =>
    `${task.service} ${task.slot} ${task.nodeId}`
  const before = await listRunning()
  for (const [name, former] of [...model.services]) {
    const service = { ...former, spec: { ...former.spec, version: former.spec.version === 2 ? 1 : 2 } }
    model.services.set(name, service)
    await (await system.manager()).services.apply(definitionOf(service))
  }
  await settle(model, system)
  const newer = (await listRunning())
    .filter((task) => before.some((one) => placeOf(one) === placeOf(task) && one.id !== task.id))
    .map(({ id }) => id)
  model.backup = { ...backup, restore: async () => await withoutAnnouncement(backup.restore) }
  await restore.run(model, system)
  model.backup = backup
  const { tasks } = await system.manager()
  await system.until(() => {
    expect(
      tasks.list().map(({ id }) => id),
      'kept copies',
    ).toEqual(expect.arrayContaining(newer))
  })
  const running = system.copies.flatMap(({ isRunning, task }) => (isRunning ? task.id : []))
  expect(running, 'copies after a dump').toEqual(expect.arrayContaining(newer))
})

/** The law: neither the reported removal of a temporary node nor a mistyped id takes a token or a worker away. */
const loseRemoval = command('back up, remove a temporary node, restore, and mistype an id', async (model, system) => {
  await backUp(model, system)
  const terms = { role: 'worker', zone: 'late', removeAfterMs: 3_600_000 } as const
  const { token } = await (await system.manager()).tokens.create(terms)
  const directory = `temporary-${++model.counter}`
  const runner = await system.drive(system.testbed.openAgent({ directory, managers: [LISTEN], token }))
  await system.drive((await system.manager()).nodes.evict(runner.id))
  await system.drive(runner.closed)
  await settle(model, system)
  // The machines reconnect, and get the list.
  await system.testbed.advance(60_000)
  await restore.run(model, system)
  const manager = await system.manager()
  const listLive = () => manager.tokens.list().filter(({ state }) => state === 'live')
  const live = listLive().filter(({ id }) => model.tokens.get(id) === false)
  await system.until(() => {
    expect(
      manager.nodes.evictions().nodes.map(({ id }) => id),
      'learnt removals',
    ).toContain(runner.id)
  })
  await system.drive(manager.dismissRestore())
  if (live.some(({ maxUses }) => maxUses === 1))
    await expect(system.drive(manager.nodes.evict('1'.repeat(25)))).rejects.toThrowCode('NOT_FOUND')
  expect(listLive(), 'live tokens').toEqual(expect.arrayContaining(live))
  expect(manager.nodes.list({ state: 'suspended' }), 'suspended nodes').toEqual([])
})

/** The law: a node that a restore has lost is served only after its approval, and its removal by id ends it. */
const loseJoin = (isApproved: boolean): Command =>
  command(`back up, let a node join, restore, and ${isApproved ? 'approve' : 'remove'} it`, async (model, system) => {
    await backUp(model, system)
    const { token } = await (await system.manager()).tokens.create({ role: 'worker', zone: 'late' })
    const late = await system.drive(
      system.testbed.openAgent({ directory: `late-${++model.counter}`, managers: [LISTEN], token }),
    )
    await restore.run(model, system)
    const { nodes, tokens } = await system.manager()
    await system.until(() => {
      expect(nodes.waiting()).toMatchObject([{ id: late.id, zone: 'late' }])
    })
    expect(nodes.list({ zone: 'late' }), 'nodes before the approval').toEqual([])
    if (isApproved) {
      await system.drive(nodes.approve(late.id, { zone: 'late' }))
      await system.until(() => {
        expect(nodes.list({ zone: 'late' })).toMatchObject([{ id: late.id, state: 'ready' }])
      })
    }
    // The removal of an unknown id revokes the tokens for one use that the restore has brought back.
    for (const { id, state, maxUses } of isApproved ? [] : tokens.list())
      if (state === 'live' && maxUses === 1 && model.tokens.has(id)) model.tokens.set(id, true)
    await system.drive(nodes.evict(late.id))
    model.evicted.push(late.id)
    expect([await system.drive(late.closed), nodes.waiting()]).toEqual(['evicted', []])
  })

/** The law: a running program keeps a value that a restore has lost, until an operator ends it. */
const loseSecret = command('back up, read a new secret, restore, and remove that secret', async (model, system) => {
  await backUp(model, system)
  const name = `lost-${++model.counter}`
  const { token } = await (await system.manager()).tokens.create({ role: 'worker', zone: name })
  const reader = await system.drive(system.testbed.openAgent({ directory: name, managers: [LISTEN], token }))
  await (await system.manager()).secrets.import(`${name}=kept`, { grant: { zone: name } })
  const read = async () => await system.drive(reader.secrets.get(name).then(String, () => 'ended'))
  await read()
  await restore.run(model, system)
  const manager = await system.manager()
  const warnings = async () => ((await manager.status()).cluster?.warnings ?? []).map(({ kind }) => kind)
  // The other nodes may keep values from an earlier restore.
  const earlier = model.grants.flatMap((grant) => (grant.lost === undefined ? [] : `${grant.name} on ${grant.nodeId}`))
  const listLost = async () =>
    ((await manager.status()).cluster?.warnings ?? [])
      .flatMap(({ kind, some }) => (kind === 'secrets-lost' ? some : []))
      .filter((item) => !earlier.includes(item))
  await system.until(() => {
    expect(manager.nodes.waiting()).toMatchObject([{ id: reader.id }])
  })
  await system.drive(manager.nodes.approve(reader.id))
  await system.until(() => {
    expect(manager.nodes.inspect(reader.id).state).toBe('ready')
  })
  await system.drive(until('the warning', async () => (await listLost()).includes(`${name} on ${reader.id}`)))
  expect(await warnings()).toContain('restored')
  expect(await read()).toBe('kept')
  await system.drive(manager.secrets.remove(name))
  await system.drive(manager.dismissRestore())
  expect(await warnings()).not.toContain('restored')
  expect(await listLost()).toEqual([])
  await system.drive(manager.nodes.evict(reader.id))
  model.evicted.push(reader.id)
  await system.drive(reader.closed)
})

export const restoreCommands: readonly fc.Arbitrary<Command>[] = [
  fc.constant(
    command('back up the manager', async (model, system) => {
      await backUp(model, system)
    }),
  ),
  fc.constant(restore),
  fc.constant(loseUpdates),
  fc.constant(loseVersions),
  fc.constant(loseDeploy),
  fc.constant(loseRemoval),
  fc.constant(loseSecret),
  fc.boolean().map(loseJoin),
]
