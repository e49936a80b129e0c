import * as fc from 'fast-check'
import { expect } from 'vitest'
import { MACHINES, type Machine, SECRETS } from '../model.ts'
import { ENDINGS, type Spec } from '../work.ts'
import { type Command, command } from './command.ts'
import { existingSecret } from './secrets.ts'

const create = ([machine, spec]: [Machine, Spec]): Command =>
  command(`create a task on ${machine}: ${JSON.stringify(spec)}`, async (model, system) => {
    const manager = await system.manager()
    for (const name of spec.secrets) await existingSecret(model, system, name)
    const nodeId = system.machines[machine].id
    if (model.drained.has(nodeId)) return
    const secrets = Object.fromEntries(spec.secrets.map((name) => [name, name]))
    const { id } = await manager.tasks.create({ nodeId, spec, secrets })
    model.tasks.push({
      id,
      nodeId,
      secrets: spec.secrets,
      isRemoved: false,
      fate: null,
      mustNotBegin: false,
      end: null,
    })
  })

/** Lets a running function return, also while its node or its manager is away. */
const finish = (index: number): Command =>
  command(`finish running task ${index}`, async (_model, system) => {
    const running = system.runs.filter(({ state }) => state === 'running')
    const run = running[index % running.length]
    run?.finish()
    await system.until(() => {
      expect(run?.state).not.toBe('running')
    })
  })

const remove = (index: number): Command =>
  command(`remove task ${index}`, async (model, system) => {
    const manager = await system.manager()
    const task = model.tasks[index % model.tasks.length]
    if (task === undefined || task.fate === 'evicted') return
    expect(await system.refusalOf(manager.tasks.remove(task.id))).toBe(task.isRemoved ? 'NOT_FOUND' : null)
    const isClosed = Object.values(system.machines).some(({ id, node }) => id === task.nodeId && node === null)
    task.mustNotBegin ||= isClosed && !system.runs.some((run) => run.task.id === task.id)
    task.isRemoved = true
  })

/** A host that asks for the end of a task gets the end that it saw before. */
const askForEnd = (index: number): Command =>
  command(`ask for the end of task ${index}`, async (model, system) => {
    const ended = model.tasks.filter(({ end, isRemoved, fate }) => end !== null && !isRemoved && fate !== 'evicted')
    const task = ended[index % ended.length]
    if (task?.end) expect(await (await system.manager()).tasks.ended(task.id)).toMatchObject(task.end)
  })

const index = fc.nat(7)
const task = fc.tuple(
  fc.constantFrom(...MACHINES),
  fc.record({
    secrets: fc.subarray([...SECRETS]),
    ending: fc.constantFrom(...(Object.keys(ENDINGS) as Spec['ending'][])),
    isLong: fc.constantFrom(true, true, false),
  }),
)

export const taskCommands: readonly fc.Arbitrary<Command>[] = [
  ...[1, 2, 3, 4].map(() => task.map(create)),
  ...[1, 2].map(() => index.map(finish)),
  index.map(remove),
  index.map(askForEnd),
]
