import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type AnyDecider,
  createUnlockKey,
  type Manager,
  type ManagerEvent,
  type ManagerOptions,
  type Node,
} from 'leastwise'
import type { Testbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ownStateContract } from '../../../test/ports/own-state.ts'
import { until } from '../../../test/support/until.ts'

/** An engine for the log of one cluster. */
export interface EngineUnderTest extends Pick<Testbed, 'openManager' | 'openNode'> {
  readonly log?: ManagerOptions<never>['log']
  readonly close?: () => Promise<void>
}

type States = Readonly<Record<string, AnyDecider>>
type CreateEngine = (directory: string) => EngineUnderTest | Promise<EngineUnderTest>

/** A cluster that ends with the test. The same name opens the same manager again. */
async function clusterOn(create: CreateEngine) {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const engine = await create(directory)
  const opened: Pick<Node, 'close'>[] = []
  onTestFinished(async () => {
    for (const one of opened.reverse()) await one.close()
    await engine.close?.()
    rmSync(directory, { recursive: true, force: true })
  })
  const open = async <const Own extends States>(
    name: string,
    more: Partial<ManagerOptions<Own>> = {},
  ): Promise<Manager<Own>> => {
    const log = engine.log === undefined ? {} : { log: engine.log }
    const manager = await engine.openManager({
      directory: join(directory, name),
      listen: '127.0.0.1:0',
      ...log,
      ...more,
    })
    opened.push(manager)
    return manager
  }
  return {
    open,
    joinManager: async <const Own extends States>(first: Manager, name: string, state: Own): Promise<Manager<Own>> => {
      const { token } = await first.tokens.create({ role: 'manager' })
      return await open(name, { state, token, managers: [first.address] })
    },
    joinWorker: async (manager: Manager, more: { readonly maxTasks?: number } = {}): Promise<Node> => {
      const { token } = await manager.tokens.create({ role: 'worker' })
      const node = await engine.openNode({
        directory: join(directory, 'node'),
        managers: [manager.address],
        token,
        ...more,
      })
      opened.push(node)
      return node
    },
  }
}

const range = (length: number): readonly number[] => Array.from({ length }, (_, at) => at + 1)

/** A counter that changes its state in place. The padding sets the size of the state. */
const counter = (padding = 0) => ({
  initial: { count: 0, padding: 'x'.repeat(padding) },
  decide: (_state: unknown, note: string) => [note],
  evolve: (state: { count: number; padding: string }, _note: string) => {
    state.count += 1
    return state
  },
})

/** Collects a manager's events about ended tasks and removed nodes. */
function collectEnds(): { readonly ends: readonly ManagerEvent[]; readonly onEvent: (event: ManagerEvent) => void } {
  const ends: ManagerEvent[] = []
  return {
    ends,
    onEvent: (event) => {
      if (event.event === 'task-ended' || event.event === 'node-removed') ends.push(event)
    },
  }
}

