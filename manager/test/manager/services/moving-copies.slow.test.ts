import { describe, expect, it } from 'vitest'
import { openServiceBed } from './service-bed.ts'

const API = { a: 'api', b: 'api', c: 'api' }

describe('placement and restart of service copies (replicas)', () => {
  it('a service spreads its copies over the nodes of its zone, and moves copies away from removed or drained nodes', async () => {
    await using cluster = await openServiceBed({ ...API, w: 'web' })
    await cluster.apply({ zone: 'api' })
    await cluster.settled()
    expect(cluster.places()).toBe('abc')
    await cluster.manager.nodes.evict(cluster.nodes['a']!.id)
    await cluster.settled()
    expect(cluster.places()).toMatch(/^b[bc]c$/)
    await cluster.manager.nodes.drain(cluster.nodes['b']!.id)
    const { tasks, running, state } = await cluster.settled()
    expect([cluster.places(), tasks.length, running, state]).toEqual(['ccc', 3, 3, 'settled'])
    await cluster.manager.services.remove('shop')
    await cluster.pass(1000)
    expect([cluster.places(), cluster.manager.tasks.list(), cluster.manager.services.list()]).toEqual(['', [], []])
    await expect(cluster.manager.services.settled('shop')).rejects.toThrowCode('NOT_FOUND')
  })

  it('a service replaces a copy whose node is marked as lost, and the old copy stops when that node reconnects', async () => {
    await using cluster = await openServiceBed({ a: 'api', b: 'api' })
    await cluster.apply({ replicas: 2, lostAfterMs: 60_000 })
    await cluster.settled()
    const reconnect = cluster.bed.disconnect(cluster.nodes['a']!)
    await cluster.pass(50_000, 2000)
    expect(cluster.manager.services.inspect('shop')).toMatchObject({
      running: 1,
      reason: expect.stringContaining('is away') as string,
    })
    expect(cluster.places()).toBe('ab')
    const { endedTasks } = await cluster.settled()
    expect([cluster.places(), endedTasks.map(({ state }) => state)]).toEqual(['abb', ['orphaned']])
    reconnect()
    await cluster.pass(20_000, 1000)
    expect(cluster.places()).toBe('bb')
  })

  it('service copies stay on their nodes after a manager restart or a network outage, even if one node reconnects before the others', async () => {
    await using cluster = await openServiceBed(API)
    await cluster.apply({ lostAfterMs: 1000 })
    await cluster.settled()
    for (const fault of ['restart', 'outage']) {
      const [first, ...others] = Object.values(cluster.nodes).map((node) => cluster.bed.disconnect(node))
      if (fault === 'restart') await cluster.manager.close()
      await cluster.bed.advance(3_600_000)
      if (fault === 'restart') await cluster.reopenManager()
      first!()
      await cluster.pass(12_000, 1000)
      for (const reconnect of others) reconnect()
      await cluster.settled()
      expect([fault, cluster.places(), cluster.runs.length]).toEqual([fault, 'abc', 3])
    }
  })

  it("a service starts a copy again after the worker restarts, or after the copy's task is removed", async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.apply({ replicas: 1 })
    await cluster.settled()
    await cluster.nodes['a']!.close()
    await cluster.open('a')
    const { tasks } = await cluster.settled()
    await cluster.manager.tasks.remove(tasks[0]!.id)
    await cluster.settled()
    expect(cluster.runs.map(({ isRunning }) => isRunning)).toEqual([false, false, true])
  })

  it('a copy stays on a drained node until another node joins, and services.inspect shows the reason', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.apply({ replicas: 2 })
    await cluster.settled()
    const { id } = await cluster.manager.nodes.drain(cluster.nodes['a']!.id)
    await cluster.pass(5000, 1000)
    expect(cluster.manager.services.inspect('shop')).toMatchObject({
      state: 'waiting',
      running: 2,
      reason: expect.stringContaining(`a copy stays on the drained node ${id}, because no worker is ready`) as string,
    })
    await cluster.open('b', 'api')
    await cluster.settled()
    expect(cluster.places()).toBe('bb')
  })

  it('a service that is pinned to a node starts a replacement copy only after the removed copy has stopped', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    const { services, tasks } = cluster.manager
    const definition = { replicas: 1, spec: 'slow', nodeId: cluster.nodes['a']!.id, monitorMs: 0 }
    await cluster.apply(definition)
    for (const removed of ['task', 'service']) {
      const { id } = (await cluster.settled()).tasks[0]!
      await (removed === 'task' ? tasks.remove(id) : services.remove('shop'))
      await cluster.apply(definition)
      await cluster.pass(3000)
      expect(cluster.running().map(({ taskId }) => taskId)).toEqual([id])
    }
    await cluster.settled()
    expect(cluster.runs.map(({ isRunning }) => isRunning)).toEqual([false, false, true])
    await services.remove('shop')
    await cluster.pass(7000, 1000)
  })

  it('a service reports why no node can run its copies, and starts the copies when a node joins or has free capacity', async () => {
    await using cluster = await openServiceBed({ w: 'web' })
    const { manager } = cluster
    expect(await cluster.apply({ zone: 'api', replicas: 2 })).toMatchObject({
      state: 'waiting',
      reason: 'no worker belongs to zone api, but to web; let one join with a join token of this zone',
    })
    await cluster.pass(2000)
    expect((await manager.status()).conditions).toMatchObject([{ kind: 'service-failing', service: 'shop' }])
    await manager.services.apply({ name: 'other', zone: 'api', handler: 'shop', replicas: 0 })
    await cluster.open('a', 'api', { maxTasks: 2 })
    await cluster.settled()
    const other = await manager.services.apply({ name: 'other', zone: 'api', handler: 'shop' })
    expect(other.reason).toContain('limit of tasks')
    await cluster.apply({ zone: 'api', replicas: 1 })
    await cluster.drive(manager.services.settled('other'))
    expect([cluster.places(), (await manager.status()).conditions]).toEqual(['aa', []])
  })

  it('a service restarts a repeatedly failing copy with delays of up to five minutes, and keeps only the last three ended tasks', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.apply({ replicas: 1, spec: 'broken' })
    await cluster.pass(1_800_000, 60_000)
    expect(cluster.runs.length).toBeGreaterThan(8)
    expect(cluster.runs.length).toBeLessThan(17)
    expect(cluster.manager.tasks.list({ state: 'failed' }).length).toBeOneOf([3, 4])
    expect(cluster.manager.services.list()).toMatchObject([
      { state: 'waiting', reason: 'a copy keeps failing: the handler failed: out of order' },
    ])
    const began = cluster.bed.now()
    expect(await cluster.apply({ replicas: 1, spec: 'mended' })).not.toHaveProperty('reason')
    await cluster.settled()
    expect(cluster.bed.now() - began).toBeLessThan(30_000)
  })
})

