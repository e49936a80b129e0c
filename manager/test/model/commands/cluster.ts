import * as fc from 'fast-check'
import { checkAlways, settle } from '../laws.ts'
import { MACHINES, type Machine } from '../model.ts'
import { type Command, command } from './command.ts'

const closeManager = command('close the manager', async (_model, system) => {
  await system.closeManager()
})

const closeNode = (name: Machine): Command =>
  command(`close node ${name}`, async (model, system) => {
    for (const task of model.tasks)
      if (task.nodeId === system.machines[name].id && task.end === null) task.fate = 'node-closed'
    await system.closeNode(name)
  })

const restartNode = (name: Machine): Command =>
  command(`restart node ${name}`, async (model, system) => {
    await closeNode(name).run(model, system)
    await system.openNode(name)
  })

const toggleNetwork = (name: Machine): Command =>
  command(`cut or restore the connections of node ${name}`, async (_model, system) => {
    if (system.machines[name].reconnect === null) system.disconnect(name)
    else system.reconnect(name)
    await Promise.resolve()
  })

/** Evicts the node of a machine, and lets the machine join again as a new node. */
const replaceNode = (name: Machine): Command =>
  command(`evict node ${name} and let another one join`, async (model, system) => {
    const manager = await system.manager()
    const machine = system.machines[name]
    checkAlways(model, system)
    model.evicted.push(machine.id)
    await manager.nodes.evict(machine.id)
    // An end may have arrived between the check and the eviction.
    const done = manager.tasks.list().filter(({ state }) => state === 'complete' || state === 'failed')
    for (const task of model.tasks)
      if (task.nodeId === machine.id && task.end === null && !done.some(({ id }) => id === task.id))
        task.fate = 'evicted'
    system.reconnect(name)
    if (machine.node !== null) await system.drive(machine.node.closed)
    Object.assign(machine, { life: machine.life + 1, id: '', node: null })
    await system.openNode(name)
  })

/** Lets an idle, connected node leave, and its machine join again as a new node. */
const leave = (name: Machine): Command =>
  command(`let node ${name} leave and another one join`, async (model, system) => {
    await system.manager()
    const machine = system.machines[name]
    const isBusy = model.tasks.some(({ nodeId, end }) => nodeId === machine.id && end === null)
    if (machine.node === null || machine.reconnect !== null || isBusy) return
    model.evicted.push(machine.id)
    await system.drive(machine.node.leave())
    Object.assign(machine, { life: machine.life + 1, id: '', node: null })
    await system.openNode(name)
  })

const createToken = (isRevoked: boolean): Command =>
  command(`create a token${isRevoked ? ' and revoke it' : ''}`, async (model, system) => {
    const manager = await system.manager()
    const { id } = await manager.tokens.create({ role: 'worker' })
    if (isRevoked) await manager.tokens.revoke(id)
    model.tokens.set(id, isRevoked)
  })

const advance = (ms: number): Command =>
  command(`advance the clock by ${ms} ms`, async (_model, system) => {
    await system.testbed.advance(ms)
  })

const machine = fc.constantFrom(...MACHINES)

export const clusterCommands: readonly fc.Arbitrary<Command>[] = [
  ...[1, 2].map(() => fc.constant(closeManager)),
  machine.map(closeNode),
  machine.map(restartNode),
  machine.map(toggleNetwork),
  machine.map(replaceNode),
  machine.map(leave),
  fc.boolean().map(createToken),
  ...[1, 2].map(() => fc.constantFrom(1, 1000, 30_000, 3_600_000).map(advance)),
  ...[1, 2].map(() => fc.constant(command('wait until the cluster is quiet', settle))),
]