/** The contract of the host API, for every engine. */
export function hostApiContract(name: string, create: CreateEngine): void {
  ownStateContract(`a manager ${name}`, async () => {
    const { open } = await clusterOn(create)
    return async (decider) => {
      const manager = await open('manager', {
        state: { own: { decide: (_state: unknown, event: unknown) => [event], ...decider } },
      })
      return { add: (event) => manager.commit('own', event), state: () => manager.state('own'), close: manager.close }
    }
  })

  describe(`a manager ${name} keeps the contract of the host API`, () => {
    it('announces each ended task and each removed node once, and does not repeat them after a restart', async () => {
      const { open, joinWorker } = await clusterOn(create)
      const { ends, onEvent } = collectEnds()
      const manager = await open('manager', { onEvent })
      const node = await joinWorker(manager)
      node.run(async (task, { signal }) => {
        if (task.spec === 'fail') throw new Error('a message')
        if (task.spec === 'wait') await once(signal, 'abort')
        return { message: 'a result' }
      })
      const nodeId = node.id
      const start = async (spec: string): Promise<string> =>
        (await manager.tasks.create({ nodeId, spec, service: 'shop' })).id
      const complete = (await manager.tasks.ended(await start('succeed'))).id
      const failed = await manager.tasks.ended(await start('fail'))
      const [removed, orphaned] = [await start('wait'), await start('wait')]
      await manager.tasks.remove(complete)
      await manager.tasks.remove(removed)
      await manager.nodes.evict(nodeId)
      await manager.tasks.remove(orphaned)
      await manager.close()
      await open('manager', { onEvent })
      const ended = { event: 'task-ended', nodeId, service: 'shop' }
      expect(ends.map(({ at: _, ...event }) => event)).toEqual([
        { ...ended, taskId: complete, state: 'complete', exitCode: 0 },
        { ...ended, taskId: failed.id, state: 'failed', exitCode: failed.exitCode },
        { ...ended, taskId: removed, state: 'remove', exitCode: null },
        { event: 'node-removed', nodeId, reason: 'removed by the operator' },
        { ...ended, taskId: orphaned, state: 'orphaned', exitCode: null },
      ])
    })

    it('keeps the host name and last-heard time of a node over a restart, also under a new lock', async () => {
      const { open, joinWorker } = await clusterOn(create)
      const manager = await open('manager')
      const node = await joinWorker(manager)
      const listed = ({ nodes }: Manager) => nodes.list().find(({ id }) => id === node.id)
      await until('a ready node', () => listed(manager)?.state === 'ready')
      await node.close()
      const heardAt = await until('a disconnected node', () => listed(manager)?.heardAt ?? null)
      const unlockKey = createUnlockKey()
      await manager.autolock.on({ unlockKey })
      await manager.close()
      expect(listed(await open('manager', { unlockKey }))).toMatchObject({
        state: 'unknown',
        host: hostname(),
        heardAt,
      })
    })

    it.each([
      [1500, 'small', 0],
      [20, 'large', 1_100_000],
    ])('gives each of %i concurrent commits the %s state after its own command', async (commits, _size, padding) => {
      const manager = await (await clusterOn(create)).open('manager', { state: { tickets: counter(padding) } })
      const states = await Promise.all(range(commits).map(() => manager.commit('tickets', 'drawn')))
      expect(states.map(({ count }) => count)).toEqual(range(commits))
    })

    it('gives each concurrent commit the state after its own command, when evolve grows a list in place', async () => {
      const jobs = {
        initial: ['x'.repeat(10_000)],
        decide: (_jobs: unknown, job: string) => [job],
        evolve: (list: string[], job: string) => {
          list.push(job)
          return list
        },
      }
      const manager = await (await clusterOn(create)).open('manager', { state: { jobs } })
      const lists = await Promise.all(range(20).map(() => manager.commit('jobs', 'dump')))
      expect(lists.map(({ length }) => length - 1)).toEqual(range(20))
    })

    it('accepts concurrent commits that are too large for one write, and refuses only a commit that is too large by itself', async () => {
      const manager = await (await clusterOn(create)).open('manager', { state: { tickets: counter() } })
      const sizes = [400_000, 400_000, 400_000, 17_000_000, 400_000]
      const ends = await Promise.allSettled(sizes.map((size) => manager.commit('tickets', 'x'.repeat(size))))
      expect(ends).toMatchObject([
        ...range(3).map((count) => ({ value: { count } })),
        { reason: { code: 'ENTRY_TOO_LARGE' } },
        { value: { count: 4 } },
      ])
    })

    it('decides each command as it was at the call, and ignores changes that decide makes to the state', async () => {
      const queue = {
        initial: ['a', 'b', 'c'],
        decide: (jobs: string[], { by }: { by: string }) => {
          const job = jobs.shift()
          if (by === 'nobody') throw new Error('refused')
          return [{ job, by }]
        },
        evolve: (jobs: string[], { job, by }: { job: string; by: string }) => [...jobs.slice(1), `${job} by ${by}`],
      }
      const manager = await (await clusterOn(create)).open('manager', { state: { queue } })
      const command = { by: '' }
      const commits = ['ann', 'nobody', 'bob'].map((by) => manager.commit('queue', Object.assign(command, { by })))
      expect((await Promise.allSettled(commits)).map(({ status }) => status)).toEqual([
        'fulfilled',
        'rejected',
        'fulfilled',
      ])
      expect(manager.state('queue')).toEqual(['c', 'a by ann', 'b by bob'])
    })

    it('runs a commit from inside decide after the commit that is being decided', async () => {
      const inner: Promise<unknown>[] = []
      const decide = (_notes: readonly string[], note: string): readonly string[] => {
        if (note === 'outer') inner.push(manager.commit('notes', 'inner'))
        return [note]
      }
      const notes = { initial: [], decide, evolve: (all: readonly string[], note: string) => [...all, note] }
      const manager: Manager<{ notes: typeof notes }> = await (await clusterOn(create)).open('manager', {
        state: { notes },
      })
      expect(await manager.commit('notes', 'outer')).toEqual(['outer'])
      expect(await Promise.all(inner)).toEqual([['outer', 'inner']])
    })

    it("keeps a state through a snapshot, even if the manager runs without that state's decider", async () => {
      const { open } = await clusterOn(create)
      const first = await open('manager', { state: { kept: counter() } })
      await first.commit('kept', 'drawn')
      await first.close()
      const without = await open('manager', { state: { other: counter() } })
      await Promise.all(range(1200).map(() => without.commit('other', 'drawn')))
      await without.close()
      const last = await open('manager', { state: { kept: counter(), other: counter() } })
      expect([last.state('kept').count, last.state('other').count]).toEqual([1, 1200])
    })

    it('answers each of several concurrent updates of a secret with its own version', async () => {
      const { secrets } = await (await clusterOn(create)).open('manager')
      await secrets.create({ name: 'db', value: 'heron' })
      const answers = await Promise.all(range(4).map((at) => secrets.update('db', `egret ${at}`)))
      expect(new Set(answers.map(({ valueVersion }) => valueVersion))).toEqual(new Set([2, 3, 4, 5]))
    })

    it('runs a task with its secret, and has the task, the secret and the node after a restart', async () => {
      const { open, joinWorker } = await clusterOn(create)
      const manager = await open('manager')
      await manager.secrets.create({ name: 'db', value: 'heron' })
      const node = await joinWorker(manager)
      node.run((task) => ({ message: `${task.secret('db').length} bytes` }))
      const { id } = await manager.tasks.create({ spec: {}, secrets: { db: 'db' } }, { readyWithinMs: 60_000 })
      const ended = { id, state: 'complete', message: '5 bytes' }
      expect(await manager.tasks.ended(id)).toMatchObject(ended)
      await node.close()
      await manager.close()
      const again = await open('manager')
      expect(again.tasks.list()).toMatchObject([ended])
      expect(again.secrets.list()).toMatchObject([{ name: 'db' }])
      expect(again.nodes.list().map((one) => one.id)).toContain(node.id)
    })

    it('has the same error codes on every engine, and refuses changes and sync after its signal aborts', async () => {
      const stop = new AbortController()
      const { open } = await clusterOn(create)
      const manager = await open('manager', { state: { tickets: counter() }, signal: stop.signal })
      await expect(open('manager')).rejects.toMatchObject({ code: 'ALREADY_RUNNING' })
      await expect(manager.tasks.create({ spec: {} }, { readyWithinMs: 10 })).rejects.toMatchObject({
        code: 'NO_NODE_READY',
      })
      await expect(manager.tasks.ended('unknown')).rejects.toMatchObject({ code: 'NOT_FOUND' })
      await manager.sync()
      stop.abort()
      for (const call of [
        manager.sync,
        () => manager.commit('tickets', 'drawn'),
        () => manager.tokens.create({ role: 'worker' }),
      ])
        await expect(call()).rejects.toMatchObject({ code: 'MANAGER_NOT_RUNNING' })
    })
  })
}

