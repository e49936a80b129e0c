import { setImmediate } from 'node:timers/promises'
import { memoryLog } from '@leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { inspectSecret } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { reannounceEventGeneration } from '../../../packages/manager/src/startup/announce-again.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterEvent, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'

const after = (state: ClusterState, ...commands: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, commands).reduce(evolveCluster, state)
const announced = (id: string, address: string): ClusterCommand => ({
  part: 'managers',
  command: { type: 'announce', nodeId: id, address },
})
/** As release 0.1 writes it. */
const older: ClusterEvent = {
  part: 'managers',
  event: { type: 'manager-announced', nodeId: nodeId(2), address: '10.0.0.2:4242' },
}
const update: ClusterCommand = {
  part: 'secrets',
  command: { type: 'update', id: 's1', value: new Uint8Array([7]), now: 1 },
}

describe('a cluster with a manager of release 0.1', () => {
  const mixed = evolveCluster(
    after(emptyCluster, announced(nodeId(1), '10.0.0.1:4242'), createSecretWithId('s1', 'db')),
    older,
  )

  it('refuses to update a secret or pin a version, and names the older manager in the error', () => {
    for (const commands of [[update], runTask('t1', 's1', nodeId(3), 1)]) {
      expect(() => decideCluster(mixed, commands)).toThrowCode('MANAGER_TOO_OLD')
      expect(() => decideCluster(mixed, commands)).toThrow(`${nodeId(2)} at 10.0.0.2:4242`)
    }
  })

  it.each([
    ['env', { env: { A: ['b'] } }],
    ['secretSignal', { secretSignal: 'SIGHUP' }],
    ['service', { service: 'shop' }],
    ['spec', { command: [], spec: '{}' }],
    ['templates', { templates: { 'a.ini': ['b'] } }],
  ])('refuses a task with the field %s, which the older manager would ignore', (_, more) => {
    const command = {
      type: 'run',
      id: 't1',
      nodeId: nodeId(3),
      command: ['true'],
      secrets: [],
      now: 1,
      ...more,
    } as const
    expect(() => decideCluster(mixed, [{ part: 'tasks', command }])).toThrowCode('MANAGER_TOO_OLD')
  })

  it('refuses a secret with zone or service restrictions, which the older manager would ignore', () => {
    for (const reach of [{ zones: ['north'] }, { services: ['shop'] }]) {
      const command = { type: 'create', id: 's2', name: 'x', value: new Uint8Array([7]), labels: {}, now: 1 } as const
      const create = { part: 'secrets', command: { ...command, ...reach } } as const
      expect(() => decideCluster(mixed, [create])).toThrowCode('MANAGER_TOO_OLD')
    }
  })

  it('removes the tasks of a node one by one, keeps ended tasks, and refuses a limit of the task history', () => {
    const tasks = (command: Extract<ClusterCommand, { part: 'tasks' }>['command']): ClusterCommand => ({
      part: 'tasks',
      command,
    })
    const limited = evolveCluster(mixed, { part: 'tasks', event: { type: 'history-set', limit: 1 } })
    const running = after(limited, ...runTask('t1', 's1', nodeId(3)), ...runTask('t2', 's1', nodeId(3)))
    const end = (id: string) =>
      tasks({ type: 'report', id, nodeId: nodeId(3), state: 'complete', exitCode: 0, message: '', now: 2 })
    const typesOf = (...commands: ClusterCommand[]) =>
      decideCluster(running, commands).flatMap((one) => (one.part === 'tasks' ? one.event.type : []))
    expect(typesOf(end('t1'), end('t2'), tasks({ type: 'trim-history' }))).toEqual(['task-reported', 'task-reported'])
    expect(typesOf(tasks({ type: 'forget-node', nodeId: nodeId(3), now: 2 }))).toEqual(['task-removed', 'task-removed'])
    const forgotten = after(running, tasks({ type: 'forget-node', nodeId: nodeId(3), now: 2 }))
    expect(inspectSecret(forgotten.secrets, 's1')?.users).toEqual([])
    expect(() => typesOf(tasks({ type: 'set-history', limit: 5 }))).toThrowCode('MANAGER_TOO_OLD')
  })

  it('operations that release 0.1 supports still work', () => {
    expect(after(mixed, createSecretWithId('s2', 'other'), ...runTask('t1', 's1')).secrets).not.toBe(mixed.secrets)
  })

  it('newer features are accepted after the older manager is upgraded or removed', () => {
    const gone: ClusterCommand = { part: 'managers', command: { type: 'withdraw', nodeId: nodeId(2) } }
    for (const command of [announced(nodeId(2), '10.0.0.2:4242'), gone])
      expect(decideCluster(after(mixed, command), [update])[0]).toMatchObject({ event: { type: 'value-updated' } })
  })
})

it('a manager announces its supported event format again when another manager is added to the list of managers', async () => {
  const store = await openStore(memoryLog())
  const own = { type: 'announce', nodeId: nodeId(1), address: 'a:1' } as const
  await store.commit(() => [{ part: 'managers', command: own }])
  const stop = new AbortController()
  const entries: ClusterCommand[] = []
  const commit: typeof store.commit = async (plan) => {
    entries.push(...plan(store.state()))
    return await store.commit(plan)
  }
  const running = reannounceEventGeneration({ ...store, commit }, own, stop.signal)
  await store.commit(() => [createSecretWithId('s1', 'db')])
  for (let turn = 0; turn < 5; turn += 1) await setImmediate()
  expect(entries).toEqual([])
  await store.commit(() => [announced(nodeId(2), 'b:1')])
  for (let turn = 0; turn < 5; turn += 1) await setImmediate()
  expect(entries).toEqual([{ part: 'managers', command: { ...own, again: true } }])
  stop.abort()
  await expect(running).rejects.toThrow()
})

it('refuses versioned application state while a manager of release 0.2 is in the cluster', () => {
  const mixed = evolveCluster(after(emptyCluster, announced(nodeId(1), '10.0.0.1:4242')), {
    part: 'managers',
    event: { type: 'manager-announced', nodeId: nodeId(2), address: '10.0.0.2:4242', reads: 2 },
  })
  const recorded = (more: object): ClusterCommand => ({
    part: 'host',
    command: { name: 'jobs', records: [{ type: 'host-recorded', event: 'added', ...more }] },
  })
  expect(decideCluster(mixed, [recorded({})])).toHaveLength(1)
  expect(() => decideCluster(mixed, [recorded({ version: 2 })])).toThrowCode('MANAGER_TOO_OLD')
  expect(decideCluster(after(mixed, announced(nodeId(2), '10.0.0.2:4242')), [recorded({ version: 2 })])).toHaveLength(1)
})
