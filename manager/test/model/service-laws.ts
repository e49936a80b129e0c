import type { Manager } from 'leastwise'
import { expect } from 'vitest'
import { NEWER_COPY_HANDLER } from '../../packages/manager/src/services/newer-copies.ts'
import { valueAt } from './expected-value.ts'
import { MACHINES, type Model, ZONES } from './model.ts'
import type { System } from './system.ts'

type ServiceReader = Pick<Manager, 'services' | 'tasks'>

const isNewerThanBackup = ({ handler }: { readonly handler?: string }): boolean => handler === NEWER_COPY_HANDLER

/** The laws of services that hold after every command. */
export function checkServicesAlways(model: Model, { copies, openManager: manager }: System): void {
  expect(new Set(copies.map(({ task }) => task.id)).size, 'tasks of copies that started').toBe(copies.length)
  for (const { task, zone } of copies) expect(zone, 'the zone of a copy').toBe(task.spec.zone)
  if (manager === null) return
  const services = manager.services.list()
  expect(Object.fromEntries(services.map(({ name, replicas }) => [name, replicas])), 'services').toEqual(
    Object.fromEntries([...model.services].map(([name, { replicas }]) => [name, replicas])),
  )
  const tasks = manager.tasks.list().filter((task) => task.service !== undefined && !isNewerThanBackup(task))
  const owned = services.flatMap(({ name }) => {
    const { tasks: active, endedTasks, state } = manager.services.inspect(name)
    const { mostReplicas = 0, hasCrashed = false } = model.services.get(name) ?? {}
    expect(active.length, 'active tasks of a service').toBeLessThanOrEqual(mostReplicas)
    if (!hasCrashed) expect(state, 'an update without a failure').not.toBe('update-stopped')
    return [...active, ...endedTasks].filter((task) => !isNewerThanBackup(task)).map(({ id }) => id)
  })
  expect(tasks.map(({ id }) => id).sort(), 'tasks of services').toEqual(owned.sort())
}

/** Does what an operator does after a copy has crashed during an update, or to return to a restored backup. */
export function continueStoppedUpdates({ services, tasks }: ServiceReader): void {
  for (const { id } of tasks.list().filter(isNewerThanBackup)) tasks.remove(id).catch(() => undefined)
  for (const { name, state, reason = '' } of services.list())
    if (state === 'update-stopped' || reason.includes('says that its copy is newer'))
      services.restart(name).catch(() => undefined)
}

/** After the last fault, exactly the wanted copies run, on a drained node only if their zone has no other. */
export function checkServicesQuiet(model: Model, system: System, { services }: ServiceReader): void {
  const running = system.copies.filter(({ isRunning }) => isRunning)
  const hasNodeIn = (zone: string): boolean =>
    MACHINES.some((one) => ZONES[one] === zone && !model.drained.has(system.machines[one].id))
  for (const { task, nodeId } of running) {
    expect([...model.services.keys()], 'the service of a running copy').toContain(task.spec.service)
    if (hasNodeIn(model.services.get(task.spec.service)?.spec.zone ?? ''))
      expect([...model.drained], 'drained nodes').not.toContain(nodeId)
  }
  for (const [name, { replicas, spec, restartOnSecretChange }] of model.services) {
    const copies = running.filter(({ task }) => task.spec.service === name)
    const { state, tasks } = services.inspect(name)
    expect(copies.map(({ task }) => task.id).sort(), 'running copies').toEqual(tasks.map(({ id }) => id).sort())
    const hasNode = hasNodeIn(spec.zone)
    expect(state, 'the state of a service').toBe(hasNode || replicas === 0 ? 'settled' : 'waiting')
    if (!hasNode) continue
    expect(copies.map(({ task }) => task.spec)).toEqual(Array.from({ length: replicas }, () => spec))
    for (const copy of restartOnSecretChange ? copies : []) {
      const values = spec.secrets.map((secret) => [secret, valueAt(model, system, secret, copy.task.id)] as const)
      expect(copy.values, 'values at the start').toEqual(Object.fromEntries(values))
    }
  }
}