describe('service updates', () => {
  it('applying the same service definition with reordered keys and explicit defaults restarts no copy', async () => {
    await using cluster = await openServiceBed(API)
    for (const name of ['db', 'key']) await cluster.manager.secrets.create({ name, value: name })
    const first = await cluster.apply({ spec: { x: 1, y: 2 }, secrets: { db: 'db', key: 'key' } })
    await cluster.settled()
    const same = {
      spec: { y: 2, x: 1 },
      secrets: { key: { name: 'key' }, db: { name: 'db', mode: 0o400 } },
      stopGraceMs: 10_000,
    }
    expect(await cluster.apply(same)).toMatchObject({ revision: 1, updatedAt: first.updatedAt, state: 'settled' })
    await cluster.apply({ ...same, replicas: 5 })
    await cluster.settled()
    await cluster.apply({ ...same, replicas: 3 })
    await cluster.settled()
    expect([cluster.places(), cluster.runs.length, cluster.manager.tasks.list().length]).toEqual(['abc', 5, 3])
  })

  it('a service update replaces the copies one at a time, and each new copy runs on the same node as the old one', async () => {
    await using cluster = await openServiceBed(API)
    await cluster.apply({ spec: 1 })
    await cluster.settled()
    await cluster.apply({ spec: 2, monitorMs: 60_000 })
    const seen = new Set<string>()
    while (cluster.manager.services.inspect('shop').state !== 'settled') {
      await cluster.pass(5000, 5000)
      expect(cluster.running().length).toBeOneOf([2, 3])
      if (cluster.places() === 'abc')
        seen.add(
          cluster
            .running()
            .map(({ spec }) => spec)
            .join(''),
        )
    }
    expect([...seen].filter((specs) => specs !== '111')).toEqual(['112', '122', '222'])
  })

  it('a service update stops when a new copy fails, and all copies run the old version until the update is reverted', async () => {
    await using cluster = await openServiceBed(API)
    await cluster.apply({ spec: 1 })
    await cluster.settled()
    await cluster.apply({ spec: 'broken' })
    await expect(cluster.settled()).rejects.toThrowCode('SERVICE_UPDATE_STOPPED')
    await cluster.manager.close()
    await cluster.reopenManager()
    await cluster.pass(20_000, 1000)
    expect(await cluster.apply({ spec: 'broken' })).toMatchObject({
      state: 'update-stopped',
      reason: expect.stringMatching(
        /^a new copy has failed: the handler failed: out of order; the former version/,
      ) as string,
    })
    cluster.running()[0]!.crash()
    await cluster.pass(20_000, 1000)
    const kept = cluster.running()
    expect(kept.map(({ spec }) => spec)).toEqual([1, 1, 1])
    await cluster.apply({ spec: 1 })
    await cluster.settled()
    expect(cluster.running()).toEqual(kept)
  })

  it('the time in which the manager is down does not count toward monitorMs, the monitoring period of a new service copy', async () => {
    await using cluster = await openServiceBed(API)
    await cluster.apply({ spec: 1 })
    await cluster.settled()
    await cluster.apply({ spec: 2, monitorMs: 60_000 })
    while (cluster.manager.services.inspect('shop').running < 3 || cluster.runs.length < 4) await cluster.pass(500)
    await cluster.manager.close()
    await cluster.bed.advance(120_000)
    await cluster.reopenManager()
    await cluster.pass(30_000, 2000)
    expect([cluster.runs.length, cluster.places()]).toEqual([4, 'abc'])
  })

  it('a task that waits on a node at its maxTasks limit names the limit in its status message, and does not block a service update', async () => {
    await using cluster = await openServiceBed({})
    await cluster.open('a', 'api', { maxTasks: 1 })
    await cluster.apply({ replicas: 1, spec: 1 })
    await cluster.settled()
    const { id } = await cluster.manager.tasks.create({
      nodeId: cluster.nodes['a']!.id,
      handler: 'shop',
      spec: 'broken',
    })
    await cluster.pass(1000)
    expect(cluster.manager.tasks.inspect(id).message).toContain('limit of tasks (1)')
    await cluster.apply({ replicas: 1, spec: 2 })
    await cluster.settled()
    expect(cluster.runs.map(({ spec }) => spec)).toEqual([1, 'broken', 2])
  })

  it('a service update does not stop any running copy while no node can run the new version', async () => {
    await using cluster = await openServiceBed(API)
    await cluster.apply()
    await cluster.settled()
    await cluster.apply({ handler: 'later' })
    await cluster.pass(10_000, 2000)
    expect([cluster.places(), cluster.manager.services.inspect('shop').reason]).toEqual([
      'abc',
      expect.stringContaining('the function later'),
    ])
  })

  it('services.apply refuses a definition with an invalid field, and stores nothing', async () => {
    await using cluster = await openServiceBed({})
    for (const wrong of [{ name: 'Shop' }, { replicas: 1001 }, { monitorMs: 3_600_001 }])
      await expect(cluster.apply(wrong)).rejects.toThrowCode('USAGE')
    for (const wrong of [
      { replicas: -1 },
      { replicas: 1.5 },
      { timeoutMs: 1 },
      { key: 'k' },
      { zone: undefined },
      { secrets: ['db'] },
    ])
      await expect(cluster.apply(wrong as never)).rejects.toThrow(/^services\.apply/)
    await expect(cluster.apply({ command: ['true'] })).rejects.toThrowCode('TASK_INVALID')
    await expect(cluster.apply({ nodeId: 'nobody' })).rejects.toThrowCode('NOT_FOUND')
    await expect(cluster.manager.services.restart('shop')).rejects.toThrowCode('NOT_FOUND')
    expect(cluster.manager.services.list()).toEqual([])
  })
})