/** A shared log that can delay new entries on their way to the managers. */
interface SharedEngine extends EngineUnderTest {
  /** Delays all entries that the managers receive from now on. */
  readonly delayNews?: () => void
}

/** The contract of the host API when several managers share a log. */
export function severalManagersContract(
  name: string,
  create: (directory: string) => SharedEngine | Promise<SharedEngine>,
): void {
  describe(`managers ${name} keep the contract of the host API together`, () => {
    it("announce each other's ended tasks and removed nodes, and remember each other's nodes", async () => {
      const { open, joinWorker } = await clusterOn(create)
      const first = await open('first')
      const node = await joinWorker(first)
      node.run(() => ({ message: 'done' }))
      const runTask = async (): Promise<string> =>
        (await first.tasks.ended((await first.tasks.create({ nodeId: node.id, spec: {} })).id)).id
      await runTask()
      const { ends, onEvent } = collectEnds()
      const { token } = await first.tokens.create({ role: 'manager' })
      let second = await open('second', { token, managers: [first.address], onEvent })
      const listed = () => second.nodes.list().find(({ id }) => id === node.id)
      const taskId = await runTask()
      await until('the name of the node', () => listed()?.host ?? null)
      await node.close()
      const heardAt = await until('a disconnected node', () => listed()?.heardAt ?? null)
      // A manager can hear of the disconnection before it has read the task's end from the log.
      await second.sync()
      await second.close()
      second = await open('second', { onEvent })
      expect(listed()).toMatchObject({ host: hostname(), heardAt })
      await first.nodes.evict(node.id)
      await second.sync()
      expect(ends).toMatchObject([
        { event: 'task-ended', taskId, state: 'complete' },
        { event: 'node-removed', nodeId: node.id },
      ])
    })

    it('start each copy of a service once, and keep the service running when one manager is gone', async () => {
      const { open, joinManager, joinWorker } = await clusterOn(create)
      const first = await open('first')
      const second = await joinManager(first, 'second', {})
      const node = await joinWorker(first)
      const started: unknown[] = []
      node.run('shop', async ({ spec }, { signal }) => {
        started.push(spec)
        if (!signal.aborted) await once(signal, 'abort')
      })
      const service = { name: 'shop', handler: 'shop', replicas: 4, monitorMs: 0 }
      for (const spec of [1, 2]) {
        await Promise.all([first, second].map(async ({ services }) => await services.apply({ ...service, spec })))
        await Promise.all([first, second].map(async ({ services }) => await services.settled('shop')))
      }
      const { tasks } = await second.services.settled('shop')
      await second.close()
      await first.tasks.remove(tasks[0]!.id)
      await until('the copy that replaces the removed one', () => started.length >= 9)
      const after = await first.services.settled('shop')
      expect(after.tasks.slice(1).map(({ id }) => id)).toEqual(tasks.slice(1).map(({ id }) => id))
      expect(started).toEqual([1, 1, 1, 1, 2, 2, 2, 2, 2])
    })

    it('number the concurrent commits of two managers without a gap or a duplicate', async () => {
      const { open, joinManager } = await clusterOn(create)
      const first = await open('first', { state: { tickets: counter(10_000) } })
      const second = await joinManager(first, 'second', { tickets: counter(10_000) })
      const draw = async (manager: typeof first): Promise<readonly number[]> => {
        const drawn: number[] = []
        for (const _ of range(20)) drawn.push((await manager.commit('tickets', 'drawn')).count)
        return drawn
      }
      const drawn = await Promise.all([first, second, first, second].map(draw))
      expect(drawn.flat().sort((a, b) => a - b)).toEqual(range(80))
      await Promise.all([first.sync(), second.sync()])
      expect([first.state('tickets').count, second.state('tickets').count]).toEqual([80, 80])
    })

    it('let a node read a secret from one manager just after another manager has imported and granted it', async () => {
      let engine: SharedEngine | undefined
      const { open, joinManager, joinWorker } = await clusterOn(async (directory) => (engine = await create(directory)))
      const first = await open('first')
      const node = await joinWorker(first)
      await expect(node.secrets.get('db')).rejects.toMatchObject({ code: 'SECRET_NOT_GRANTED' })
      const second = await joinManager(first, 'second', {})
      engine?.delayNews?.()
      await second.secrets.import('db=heron')
      await second.secrets.grant('db', { nodeId: node.id })
      expect(String(await node.secrets.get('db'))).toBe('heron')
      await second.sync()
      expect(second.secrets.inspect('db').versions).toMatchObject([{ granted: [node.id] }])
    })

    it('each see the changes that the other manager has acknowledged', async () => {
      let engine: SharedEngine | undefined
      const { open, joinManager, joinWorker } = await clusterOn(async (directory) => (engine = await create(directory)))
      const first = await open('first', { state: { tickets: counter() } })
      const node = await joinWorker(first)
      node.run(() => ({ message: 'done' }))
      const second = await joinManager(first, 'second', { tickets: counter() })
      engine?.delayNews?.()
      await first.commit('tickets', 'drawn')
      await second.sync()
      expect(second.state('tickets').count).toBe(1)
      const { id } = await first.tasks.create({ nodeId: node.id, spec: {} })
      expect(await second.tasks.ended(id)).toMatchObject({ message: 'done' })
      const secret = await first.secrets.create({ name: 'db', value: 'heron' })
      expect((await second.secrets.create({ name: 'db', value: 'heron' })).id).toBe(secret.id)
      await first.secrets.remove('db')
      expect((await second.secrets.create({ name: 'db', value: 'heron' })).id).not.toBe(secret.id)
      const twins = await Promise.all(
        [first, second].map(({ secrets }) => secrets.create({ name: 'twin', value: 'heron' })),
      )
      expect(twins[0]?.id).toBe(twins[1]?.id)
      await first.secrets.create({ name: 'mail', value: 'heron' })
      expect(await second.secrets.rotate('mail', { value: 'egret', change: () => Promise.resolve() })).toMatchObject({
        name: 'mail',
      })
    })

    it("know the functions and limits of each other's nodes, and share keys and drains", async () => {
      const { open, joinManager, joinWorker } = await clusterOn(create)
      const first = await open('first')
      const node = await joinWorker(first, { maxTasks: 1 })
      const second = await joinManager(first, 'second', {})
      node.run('bill', () => ({ message: 'done' }))
      await until('the function', () => second.nodes.inspect(node.id).runs?.handlers.includes('bill') === true)
      expect(second.nodes.inspect(node.id).runs).toMatchObject({ maxTasks: 1 })
      const task = { handler: 'bill', key: 'once' }
      const [one, other] = await Promise.all([second.tasks.create(task), first.tasks.create(task)])
      expect(await second.tasks.ended(other.id)).toMatchObject({ id: one.id, message: 'done' })
      await first.nodes.drain(node.id)
      await expect(second.tasks.create({ handler: 'bill' }, { readyWithinMs: 0 })).rejects.toThrow('drained')
    })

    it('keep the events of a new decider version when a leader with the old version makes a snapshot', async () => {
      const old = {
        initial: { jobs: 0 },
        decide: (_state: unknown, type: string) => [type],
        evolve: (state: { jobs: number }, type: string) => (type === 'added' ? { jobs: state.jobs + 1 } : state),
      }
      interface Noted {
        jobs: number
        notes: number
      }
      const next = {
        ...old,
        version: 2,
        initial: { jobs: 0, notes: 0 },
        migrate: (state: { jobs: number }): Noted => ({ ...state, notes: 0 }),
        evolve: (state: Noted, type: string): Noted => ({
          ...state,
          ...(type === 'noted' ? { notes: state.notes + 1 } : old.evolve(state, type)),
        }),
      }
      const { open, joinManager } = await clusterOn(create)
      const leader = await open('first', { state: { jobs: old, filler: counter() } })
      const updated = await joinManager(leader, 'second', { jobs: next })
      await leader.commit('jobs', 'added')
      await updated.sync()
      expect(updated.state('jobs')).toEqual({ jobs: 1, notes: 0 })
      // Reading does not lock out managers of the old version.
      await leader.commit('jobs', 'added')
      for (const _ of range(5)) await updated.commit('jobs', 'noted')
      await expect(leader.commit('jobs', 'added')).rejects.toMatchObject({ code: 'STATE_TOO_NEW' })
      expect(() => leader.state('jobs')).toThrowCode('STATE_TOO_NEW')
      // The leader makes a snapshot after a thousand entries. The last commits give it the time to finish.
      await Promise.all(range(1100).map(() => leader.commit('filler', 'drawn')))
      for (const _ of range(20)) await leader.commit('filler', 'drawn')
      await updated.close()
      expect((await open('second', { state: { jobs: next } })).state('jobs')).toEqual({ jobs: 2, notes: 5 })
    })

    it('keep working when evolve fails on one manager, and lose no event', async () => {
      const strict = {
        ...counter(),
        evolve: (): never => {
          throw new Error('unknown event')
        },
      }
      const { open, joinManager } = await clusterOn(create)
      const leader = await open('first', { state: { tickets: strict, filler: counter() } })
      const second = await joinManager(leader, 'second', { tickets: counter() })
      await second.commit('tickets', 'drawn')
      await Promise.all(range(1100).map(() => leader.commit('filler', 'drawn')))
      expect(() => leader.state('tickets')).toThrowCode('STATE_UNREADABLE')
      await leader.secrets.create({ name: 'db', value: 'heron' })
      await leader.close()
      expect((await open('first', { state: { tickets: counter() } })).state('tickets').count).toBe(1)
    })
  })
}
