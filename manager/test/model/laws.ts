import { X509Certificate } from 'node:crypto'
import { expect } from 'vitest'
import { valueAt } from './expected-value.ts'
import { granteesOf, MACHINES, MARK, type Model, type ModelTask, type TaskEnd } from './model.ts'
import { checkServicesAlways, checkServicesQuiet, continueStoppedUpdates } from './service-laws.ts'
import type { System } from './system.ts'
import { ENDINGS, readable } from './work.ts'

const LIVING = new Set(['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting', 'running'])

const runsOf = (system: System, { id }: ModelTask) => system.runs.filter((run) => run.task.id === id)

/** The laws that hold after every command. It also records the first end that the manager shows for each task. */
export function checkAlways(model: Model, system: System): void {
  for (const task of model.tasks) {
    const runs = runsOf(system, task)
    expect(runs.length, 'starts of a task').toBeLessThanOrEqual(task.mustNotBegin ? 0 : 1)
    if (!model.evicted.includes(task.nodeId)) expect(runs[0]?.keptSecrets, 'secrets during the grace').not.toBe(false)
  }
  checkServicesAlways(model, system)
  const manager = system.openManager
  const shown =
    manager === null
      ? []
      : [manager.tasks.list(), manager.services.list(), manager.secrets.list(), manager.secrets.receipts()]
  const leaks = [...system.told.splice(0), ...shown].filter((told) => JSON.stringify(told).includes(MARK))
  expect(leaks, 'events, errors and lists with the value of a secret').toEqual([])
  if (manager === null) return

  expect(manager.state('ledger').texts, 'own state').toEqual(model.entries)
  const secrets = manager.secrets.list().map(({ name }) => name)
  expect(secrets.sort(), 'secrets').toEqual([...model.secrets.keys()].sort())
  for (const { name, grants = [] } of manager.secrets.list())
    expect(
      grants.map(({ nodeId }) => nodeId),
      'grants',
    ).toEqual(granteesOf(model, name))
  for (const [name, secret] of model.secrets) {
    const { valueVersion, versions } = manager.secrets.inspect(name)
    const isUnread = versions.every(({ granted }) => granted.length === 0)
    if (secret.restoredVersion !== undefined && isUnread) secret.restoredVersion = valueVersion
  }
  expect(new Set(manager.identities.list().map(({ zone }) => zone)), 'granted identities').toEqual(model.identityZones)
  const tokens = new Map(manager.tokens.list().map(({ id, state }) => [id, state === 'revoked']))
  for (const [id, isRevoked] of model.tokens)
    if (isRevoked !== null) expect(tokens.get(id) ?? isRevoked, 'a revoked token').toBe(isRevoked)
  const nodes = manager.nodes.list().flatMap(({ id, role }) => (role === 'worker' ? [id] : []))
  const joined = MACHINES.map((name) => system.machines[name].id).filter((id) => id !== '')
  expect(nodes.sort(), 'nodes').toEqual(joined.sort())

  const listed = new Map(manager.tasks.list().flatMap((task) => (task.service === undefined ? [[task.id, task]] : [])))
  for (const task of model.tasks) {
    const found = listed.get(task.id)
    listed.delete(task.id)
    if (task.isRemoved) expect(found, 'a removed task').toBeUndefined()
    else if (task.fate !== 'evicted') expect(found, 'an acknowledged task').toBeDefined()
    if (found === undefined) continue
    const { state, exitCode, message } = found
    const end: TaskEnd | null = LIVING.has(state) ? null : { state, exitCode, message }
    task.end ??= end
    expect(end, 'the end of a task').toEqual(task.end)
    if (end !== null && task.fate !== 'evicted') expect(end, 'an end after a restore').toEqual(task.lostEnd ?? end)
    if (task.fate === 'evicted') expect(state, 'a task of an evicted node').not.toBeOneOf([...LIVING, 'complete'])
  }
  expect([...listed.keys()], 'tasks that were never created').toEqual([])
}

/** The laws that hold some time after the last fault, while all nodes are open and connected. */
export function checkQuiet(model: Model, system: System): void {
  for (const { node, zone, options } of model.identityUsers) {
    const isOpen = MACHINES.some((machine) => system.machines[machine].node === node)
    if (!isOpen || !model.identityZones.has(zone)) expect(options.cert, 'a certificate without a grant').toBe('')
    else {
      const { validTo, issuer } = new X509Certificate(options.cert)
      expect(Date.parse(validTo), 'the end of a granted certificate').toBeGreaterThan(system.testbed.now())
      expect(system.openManager?.ca.bundle().bundle, 'the keys of a granted certificate').toContain(issuer.slice(-20))
    }
  }
  for (const { name, node, nodeId, isRevoked, lost, watched } of model.grants) {
    if (node === null || !MACHINES.some((machine) => system.machines[machine].node === node)) continue
    const hasValue = watched?.includes(MARK) === true
    if (lost === 'kept') expect(watched, 'the watch of a lost grant').toContain(MARK)
    else if (lost === undefined || !hasValue)
      expect(watched, 'the watch of a node').toEqual(
        isRevoked ? 'SECRET_NOT_GRANTED' : valueAt(model, system, name, nodeId),
      )
  }
  for (const task of model.tasks) {
    const [run] = runsOf(system, task)
    if (task.isRemoved || task.fate === 'evicted') {
      expect(run?.state, 'the function of a removed task').not.toBe('running')
      if (run !== undefined) expect(readable(run.task), 'secrets of a removed task').toEqual({})
    } else if (run?.state === 'running') {
      const values = Object.fromEntries(task.secrets.map((name) => [name, valueAt(model, system, name, task.id)]))
      expect(readable(run.task), 'secrets of a running task').toEqual(values)
      expect(Object.fromEntries(run.watched), 'watched values').toEqual(values)
      expect(task.end, 'the end of a running task').toBeNull()
    } else {
      expect(task.end, 'the end of a task that does not run').not.toBeNull()
      if (run?.state === 'returned') expect(task.end).toMatchObject(ENDINGS[run.task.spec.ending].end(task.id))
      else expect([task.fate, task.end?.state], 'a task that was not done').toEqual(['node-closed', 'failed'])
      if (run !== undefined) expect(readable(run.task), 'secrets of an ended task').toEqual({})
    }
  }
}

/** Ends all faults, and waits until the laws of a quiet cluster hold. */
export async function settle(model: Model, system: System): Promise<void> {
  const manager = await system.manager()
  for (const name of MACHINES) {
    system.reconnect(name)
    await system.openNode(name)
  }
  let broken: unknown = null
  await system.until(() => {
    // These must hold at once: a later try is no excuse.
    try {
      checkAlways(model, system)
    } catch (error) {
      broken = error
      return
    }
    continueStoppedUpdates(manager)
    checkQuiet(model, system)
    checkServicesQuiet(model, system, manager)
  })
  if (broken !== null) throw broken as Error
}
